#!/usr/bin/env bash
# Runs fuzz targets one after the other, each from its seeds and from what earlier runs found.
# Fails when a target found something; the input is then in fuzz/artifacts/.
#
# usage: run.sh SECONDS [TARGET]…   all targets of fuzz/Cargo.toml by default
# needs: cargo-fuzz (installed when it is missing) and a C++ compiler
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

seconds=${1:?how many seconds for each target}
shift
# Sanitizers are unstable flags; this lets the pinned compiler take them.
export RUSTC_BOOTSTRAP=1
command -v cargo-fuzz >/dev/null || cargo install --locked cargo-fuzz
[ $# -gt 0 ] || mapfile -t found < <(cargo fuzz list)
[ $# -gt 0 ] || [ ${#found[@]} -gt 0 ] || { echo "cargo fuzz list found no target" >&2; exit 1; }
failed=()
for target in "${@:-${found[@]}}"; do
  corpus=fuzz/corpus/$target
  mkdir -p "$corpus"
  folders=("$corpus")
  [ ! -d "fuzz/seeds/$target" ] || folders+=("fuzz/seeds/$target")
  # Five seconds for one input is a hang: all of them are a few kilobytes.
  cargo fuzz run "$target" "${folders[@]}" -- -max_total_time="$seconds" -timeout=5 \
    -max_len=8192 -print_final_stats=1 || failed+=("$target")
done
if [ ${#failed[@]} -gt 0 ]; then
  echo "FAILED: ${failed[*]}"
  exit 1
fi
