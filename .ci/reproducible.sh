#!/usr/bin/env bash
# The packages of the last commit, built in two folders with names of different lengths, are the same to the byte.
# Takes as long as two builds with the profile for packages.
#
# usage: reproducible.sh [FOLDER]   an empty folder with 10 GB free, which is kept; by default a temporary one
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
for clone in one a-place/with/a-longer/name/two; do
  git clone --quiet --no-checkout . "$folder/$clone"
  git -C "$folder/$clone" checkout --quiet --detach "$commit"
  echo "building in $folder/$clone"
  "$folder/$clone/node/package/build.py" --fast --out "$folder/packages-${clone##*/}"
done
diff -r "$folder/packages-one" "$folder/packages-two" || die "two builds of one commit differ"
echo "ok: ${commit:0:8} gives the same bytes wherever it is built"
