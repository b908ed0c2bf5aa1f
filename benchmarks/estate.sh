#!/usr/bin/env bash
# Loads the images of the scale benchmark (estate_day.py) once, and measures searches and maintenance tasks.
# Each part writes its result when it ends. A part that fails keeps its earlier result and writes its output to
# RESULT.failed, and the next part begins.
#
#   builds       what the 100th build of one application adds on disk, on a node of its own    results/estate.md
#   console      time and bytes of each page, when 10,000 images are in                        results/console.md
#   preview      the preview of one changed rule, when 20,000 are in                           results/preview.md
#   postgres     the same rows in PostgreSQL, to ask beside the node
#   questions    start after kill -9, and questions about all images                           results/estate.md
#   decisions    time until the counts show a bulk decision                                    results/estate.md
#   policy       time until a policy change has reached all verdicts                           results/estate.md
#   index        how fast a deleted index comes back                                           results/estate.md
#   care         backup, restore, new nodes, rolling upgrade; needs room for 4 copies          results/estate-care.md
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
results=$benchmarks/results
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
heading() { printf '# %s\n\n%s; %s. %s\n' "$1" "$(machine)" "$("$KEDGE" --version)" "$(made_by)"; }
start() { start_node "$KEDGE" "$data" "$work/node.log"; }
stop() { # SIGNAL
  stop_process "$node_pid" "$1"
  node_pid=
}

# results/estate.md, of the pieces that there are.
write_estate() {
  {
    heading "Questions about all images"
    echo "$(loaded) images with about 350 findings each, one node, pages of 100 through the REST API. PostgreSQL is asked directly,"
    printf 'over a socket, by prepared statements.\n\n'
    [ ! -e "$work/pieces/asked" ] || { cat "$work/pieces/asked" && echo; }
    printf '| | |\n|---|---|\n'
    for piece in load questions policy decisions index builds; do
      [ ! -e "$work/pieces/$piece" ] || cat "$work/pieces/$piece"
    done
  } >"$results/estate.md"
}

# part NAME FILE: what the function measure_NAME prints becomes FILE, unless it fails.
part() {
  local ended
  is_wanted "$1" || return 0
  log "$1"
  # In a condition, bash would go on after a command of the function has failed.
  set +e
  (set -e && "measure_$1") | tee "$2.failed"
  ended=$?
  set -e
  if [ "$ended" = 0 ]; then mv "$2.failed" "$2"; else failed+=("$1") && log "$1 FAILED"; fi
  [ ! -e "$work/pieces/load" ] || write_estate
}

measure_builds() {
  rm -rf "$work/builds" && mkdir "$work/builds"
  printf '\n## Builds of one application\n\n'
  estate builds "$port" "$work/builds"
}
measure_console() {
  heading "Pages of the console"
  estate console "$node_url" "$rounds"
}
measure_preview() {
  heading "Preview of a changed policy"
  estate preview "$node_url"
}
measure_load() {
  local kib
  kib=$(du -sk "$data" 2>/dev/null | cut -f1 || true)
  estate rates "$node_url" "$work/batches"
  echo "| memory after loading | $(status VmRSS) MiB |"
  echo "| on disk | $(calc "$kib / $(loaded)") KiB an image; $((kib / 1024)) MiB: state $(size_mib "$data/state"), \
log $(size_mib "$data/log"), blobs $(size_mib "$data/blobs"), cache $(size_mib "$data/cache") of which index \
$(size_mib "$data/cache/estate") |"
}
measure_questions() {
  local whole_s idle_mib baseline=()
  whole_s=$(estate whole "$node_url" "$began")
  idle_mib=$(status VmRSS)
  if is_wanted postgres && command -v initdb >/dev/null; then baseline=(postgres); else log "skipping PostgreSQL"; fi
  estate ask "$node_url" "$rounds" "${baseline[@]}" | tee "$work/asked" >&2
  mv "$work/asked" "$work/pieces/asked"
  echo "| memory after a start, highest while asked | $idle_mib MiB, $(status VmHWM) MiB |"
  echo "| after \`kill -9\`: ready, whole index | $ready_s s, $whole_s s |"
}
measure_decisions() { estate decisions "$node_url"; }
measure_policy() { estate policy "$node_url"; }
measure_index() { estate rebuild "$node_url" "$began"; }
measure_care() {
  rm -rf "$work/care" && mkdir "$work/care"
  heading "Care of $(loaded) images"
  estate care "$data" "$work/care"
  rm -rf "$work"/care/data*
}

# load_until COUNT: only the time of batches counts, so what is measured between them is in no rate.
load_until() {
  local goal=$(($1 < most ? $1 : most)) left
  left=$(awk -v most="${SECONDS_MAX:-600}" '{ most -= $3 } END { print int(most) }' "$work/batches")
  if [ "$(loaded)" -ge "$goal" ] || [ "$left" -le 0 ] || [[ " ${failed[*]} " == *" loading "* ]]; then return; fi
  log "adding images up to $goal"
  rm -f "$work"/pieces/{load,asked,questions,decisions,policy,index} # they are of fewer images
  NODE_PID=$node_pid REGISTRY_PID=$registry_pid BATCH=$((most < 10000 ? (most + 9) / 10 : 1000)) \
    estate load "$node_url" "$port" "$goal" "$left" "$(loaded)" | tee -a "$work/batches" >&2 || failed+=(loading)
}

trap cleanup EXIT
# The names of the images hold the port.
[ -e "$work/port" ] || free_port >"$work/port"
[ -e "$work/password" ] || (umask 077 && echo "estate-$RANDOM-$RANDOM-$RANDOM" >"$work/password")
mkdir -p "$work/pieces" "$results"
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
  part care "$results/estate-care.md"
  exit "${#failed[@]}"
fi
part builds "$work/pieces/builds"

start
estate prepare "$node_url" "$port"
load_until 10000
[ "$(loaded)" -gt 0 ] || die "no image was loaded"
part console "$results/console.md"
load_until 20000
part preview "$results/preview.md"
load_until "$most"
[ -e "$work/pieces/load" ] || part load "$work/pieces/load"

if is_wanted questions; then
  stop KILL
  began=$(now)
  start
  ready_s=$(calc "$(now) - $began")
  part questions "$work/pieces/questions"
fi
part policy "$work/pieces/policy"
part decisions "$work/pieces/decisions"
if is_wanted index; then
  stop TERM
  rm -rf "$data/cache/estate"
  began=$(now)
  start
  part index "$work/pieces/index"
fi
stop TERM
part care "$results/estate-care.md"
[ "${#failed[@]}" = 0 ] || die "failed: ${failed[*]}"
