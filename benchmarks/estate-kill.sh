#!/usr/bin/env bash
# Ends a node with kill -9 while images arrive, again and again, and compares each time what the index of all
# images says with what is in the images.
#
# usage: estate-kill.sh [ROUNDS]   50
# env:   KEDGE=PATH                use this binary instead of building a release one
# needs: cargo, curl, jq, python3
# makes: "Kill while images are added" in results/faults.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

rounds=${1:-50}
need cargo curl jq python3
[ -n "${KEDGE:-}" ] || KEDGE=$(release_binary kedge)

work=$(mktemp -d)
port=$(free_port)
node_pid=
registry_pid=
loader_pid=
cleanup() {
  for pid in $loader_pid $node_pid $registry_pid; do stop_process "$pid" KILL; done
  rm -rf "$work"
}
trap cleanup EXIT

export KEDGE_ADMIN_PASSWORD="estate-$RANDOM-$RANDOM"
export KEDGE_FEEDS_MIRROR=$work/feeds
KEDGE_PEER_LISTEN=127.0.0.1:$(free_port) # another node may run on this machine
export KEDGE_PEER_LISTEN
# The functions of the shell would be processes of their own, with these as their children.
tool=$benchmarks/estate.py
python3 "$tool" feeds "$work/feeds"
python3 "$tool" registry "$port" 1000000 >/dev/null &
registry_pid=$!
start_node "$KEDGE" "$work/data" "$work/node.log"
until api POST /v2/system/feeds >/dev/null 2>&1; do sleep 0.2; done
api POST '/v2/registries?validate=false' "$(jq -n --arg it "127.0.0.1:$port" \
  '{registry: $it, registry_type: "docker_v2", registry_verify: false}')" >/dev/null

report=
for round in $(seq "$rounds"); do
  # Each round adds images of its own, and goes on for another time.
  python3 "$tool" load "$node_url" "$port" $((round * 10000)) 3600 $(((round - 1) * 10000)) >/dev/null 2>&1 &
  loader_pid=$!
  sleep "$((1 + RANDOM % 3)).$RANDOM"
  stop_process "$node_pid" KILL
  stop_process "$loader_pid" KILL
  loader_pid=
  start_node "$KEDGE" "$work/data" "$work/node.log"
  report=$(python3 "$tool" check "$node_url") || die "after kill $round the index says something else: $report"
  echo "kill $round: $report"
done

publish estate-kill "$(build_of "$KEDGE")" <<TEXT
A node was killed $rounds times while images were being added. After each kill, once all jobs had finished,
the index matched the contents of the images. The last check covered $report.
TEXT
