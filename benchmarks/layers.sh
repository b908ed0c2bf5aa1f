#!/usr/bin/env bash
# What a running node pulls and how long it takes when it knows the layers of an image already, by the
# log of the registry and the node's own metrics; and what eight large images at once cost it.
#
# usage: layers.sh CORPUS_DIR             CORPUS_DIR is what images/build.sh made, with --large for the
#                                         eight images
# env:   KEDGE=PATH KEDGECTL=PATH         measure these binaries instead of building release ones
#        NEXT=PATH                        a node whose catalogers have other versions: takes the first
#                                         one's place and analyses the same image again
# needs: curl, docker-registry, jq, python3, skopeo
# makes: "Cached layers" in results/sbom.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

[ $# -eq 1 ] || die "usage: layers.sh CORPUS_DIR"
corpus=$(cd "$1" && pwd)
need curl docker-registry jq python3 skopeo
[ -n "${KEDGE:-}" ] || KEDGE=$(release_binary kedge)
[ -n "${KEDGECTL:-}" ] || KEDGECTL=$(release_binary kedgectl)

work=$(mktemp -d)
port=$(free_port)
node_pid=
cleanup() {
  [ -z "$node_pid" ] || stop_process "$node_pid" KILL
  [ ! -e "$work/registry/pid" ] || "$benchmarks/images/registry.sh" stop "$port" "$work/registry"
  rm -rf "$work"
}
trap cleanup EXIT
export KEDGE_ADMIN_PASSWORD=Admin-$RANDOM$RANDOM-$RANDOM$RANDOM KEDGE_FEEDS_MIRROR=$repo/.ci/e2e/feeds
export XDG_CONFIG_HOME=$work/config XDG_CACHE_HOME=$work/cache KEDGE_PROGRESS=plain NO_COLOR=1
KEDGE_REGISTRY_ACCESS_LOG=yes "$benchmarks/images/registry.sh" start "$port" "$work/registry"

push() { "$benchmarks/images/registry.sh" push "$port" "$1" "$2"; } # LAYOUT NAME:TAG

variants() { # IMAGE HOW COUNT: pushes variants of an image as bench/HOW:1 to bench/HOW:COUNT
  local number
  python3 "$benchmarks/images/variants.py" "$corpus/oci/$1" "$work/$2" "$2" "$3"
  for number in $(seq "$3"); do push "$work/$2/$number" "bench/$2:$number"; done
  rm -rf "${work:?}/$2"
}

start() { # KEDGE: a node, logged in to
  start_node "$1" "$work/data" "$work/node.log"
  export KEDGE_URL=$node_url KEDGE_USERNAME=admin KEDGE_PASSWORD=$KEDGE_ADMIN_PASSWORD
}

# Layers of bench/NAME:TAG that the registry was asked for so far.
gets() { # NAME
  grep -cE "\"GET /v2/bench/$1/blobs/sha256:($layers)" "$work/registry/log" || true
}

# Sum and number of the node's analyses, in seconds.
analyses() {
  curl --silent --fail --user "admin:$KEDGE_ADMIN_PASSWORD" "$node_url/metrics" |
    awk '/job_duration_seconds_(sum|count).*analyze.*/ { found[/_sum/ ? "sum" : "count"] += $2 }
      END { printf "%.6f %d\n", found["sum"], found["count"] }'
}

# analyse NAME:TAG [FLAG…]: sets `took_ms`, the node's own time for the job, and `layer_gets`.
analyse() {
  local image=$1 before after name=${1%:*}
  shift
  layers=$(skopeo inspect --tls-verify=false --raw "docker://127.0.0.1:$port/bench/$image" |
    jq -r '[.layers[].digest | sub("sha256:"; "")] | join("|")')
  before=$(analyses)
  layer_gets=$(gets "$name")
  "$KEDGECTL" image add "127.0.0.1:$port/bench/$image" --wait "$@" >/dev/null 2>"$work/err" ||
    { cat "$work/err" >&2; die "$image was not analysed"; }
  after=$(analyses)
  took_ms=$(awk -v b="$before" -v a="$after" 'BEGIN { split(b, x); split(a, y)
    if (y[2] != x[2] + 1) exit 1; printf "%.1f", (y[1] - x[1]) * 1000 }') ||
    die "the node did not count one analysis"
  layer_gets=$(($(gets "$name") - layer_gets))
}

result=$work/result
row() { printf '| %s | %s | %s |\n' "$1" "$layer_gets" "$took_ms" >>"$result"; }
printf '| Image, in this order | Layers pulled | Time, ms |\n|---|---|---|\n' >"$result"

push "$corpus/oci/app" bench/app:1
variants app top 1
variants app config 21
start "$KEDGE"
"$KEDGECTL" registry add "127.0.0.1:$port" --secure-connection=false >/dev/null
analyse app:1
row "\`app\`, five layers, first analysis"
analyse top:1
row "Different top layer, other layers unchanged"
times=()
pulled=0
for number in $(seq 21); do
  analyse "config:$number"
  times+=("$took_ms")
  pulled=$((pulled + layer_gets))
done
layer_gets=$pulled
took_ms=$(printf '%s\n' "${times[@]}" | sort -n | awk '{ v[NR] = $1 }
  END { printf "%s (%s–%s)", v[int((NR + 1) / 2)], v[1], v[NR] }')
row "Same layers, 21 images with different configurations: median (min–max)"
if [ -n "${NEXT:-}" ]; then
  stop_process "$node_pid" TERM
  start "$NEXT"
  analyse app:1 --force
  row "\`app\`, reanalyzed with different cataloger versions"
fi

# Resident memory of the node and the processes that it analyses in, in KiB.
resident() {
  ps -o rss=,pid=,ppid= -A | awk -v node="$node_pid" '
    { rss[$2] = $1; parent[$2] = $3 }
    END { for (pid in rss) { at = pid; while (at > 1 && at != node) at = parent[at]
      if (at == node) sum += rss[pid] }; print sum + 0 }'
}

if [ -d "$corpus/oci/debian-fat" ]; then
  variants debian-fat all 8
  stop_process "$node_pid" TERM
  start "${NEXT:-$KEDGE}"
  idle=$(resident)
  began=$(now)
  for number in $(seq 8); do "$KEDGECTL" image add "127.0.0.1:$port/bench/all:$number" >/dev/null; done
  peak=0
  for number in $(seq 8); do
    "$KEDGECTL" image wait "127.0.0.1:$port/bench/all:$number" >/dev/null 2>"$work/err" &
    waiting=$!
    while kill -0 "$waiting" 2>/dev/null; do
      used=$(resident)
      if [ "$used" -gt "$peak" ]; then peak=$used; fi
      sleep 0.1
    done
    wait "$waiting" || { cat "$work/err" >&2; die "image $number was not analysed"; }
  done
  took=$(calc "$(now) - $began")
  {
    echo
    echo "Eight images of $(du -sm "$corpus/oci/debian-fat" | cut -f1) MB (compressed) with no shared layers," \
      "submitted at once with default settings, took"
    echo "$took s. The node and its analysis processes used $((idle / 1024)) MiB before the test and" \
      "$((peak / 1024)) MiB at the peak."
  } >>"$result"
fi
publish layers "$(build_of "$KEDGE")" <"$result"
