#!/bin/sh
# Restarts the node of this machine into an updated program, if all nodes of its cluster answer and agree: one after the other, nobody notices.
# So update one machine after the other.
set -eu
systemctl is-active --quiet zyflowd || exit 0
later() {
    echo "zyflow: the node still runs the release of before: $1" >&2
    echo 'zyflow: once that is mended, restart it: systemctl restart zyflowd' >&2
    exit 1
}
runuser -u zyflow -- zyflowd check --online --config /etc/zyflow/zyflowd.toml >/dev/null || later 'the new one refuses its configuration, or gets no data key'
zyflow --profile /etc/zyflow/client.toml --timeout 20s verify >/dev/null || later 'not all nodes of its cluster are well'
systemctl restart zyflowd
tries=0
until zyflow --profile /etc/zyflow/client.toml --timeout 5s verify >/dev/null 2>&1; do
    tries=$((tries + 1))
    [ "$tries" -lt 30 ] || { echo 'zyflow: the node has not rejoined its cluster: see journalctl -u zyflowd' >&2; exit 1; }
    sleep 1
done
echo 'zyflow: the node runs the new release'
