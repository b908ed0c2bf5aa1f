#!/usr/bin/env bash
# The packages of the last commit, built in two folders with names of different lengths, are the same to the byte.
# Takes as long as two builds with the profile for packages.
#
# usage: reproducible.sh [FOLDER]   an empty folder with 10 GB free, which is kept; by default a temporary one
# env:   PACKAGES                   a folder with the SHA256SUMS of this commit; then one build is enough
#        PACKAGE_FLAGS              the flags of build.py that PACKAGES was built with
# needs: cargo, git, python3, a C compiler with binutils
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=../benchmarks/lib.sh
source benchmarks/lib.sh
need cargo git python3 objcopy

folder=${1:-}
if [ -z "$folder" ]; then
  folder=$(mktemp -d)
  trap 'rm -rf "$folder"' EXIT
fi
unset CARGO_TARGET_DIR
# It takes long enough for somebody to commit meanwhile.
commit=$(git rev-parse HEAD)
clones=(one a-place/with/a-longer/name/two) flags=(--fast)
if [ -n "${PACKAGES:-}" ]; then
  clones=("${clones[1]}")
  read -ra flags <<<"${PACKAGE_FLAGS:-}"
fi
for clone in "${clones[@]}"; do
  git clone --quiet --no-checkout . "$folder/$clone"
  git -C "$folder/$clone" checkout --quiet --detach "$commit"
  echo "building in $folder/$clone"
  "$folder/$clone/node/package/build.py" "${flags[@]}" --out "$folder/packages-${clone##*/}"
done
(cd "$folder/packages-two" && sha256sum --quiet --check SHA256SUMS)
diff "${PACKAGES:-$folder/packages-one}/SHA256SUMS" "$folder/packages-two/SHA256SUMS" || die "two builds of one commit differ"
echo "ok: ${commit:0:8} gives the same bytes wherever it is built"
