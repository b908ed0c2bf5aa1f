#!/usr/bin/env bash
# A month of pulls from Amazon ECR, in a minute: moto plays Amazon on loopback and checks signatures and
# permissions, the clock of both is moved on, and no pull may fail while logins end every twelve hours.
#
# env:   KEDGE             binary to use; without it a tuned one is built
#        VENV              a virtual environment with moto[server]; without it one is made
# needs: cc, curl, jq, python3 with venv; ends with 75 when moto cannot be installed
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=../benchmarks/lib.sh
source benchmarks/lib.sh
need cc curl jq python3
KEDGE=${KEDGE:-$(release_binary kedge)}

make_work_folder
if [ -z "${VENV:-}" ]; then
  VENV=$work/venv
  { python3 -m venv "$VENV" && "$VENV/bin/pip" install --quiet 'moto[server]==5.*'; } >"$work/pip.log" 2>&1 || exit 75
fi
cc -std=gnu23 -shared -fPIC -O1 -o "$work/clock.so" .ci/amazon/clock.c
export CLOCK_FILE=$work/clock
printf '\0\0\0\0\0\0\0\0' >"$CLOCK_FILE"

port=$(free_port)
amazon=http://127.0.0.1:$port
# What month.py sets up before signatures are wanted.
INITIAL_NO_AUTH_ACTION_COUNT=8 LD_PRELOAD=$work/clock.so \
  "$VENV/bin/python" .ci/amazon/amazon.py "$port" >"$work/amazon.log" 2>&1 &
running+=($!)
for _ in $(seq 300); do
  ! curl --silent --fail --output /dev/null "$amazon/counts" || break
  sleep 0.1
done

cat >"$work/kedge.toml" <<TOML
[work.feeds]
interval_hours = 0
[work.registries]
allow_awsecr_iam_auto = true
identity_hosts = ["127.0.0.1:$port"]
[work.registries.addresses]
aws_ecr = "$amazon"
aws_sts = "$amazon"
aws_metadata = "$amazon"
aws_containers = "$amazon"
azure_login = "$amazon"
azure_metadata = "$amazon"
google_metadata = "$amazon"
TOML
export KEDGE_ADMIN_PASSWORD=Admin-$RANDOM$RANDOM KEDGE_FEEDS_MIRROR=$PWD/.ci/e2e/feeds AWS_REGION=eu-west-1
LD_PRELOAD=$work/clock.so start_node "$KEDGE" "$work/data" "$work/node.log" --config "$work/kedge.toml" \
  --peer-listen 127.0.0.1:0
running+=("$node_pid")
"$VENV/bin/python" .ci/amazon/month.py "$amazon" "$node_url" "$CLOCK_FILE"
