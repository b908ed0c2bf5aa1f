#!/usr/bin/env bash
# Images are analysed by clusters of one, two and three nodes, and by three whose leader is killed.
#
# usage: analyses.sh CORPUS_DIR [IMAGES]    CORPUS_DIR is what images/build.sh made; 50 images
# env:   KEDGE=PATH PROVE=PATH MKIMAGE=PATH  use these binaries instead of building release ones
# needs: docker-registry, skopeo
# makes: "Analysis throughput" in results/cluster.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

[ $# -ge 1 ] || die "usage: analyses.sh CORPUS_DIR [IMAGES]"
corpus=$(cd "$1" && pwd)
images=${2:-50}
need docker-registry skopeo jq
mkimage=${MKIMAGE:-$(release_binary mkimage)}

work=$(mktemp -d)
port=$(free_port)
cleanup() {
  [ ! -e "$work/registry/pid" ] || "$benchmarks/images/registry.sh" stop "$port" "$work/registry"
  rm -rf "$work"
}
trap cleanup EXIT
"$benchmarks/images/registry.sh" start "$port" "$work/registry"

# The package database of the demonstration image, and a layer of its own for each image: what is
# shared is read once, what is not costs every image some work.
base=$work/base
mkdir -p "$base/etc" "$base/var/lib/dpkg"
cp "$corpus/roots/minbase/etc/os-release" "$base/etc/"
cp "$corpus/roots/minbase/var/lib/dpkg/status" "$base/var/lib/dpkg/"
for number in $(seq "$images"); do
  own=$work/own-$number
  mkdir -p "$own/opt/data" "$own/usr/lib/python3/dist-packages/own_$number-1.$number.dist-info"
  printf "Metadata-Version: 2.1\nName: own-%s\nVersion: 1.%s\n" "$number" "$number" \
    >"$own/usr/lib/python3/dist-packages/own_$number-1.$number.dist-info/METADATA"
  head -c 4000000 /dev/urandom >"$own/opt/data/bytes"
  "$mkimage" "$work/image-$number" --layer "$base" --layer "$own" >/dev/null
  "$benchmarks/images/registry.sh" push "$port" "$work/image-$number" "bench/many-$number:1"
  rm -rf "$own" "$work/image-$number"
done
prove analyses images --registry "127.0.0.1:$port" --images "$images"
