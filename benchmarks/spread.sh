#!/usr/bin/env bash
# One of three nodes fetches the advisory data, and all three serve it. The two others live in network
# namespaces with a way to their peers and none to anywhere else; the kernel counts what they try, and
# the bytes that the first node sends them: for the first generation, and for one with a changed record.
#
# usage: spread.sh MIRROR_DIR      a folder for each upstream host, then the upstream's own path
# env:   KEDGE=PATH KEDGECTL=PATH  measure these binaries instead of building release ones
# needs: root, ip (Debian: iproute2), curl, jq, python3
# makes: "Feed replication" in results/feeds.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

[ $# -eq 1 ] || die "usage: spread.sh MIRROR_DIR"
[ "$(id -u)" -eq 0 ] || die "network namespaces need root"
need ip curl jq python3
# The copy below must not be a link to the mirror, or changing a record would change the original.
mirror=$(cd "$1" && pwd -P)
[ -n "${KEDGE:-}" ] || KEDGE=$(release_binary kedge)
[ -n "${KEDGECTL:-}" ] || KEDGECTL=$(release_binary kedgectl)

net=10.213.77
bridge=kedge-spread
work=$(mktemp -d)
cleanup() {
  # shellcheck disable=SC2046
  kill $(jobs -p) 2>/dev/null || true
  wait
  for node in 2 3; do ip netns del "$bridge-$node" 2>/dev/null || true; done
  ip link del "$bridge" 2>/dev/null || true
  rm -rf "$work"
}
trap cleanup EXIT

ip link add "$bridge" type bridge
ip addr add "$net.1/24" dev "$bridge"
ip link set "$bridge" up
for node in 2 3; do
  space=$bridge-$node
  ip netns add "$space"
  ip link add "ks$node" type veth peer name eth0 netns "$space"
  ip link set "ks$node" master "$bridge" up
  ip -n "$space" link set lo up
  ip -n "$space" addr add "$net.$node/24" dev eth0
  ip -n "$space" link set eth0 up
done

export KEDGE_ADMIN_PASSWORD=spread-benchmark
# What goes before a command to run it where that node is; the command takes the place of `ip`.
place() { if [ "$1" -gt 1 ]; then place=(ip netns exec "$bridge-$1"); else place=(); fi; }
within() { # NODE COMMAND…
  place "$1"
  shift
  "${place[@]}" "$@"
}
ask() { # NODE PATH
  within "$1" curl --silent --fail --max-time 5 --user "admin:$KEDGE_ADMIN_PASSWORD" \
    "http://127.0.0.1:8228$2"
}
generation() { ask "$1" /kedge/v1/feeds/generation 2>/dev/null | jq -r '.id // empty'; }
until_true() { # SECONDS COMMAND…
  local deadline=$((SECONDS + $1))
  shift
  until "$@"; do
    [ "$SECONDS" -lt "$deadline" ] || die "waited too long for: $*"
    sleep 0.05
  done
}

# Links, so that one file can be changed.
cp -rs "$mirror" "$work/mirror"
python3 -m http.server --bind 127.0.0.1 --directory "$work/mirror" 0 >"$work/served" 2>&1 &
until_true 10 grep -q 'port ' "$work/served"
port=$(sed -n 's/.* port \([0-9]*\) .*/\1/p' "$work/served")
start() { # NODE SYNC COMMAND…: a node with its own folder
  local node=$1 sync=$2
  shift 2
  mkdir -p "$work/$node"
  cat >"$work/$node.toml" <<TOML
[work.feeds]
sync = $sync
interval_hours = 0
mirror = "http://127.0.0.1:$port"
TOML
  place "$node"
  "${place[@]}" "$KEDGE" "$@" --config "$work/$node.toml" --data-dir "$work/$node" \
    --listen 127.0.0.1:8228 --peer-listen "$net.$node:8229" >"$work/$node.log" 2>&1 &
  until_true 60 ask "$node" /health/ready >/dev/null
}
start 1 true up
export HOME=$work XDG_CONFIG_HOME=$work/config
"$KEDGECTL" login http://127.0.0.1:8228 --username admin --password-stdin \
  <<<"$KEDGE_ADMIN_PASSWORD" >/dev/null
for node in 2 3; do
  token=$("$KEDGECTL" cluster token --quiet 2>/dev/null)
  start "$node" false join "$net.1:8229" --token "$token"
done

sent() { cat "/sys/class/net/ks$1/statistics/tx_bytes"; } # NODE: bytes that went to it
sync_feeds() {
  before=(0 0 "$(sent 2)" "$(sent 3)")
  "$KEDGECTL" feed sync >"$work/sync" 2>&1 || { cat "$work/sync" >&2; die "the sync failed"; }
  began=$(now)
  newest=$(generation 1)
}
same() { [ "$(generation "$1")" = "$newest" ]; }
kib() { if [ "$1" -gt 1 ]; then calc "($(sent "$1") - ${before[$1]}) / 1024"; else echo –; fi; }
sync_feeds
first=$newest
{
  echo "The generation is \`${first:0:16}\`."
  echo
  echo "| Node | Outbound access | Serves the generation after | Finds a record after | KiB received | Outbound attempts |"
  echo "|---|---|---|---|---|---|"
  for node in 1 2 3; do
    until_true 120 same "$node"
    served=$(calc "$(now) - $began")
    until_true 120 ask "$node" "/kedge/v1/vulnerabilities?package=openssl&limit=1" >/dev/null
    found=$(calc "$(now) - $began")
    # Packets and connections for which there was no route (RFC 4293, ipSystemStatsOutNoRoutes).
    # shellcheck disable=SC2016
    tries=$(within "$node" awk '/^Ip:/ { if (!n) { for (i = 1; i <= NF; i++) if ($i == "OutNoRoutes") n = i }
      else print $n }' /proc/net/snmp)
    [ "$node" -gt 1 ] || tries='–'
    echo "| $node | $([ "$node" -eq 1 ] && echo yes || echo no) | $served s | $found s | $(kib "$node") | $tries |"
  done
  exploited=www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json
  rm "$work/mirror/$exploited"
  jq '.vulnerabilities[0].dateAdded = "2021-01-01"' "$mirror/$exploited" >"$work/mirror/$exploited"
  sync_feeds
  [ "$newest" != "$first" ] || die "a changed record made no new generation"
  echo
  echo "After one record changes:"
  echo
  echo "| Node | Serves the generation after | KiB received |"
  echo "|---|---|---|"
  for node in 1 2 3; do
    until_true 120 same "$node"
    echo "| $node | $(calc "$(now) - $began") s | $(kib "$node") |"
  done
} >"$work/result"
publish spread "$(build_of "$KEDGE")" <"$work/result"
