#!/usr/bin/env bash
# Registers, sets and analyses are used while nodes are killed, stopped and cut off; every history is
# checked.
#
# usage: linearizability.sh [MINUTES]    30 minutes
# env:   KEDGE=PATH PROVE=PATH MKIMAGE=PATH  use these binaries instead of building release ones
# needs: docker-registry, skopeo; without them there are no analyses, and that is said
# makes: "Linearizability" in results/faults.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

minutes=${1:-30}
work=$(mktemp -d)
cleanup() {
  [ ! -e "$work/registry/pid" ] || "$benchmarks/images/registry.sh" stop "$port" "$work/registry"
  rm -rf "$work"
}
trap cleanup EXIT
images=()
if command -v docker-registry skopeo >/dev/null; then
  mkimage=${MKIMAGE:-$(release_binary mkimage)}
  port=$(free_port)
  "$benchmarks/images/registry.sh" start "$port" "$work/registry"
  # Two an epoch of some twelve seconds.
  for number in $(seq $((minutes * 10 + 4))); do
    own=$work/own
    mkdir -p "$own/etc" "$own/usr/lib/python3/dist-packages/own-1.$number.dist-info"
    printf "ID=debian\nVERSION_ID=12\n" >"$own/etc/os-release"
    printf "Metadata-Version: 2.1\nName: own\nVersion: 1.%s\n" "$number" \
      >"$own/usr/lib/python3/dist-packages/own-1.$number.dist-info/METADATA"
    "$mkimage" "$work/image" --layer "$own" >/dev/null
    "$benchmarks/images/registry.sh" push "$port" "$work/image" "lin/image-$number:1"
    digest=$(jq -r '.manifests[0].digest' "$work/image/index.json")
    echo "lin/image-$number:1 $digest" >>"$work/list"
    rm -rf "$own" "$work/image"
  done
  images=(--registry "127.0.0.1:$port" --images "$work/list")
else
  echo "!!! docker-registry or skopeo is not installed: no analyses" >&2
fi
prove linearizability linearizability --minutes "$minutes" "${images[@]}"
