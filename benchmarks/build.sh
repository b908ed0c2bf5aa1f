#!/usr/bin/env bash
# Measures a cold release build of one commit, for "Build time and size" in results/operations.md.
#
# usage: build.sh COMMIT PACKAGE…    for example: build.sh HEAD kedge kedgectl
# env:   KEEP=DIR                    copy the programs to DIR
# needs: cargo, git, GNU time, python3
# The page has blocks for `kedge kedgectl` and for `kedgectl`. The figures of other packages are only printed.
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
report=$(
  printf '| Programs | CPU time | Elapsed time | Rust |\n| --- | --- | --- | --- |\n'
  awk -v sizes="$(printf '%s, ' "${sizes[@]}")" -v rust="$(rustc --version | cut -d' ' -f2)" \
    '{ sub(/, $/, "", sizes); printf "| %s | %.0f s | %.0f s | %s |\n", sizes, $1 + $2, $3, rust }' time.txt
)
build="kedge $(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)+$commit, \`release\` profile"
case $* in
  'kedge kedgectl') publish build-both "$build" <<<"$report" ;;
  kedgectl) publish build-client "$build" <<<"$report" ;;
  *) echo "$report" ;;
esac
