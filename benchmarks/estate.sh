#!/usr/bin/env bash
# Loads the images of the scale benchmark (estate_day.py) once, and measures searches and maintenance tasks.
# Each part writes its figures when it ends. A part that fails keeps its earlier figures, and the next part begins.
#
#   builds       what the 100th build of one application adds on disk, on a node of its own    results/scale.md
#   console      time and bytes of each page, when 10,000 images are in                        results/api.md
#   preview      the preview of one changed rule, when 20,000 are in                           results/policies.md
#   postgres     the same rows in PostgreSQL, to ask beside the node
#   questions    start after kill -9, and questions about all images                           results/scale.md
#   decisions    time until the counts show a bulk decision                                    results/scale.md
#   policy       time until a policy change has reached all verdicts                           results/scale.md
#   index        how fast a deleted index comes back                                           results/scale.md
#   care         backup, restore, new nodes, rolling upgrade; needs room for 4 copies          results/operations.md
#
# usage: estate.sh [IMAGES]   30000; with a kept folder that has images, those
# env:   KEDGE, KEDGECTL      use these binaries instead of building release ones
#        WITHOUT="a b"        leave these parts out
#        KEEP=DIR             work there and keep it. Images that it has are not loaded again, and console and
#                             preview measure with all of them; more IMAGES go on where the load ended
#        EARLIER=FILE         the kedge of an earlier release, which has loaded the kept folder: only care runs,
#                             and upgrades from it. Without it, care restarts the nodes instead
#        SECONDS_MAX=600      begin no batch of images after this time of loading, and measure with those that are there
#        ROUNDS=200           times that each question is asked
# needs: curl, jq, python3; cargo without the binaries; postgres, initdb, pg_ctl and psql on the PATH or in
#        Debian's place, or that part is left out
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

rounds=${ROUNDS:-200}
need curl jq python3
for name in ${WITHOUT:-}; do
  [[ $name =~ ^(builds|console|preview|postgres|questions|decisions|policy|index|care)$ ]] || die "there is no part $name"
done
[ -n "${KEDGE:-}" ] || KEDGE=$(release_binary kedge)
[ -n "${KEDGECTL:-}" ] || KEDGECTL=$(dirname "$KEDGE")/kedgectl
[ -x "$KEDGECTL" ] || die "$KEDGECTL is no program; set KEDGECTL"
export KEDGE KEDGECTL
for place in /usr/lib/postgresql/*/bin; do PATH=$PATH:$place; done

work=$(realpath -m "${KEEP:-$(mktemp -d)}")
mkdir -p "$work"
[ -e "$work/port" ] || [ -z "$(ls -A "$work")" ] || die "$work is neither empty nor kept by this script"
data=$work/data
build=$(build_of "$KEDGE")
node_pid=
registry_pid=
failed=()
cleanup() {
  [ -z "$node_pid" ] || stop_process "$node_pid" TERM
  [ -z "$registry_pid" ] || stop_process "$registry_pid" TERM
  [ -n "${KEEP:-}" ] || rm -rf "$work"
}

estate() { python3 "$benchmarks/estate.py" "$@"; }
log() { echo "$(date +%T) $*" >&2; }
is_wanted() { [[ " ${WITHOUT:-} " != *" $1 "* ]]; }
status() { awk -v name="$1:" '$1 == name { printf "%d", $2 / 1024 }' "/proc/$node_pid/status"; }
size_mib() { du -sm "$1" 2>/dev/null | cut -f1 || true; } # files of a running node come and go
loaded() { awk '{ count = $2 } END { print count + 0 }' "$work/batches"; }
holds() { printf 'The node holds %s images with about 350 findings each.\n\n' "$(loaded)"; }
table() { printf '| Measure | Result |\n|---|---|\n'; }
start() { start_node "$KEDGE" "$data" "$work/node.log"; }
stop() { # SIGNAL
  stop_process "$node_pid" "$1"
  node_pid=
}

# part NAME: publishes the output of the function measure_NAME as the block estate-NAME, unless the function fails.
part() {
  local ended
  is_wanted "$1" || return 0
  log "$1"
  # In a condition, bash would go on after a command of the function has failed.
  set +e
  (set -e && "measure_$1") | tee "$work/output"
  ended=$?
  set -e
  if [ "$ended" = 0 ]; then
    mv "$work/output" "$work/pieces/$1"
    publish "estate-$1" "$build" <"$work/pieces/$1" >/dev/null
  else
    failed+=("$1") && log "$1 FAILED"
  fi
}

measure_builds() {
  rm -rf "$work/builds" && mkdir "$work/builds"
  estate builds "$port" "$work/builds"
}
measure_console() { estate console "$node_url" "$rounds"; }
measure_preview() { estate preview "$node_url"; }
measure_load() {
  local kib
  kib=$(du -sk "$data" 2>/dev/null | cut -f1 || true)
  holds && table
  estate rates "$node_url" "$work/batches"
  echo "| Memory after loading | $(status VmRSS) MiB |"
  echo "| Disk usage after loading | $(calc "$kib / $(loaded)") KiB per image; $((kib / 1024)) MiB: state $(size_mib "$data/state"), \
log $(size_mib "$data/log"), blobs $(size_mib "$data/blobs"), cache $(size_mib "$data/cache") of which index \
$(size_mib "$data/cache/estate") |"
}
measure_questions() {
  local whole_s idle_mib baseline=()
  whole_s=$(estate whole "$node_url" "$began")
  idle_mib=$(status VmRSS)
  if is_wanted postgres && command -v initdb >/dev/null; then baseline=(postgres); else log "skipping PostgreSQL"; fi
  holds
  estate ask "$node_url" "$rounds" "${baseline[@]}"
  echo && table
  echo "| Memory after startup, peak during queries | $idle_mib MiB, $(status VmHWM) MiB |"
  echo "| After \`kill -9\`: time until ready, time until the index is complete | $ready_s s, $whole_s s |"
}
measure_decisions() { holds && table && estate decisions "$node_url"; }
measure_policy() { holds && table && estate policy "$node_url"; }
measure_index() { holds && estate rebuild "$node_url" "$began"; }
measure_care() {
  rm -rf "$work/care" && mkdir "$work/care"
  holds
  estate care "$data" "$work/care"
  rm -rf "$work"/care/data*
}

# load_until COUNT: only the time of batches counts, so what is measured between them is in no rate.
load_until() {
  local goal=$(($1 < most ? $1 : most)) left
  left=$(awk -v most="${SECONDS_MAX:-600}" '{ most -= $3 } END { print int(most) }' "$work/batches")
  if [ "$(loaded)" -ge "$goal" ] || [ "$left" -le 0 ] || [[ " ${failed[*]} " == *" loading "* ]]; then return; fi
  log "adding images up to $goal"
  rm -f "$work"/pieces/{load,questions,decisions,policy,index} # they are of fewer images
  NODE_PID=$node_pid REGISTRY_PID=$registry_pid BATCH=$((most < 10000 ? (most + 9) / 10 : 1000)) \
    estate load "$node_url" "$port" "$goal" "$left" "$(loaded)" | tee -a "$work/batches" >&2 || failed+=(loading)
}

trap cleanup EXIT
# The names of the images hold the port.
[ -e "$work/port" ] || free_port >"$work/port"
[ -e "$work/password" ] || (umask 077 && echo "estate-$RANDOM-$RANDOM-$RANDOM" >"$work/password")
mkdir -p "$work/pieces"
touch "$work/batches"
port=$(<"$work/port")
most=${1:-$(loaded)}
[ "$most" -gt 0 ] || most=30000
KEDGE_ADMIN_PASSWORD=$(<"$work/password")
KEDGE_PEER_LISTEN=127.0.0.1:$(free_port) # another node may run on this machine
export KEDGE_ADMIN_PASSWORD KEDGE_PEER_LISTEN KEDGE_FEEDS_MIRROR=$work/feeds
export XDG_CONFIG_HOME=$work/config XDG_CACHE_HOME=$work/cache

[ -e "$work/feeds" ] || estate feeds "$work/feeds"
: >"$work/registry.log"
# Not by the function: the process to end would be a shell then.
python3 "$benchmarks/estate.py" registry "$port" "$most" >"$work/registry.log" &
registry_pid=$!
until grep -qs '^ready$' "$work/registry.log"; do
  kill -0 "$registry_pid" 2>/dev/null || die "the registry cannot listen on port $port"
  sleep 0.1
done
if [ -n "${EARLIER:-}" ]; then
  # The other parts would convert the folder.
  part care
  exit "${#failed[@]}"
fi
part builds

start
estate prepare "$node_url" "$port"
load_until 10000
[ "$(loaded)" -gt 0 ] || die "no image was loaded"
part console
load_until 20000
part preview
load_until "$most"
[ -e "$work/pieces/load" ] || part load

if is_wanted questions; then
  stop KILL
  began=$(now)
  start
  ready_s=$(calc "$(now) - $began")
  part questions
fi
part policy
part decisions
if is_wanted index; then
  stop TERM
  rm -rf "$data/cache/estate"
  began=$(now)
  start
  part index
fi
stop TERM
part care
[ "${#failed[@]}" = 0 ] || die "failed: ${failed[*]}"
