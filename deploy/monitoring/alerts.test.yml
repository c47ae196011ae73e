# Each alert fires where it should, and not on a quiet cluster: promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a quiet cluster
    interval: 1m
    input_series:
      - { series: 'up{job="zyflow", instance="a"}', values: "1x480" }
      - { series: 'zyflow_raft_has_leader{instance="a"}', values: "1x480" }
      - { series: 'zyflow_raft_leader_changes_total{instance="a"}', values: "2x480" }
      - { series: 'zyflow_log_fsync_duration_seconds_bucket{instance="a", le="0.05"}', values: "0+100x480" }
      - { series: 'zyflow_log_fsync_duration_seconds_bucket{instance="a", le="+Inf"}', values: "0+100x480" }
      - { series: 'zyflow_disk_free_bytes{instance="a"}', values: "80000000000-1000000x480" }
      - { series: 'zyflow_digest_alarm{instance="a"}', values: "0x480" }
      - { series: 'zyflow_certificate_left_seconds{instance="a"}', values: "5000000-60x480" }
      - { series: 'zyflow_certificate_life_seconds{instance="a"}', values: "7776000x480" }
      - { series: 'zyflow_ca_certificate_left_seconds{instance="a"}', values: "300000000-60x480" }
      - { series: 'zyflow_files_unsynced{instance="a"}', values: "0 3 0 1x9 0x468" }
    alert_rule_test:
      - { eval_time: 8h, alertname: ZyflowNodeDown }
      - { eval_time: 8h, alertname: ZyflowNoLeader }
      - { eval_time: 8h, alertname: ZyflowLeaderChangesOften }
      - { eval_time: 8h, alertname: ZyflowSlowDisk }
      - { eval_time: 8h, alertname: ZyflowDiskNearlyFull }
      - { eval_time: 8h, alertname: ZyflowStateDiffers }
      - { eval_time: 8h, alertname: ZyflowCertificateEnds }
      - { eval_time: 8h, alertname: ZyflowFilesNotSynced }
      - { eval_time: 8h, alertname: ZyflowCheckoutNotRunning }

  - name: everything at once
    interval: 1m
    input_series:
      - { series: 'up{job="zyflow", instance="a"}', values: "0x480" }
      - { series: 'zyflow_raft_has_leader{instance="a"}', values: "0x480" }
      - { series: 'zyflow_raft_leader_changes_total{instance="a"}', values: "0+1x480" }
      - { series: 'zyflow_log_fsync_duration_seconds_bucket{instance="a", le="0.1"}', values: "0+90x480" }
      - { series: 'zyflow_log_fsync_duration_seconds_bucket{instance="a", le="0.25"}', values: "0+100x480" }
      - { series: 'zyflow_log_fsync_duration_seconds_bucket{instance="a", le="+Inf"}', values: "0+100x480" }
      - { series: 'zyflow_disk_free_bytes{instance="a"}', values: "80000000000-100000000x480" }
      - { series: 'zyflow_digest_alarm{instance="a"}', values: "2x480" }
      - { series: 'zyflow_certificate_left_seconds{instance="a"}', values: "1500000-60x480" }
      - { series: 'zyflow_certificate_life_seconds{instance="a"}', values: "7776000x480" }
      - { series: 'zyflow_files_unsynced{instance="a"}', values: "2x480" }
      - { series: 'zyflow_checkouts_in_state{instance="a", state="stopped"}', values: "1x480" }
    promql_expr_test:
      # Which alerts fire: what each says is text for people.
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8h
        exp_samples:
          - { labels: '{alertname="ZyflowNodeDown"}', value: 1 }
          - { labels: '{alertname="ZyflowNoLeader"}', value: 1 }
          - { labels: '{alertname="ZyflowLeaderChangesOften"}', value: 1 }
          - { labels: '{alertname="ZyflowSlowDisk"}', value: 1 }
          - { labels: '{alertname="ZyflowDiskNearlyFull"}', value: 1 }
          - { labels: '{alertname="ZyflowStateDiffers"}', value: 1 }
          - { labels: '{alertname="ZyflowCertificateEnds"}', value: 1 }
          - { labels: '{alertname="ZyflowFilesNotSynced"}', value: 1 }
          - { labels: '{alertname="ZyflowCheckoutNotRunning"}', value: 1 }

  - name: checkouts and files, each case on a node of its own
    interval: 1m
    input_series:
      - { series: 'zyflow_raft_has_leader{instance="a"}', values: "1x60" }
      - { series: 'zyflow_files_behind{instance="mirror"}', values: "5x60" }
      - { series: 'zyflow_files_unsynced{instance="mirror"}', values: "0x60" }
      - { series: 'zyflow_files_unsynced{instance="new"}', values: "_x39 7x20" }
      - { series: 'zyflow_files_unsynced{instance="busy"}', values: "1x20 0 1x20 0 1x16" }
      - { series: 'zyflow_files_unsynced{instance="scrape-failed"}', values: "1x20 stale 1x38" }
      - { series: 'zyflow_files_unsynced{instance="parked"}', values: "0x60" }
      - { series: 'zyflow_files_parked{instance="parked"}', values: "1x60" }
      - { series: 'zyflow_files_unsynced{instance="both"}', values: "1x60" }
      - { series: 'zyflow_files_parked{instance="both"}', values: "1x60" }
      - { series: 'zyflow_checkouts_in_state{instance="paused", state="paused"}', values: "1x60" }
      - { series: 'zyflow_checkouts_in_state{instance="paused", state="running"}', values: "3x60" }
      - { series: 'zyflow_checkouts_in_state{instance="new", state="starting"}', values: "_x35 1x24" }
      - { series: 'zyflow_checkouts_in_state{instance="never-starts", state="starting"}', values: "1x60" }
      - { series: 'zyflow_checkouts_in_state{instance="stopped", state="stopped"}', values: "1x60" }
      - { series: 'zyflow_checkouts_in_state{instance="hung", state="hung"}', values: "1x60" }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - { labels: '{alertname="ZyflowFilesNotSynced", instance="scrape-failed"}', value: 1 }
          - { labels: '{alertname="ZyflowFilesNotSynced", instance="parked"}', value: 1 }
          - { labels: '{alertname="ZyflowFilesNotSynced", instance="both"}', value: 1 }
          - { labels: '{alertname="ZyflowCheckoutNotRunning", instance="never-starts"}', value: 1 }
          - { labels: '{alertname="ZyflowCheckoutNotRunning", instance="stopped"}', value: 1 }
          - { labels: '{alertname="ZyflowCheckoutNotRunning", instance="hung"}', value: 1 }

  - name: no node answers at all
    interval: 1m
    input_series:
      - { series: 'up{job="zyflow", instance="a"}', values: "0x480" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - { labels: '{alertname="ZyflowNodeDown"}', value: 1 }
          - { labels: '{alertname="ZyflowNoLeader"}', value: 1 }

  - name: a healthy cluster hides nothing about others
    interval: 1m
    input_series:
      - { series: 'zyflow_raft_has_leader{cluster="good"}', values: "1x480" }
      - { series: 'zyflow_raft_can_commit{cluster="good"}', values: "1x480" }
      - { series: 'zyflow_backup_last_success_timestamp_seconds{cluster="good"}', values: "0+60x480" }
      - { series: 'zyflow_vault_failing{cluster="good"}', values: "0x480" }
      - { series: 'zyflow_breaker_state{cluster="good", state="closed"}', values: "1x480" }
      - { series: 'zyflow_raft_has_leader{cluster="down"}', values: "0x480" }
      - { series: 'zyflow_raft_has_leader{cluster="bad"}', values: "1x480" }
      - { series: 'zyflow_raft_can_commit{cluster="bad"}', values: "0x480" }
      - { series: 'zyflow_backup_last_success_timestamp_seconds{cluster="bad"}', values: "0x480" }
      - { series: 'zyflow_vault_failing{cluster="bad"}', values: "1x480" }
      - { series: 'zyflow_breaker_state{cluster="bad", state="closed"}', values: "0x480" }
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 8h
        exp_samples:
          - { labels: '{alertname="ZyflowNoLeader", cluster="down"}', value: 1 }
          - { labels: '{alertname="ZyflowCannotCommit", cluster="bad"}', value: 1 }
          - { labels: '{alertname="ZyflowBackupOld", cluster="bad"}', value: 1 }
          - { labels: '{alertname="ZyflowVaultFailing", cluster="bad"}', value: 1 }
          - { labels: '{alertname="ZyflowBreakerOpen", cluster="bad"}', value: 1 }
