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
runuser -u zyflow -- zyflowd check --config /etc/zyflow/zyflowd.toml >/dev/null || later 'the new one refuses its configuration'
zyflow --profile /etc/zyflow/client.toml --timeout 20s verify >/dev/null || later 'not all nodes of its cluster are well'
systemctl restart zyflowd
echo 'zyflow: the node runs the new release'
