#!/usr/bin/env bash
# outside_tools.sh [SEED]: checks /api/v1 of a new local node with a generated client and with Schemathesis.
# `./x soak --api` installs both tools and puts them and the programs in PATH.
set -euo pipefail

work="$(mktemp -d)"
cd "$work"
zyflow dev --nodes 1 --dir dev >dev.log 2>&1 &
trap 'kill %1; wait; rm -rf "$work"' EXIT
export ZYFLOW_PROFILE="$work/dev/client.toml"
timeout 60 bash -c 'until zyflow task next && zyflow auth grant dev member; do sleep 0.2; done' >/dev/null 2>&1
token="$(zyflow auth token check --role member -o json | grep -o 'zyt_[0-9a-z_]*')"
url="$(zyflow console -o json | grep -o 'http://[0-9.:]*')"

openapi-python-client generate --url "$url/api/v1/openapi.json" --meta none --output-path generated --fail-on-warning
python - "$url" "$token" <<'PYTHON'
import sys

from generated import AuthenticatedClient
from generated.api.claims import claim_next_task
from generated.api.tasks import list_tasks, update_task
from generated.models import NextClaim, Status, TaskPatch

client = AuthenticatedClient(base_url=sys.argv[1], token=sys.argv[2])
first = list_tasks.sync(client=client, ready=True).items[0]
task = claim_next_task.sync(client=client, body=NextClaim(project="demo"), idempotency_key="claim")
assert (task.id, task.status) == (first.id, Status.IN_PROGRESS), task
task = update_task.sync(task.id, client=client, body=TaskPatch(status=Status.DONE), if_match=f'"{task.version}"')
assert (task.status, task.mark) == (Status.DONE, "x"), task
print("the generated client listed, claimed and finished", task.title)
PYTHON

# A schema cannot say which cursors, paths or revisions are valid, so a request that matches it may still be refused.
schemathesis run "$url/api/v1/openapi.json" --header "Authorization: Bearer $token" --seed "${1:-1}" \
  --max-examples 30 --exclude-checks positive_data_acceptance
