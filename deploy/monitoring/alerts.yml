# Alerts for a ZyFlow cluster, for Prometheus: `rule_files` in prometheus.yml. They expect the nodes under the job `zyflow`.
# docs/monitoring.md says what to do about each. `promtool test rules alerts.test.yml` tries them.
# With several clusters, give their targets a label `cluster`.
groups:
  - name: zyflow
    rules:
      - alert: ZyflowNodeDown
        expr: up{job="zyflow"} == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} is down. The cluster keeps working while a majority is up."

      - alert: ZyflowNoLeader
        expr: max by (cluster) (zyflow_raft_has_leader) == 0 or absent(zyflow_raft_has_leader)
        for: 1m
        annotations:
          summary: "There is no leader, so writes fail. A majority of the nodes is down or can't reach each other."

      - alert: ZyflowLeaderChangesOften
        expr: max by (cluster) (increase(zyflow_raft_leader_changes_total[15m])) > 5
        annotations:
          summary: "The leader changed {{ $value | humanize }} times in 15 minutes. Writers wait about a second each time."

      - alert: ZyflowSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(zyflow_log_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        annotations:
          summary: "One in a hundred syncs of the log on {{ $labels.instance }} takes more than {{ $value | humanizeDuration }}."

      - alert: ZyflowDiskNearlyFull
        expr: predict_linear(zyflow_disk_free_bytes[6h], 86400) < 0 or zyflow_disk_free_bytes < 1e9
        for: 10m
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day. The node then gives up leadership, and eventually stops."

      - alert: ZyflowStateDiffers
        expr: zyflow_digest_alarm > 0
        annotations:
          summary: "The state of {{ $labels.instance }} differs from that of other nodes. Run `zyflow verify`."

      - alert: ZyflowCertificateEnds
        expr: zyflow_certificate_left_seconds / zyflow_certificate_life_seconds < 0.25 or zyflow_ca_certificate_left_seconds < 30 * 86400
        for: 1h
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires soon, and is not being renewed."

      # A scrape that fails doesn't begin the wait anew.
      - alert: ZyflowFilesNotSynced
        expr: last_over_time(zyflow_files_unsynced[5m]) > 0 or last_over_time(zyflow_files_parked[5m]) > 0
        for: 30m
        annotations:
          summary: "Files in checkouts of {{ $labels.instance }} haven't been synced for half an hour. `zyflow checkout status` says why."

      - alert: ZyflowCheckoutNotRunning
        expr: sum without (state) (last_over_time(zyflow_checkouts_in_state{state=~"starting|stopped|hung"}[5m])) > 0
        for: 15m
        annotations:
          summary: "A checkout of {{ $labels.instance }} has stopped, doesn't start, or waits for its disk. `zyflow checkout list` says why."

      - alert: ZyflowCannotCommit
        expr: max by (cluster) (zyflow_raft_can_commit) == 0 and max by (cluster) (zyflow_raft_has_leader) == 1
        for: 1m
        annotations:
          summary: "There is a leader, but writes can't commit. `zyflow status` gives the reason."

      - alert: ZyflowBackupOld
        expr: time() - max by (cluster) (zyflow_backup_last_success_timestamp_seconds) > 3 * 3600
        for: 1h
        annotations:
          summary: "No backup was stored for four hours. See `journalctl -u zyflow-backup`."

      - alert: ZyflowVaultFailing
        expr: zyflow_vault_failing > 0
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} would get no data key after a restart. Run `zyflow doctor`."

      - alert: ZyflowBreakerOpen
        expr: zyflow_breaker_state{state="closed"} == 0
        for: 15m
        annotations:
          summary: "Calls from {{ $labels.instance }} to its {{ $labels.service }} are failing."
