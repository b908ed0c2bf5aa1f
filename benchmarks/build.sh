#!/usr/bin/env bash
# Measures a cold release build of one commit, and prints a row for results/build.md.
#
# usage: build.sh COMMIT PACKAGE…    for example: build.sh HEAD kedge kedgectl
# env:   KEEP=DIR                    copy the programs to DIR
# needs: cargo, git, GNU time
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

(($# >= 2)) || die "usage: build.sh COMMIT PACKAGE…"
need cargo git /usr/bin/time
commit=$(git -C "$repo" rev-parse --short "$1")
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

git -C "$repo" archive "$commit" | tar -x -C "$work"
cd "$work"
# Downloads are not part of the measurement.
cargo fetch --quiet --locked
CARGO_TARGET_DIR=$work/target /usr/bin/time -o time.txt -f '%U %S %e' \
  cargo build --quiet --release --locked "${@/#/--package=}"

sizes=()
for program in "$@"; do
  sizes+=("$program: $(($(stat -c %s "target/release/$program") / 1000000)) MB")
  if [[ -n ${KEEP:-} ]]; then cp "target/release/$program" "$KEEP/"; fi
done
awk -v commit="$commit" -v sizes="$(printf '%s, ' "${sizes[@]}")" \
  '{ sub(/, $/, "", sizes); printf "| %s | %s | %.0f s | %.0f s |\n", commit, sizes, $1 + $2, $3 }' time.txt
