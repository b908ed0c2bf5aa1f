#!/usr/bin/env bash
# The files of a release: their sizes, and what happens when each is installed on a clean machine without a network
# (.ci/packages/roots.sh). Writes "Installation" in results/operations.md.
#
# usage: install.sh FOLDER FEEDS   the packages that node/package/build.py makes; a mirror of feeds (HOST/PATH)
# env:   NOTE                      a sentence on programs and feeds, for the result
#        BENCHMARK_PROFILE         the profile of the packaged programs, for the result
# needs: what .ci/packages/roots.sh needs
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
[ $# -eq 2 ] || die "usage: install.sh FOLDER FEEDS"
make_work_folder

FEEDS=$(realpath "$2") "$repo/.ci/packages/roots.sh" "$1" 2>&1 | tee "$work/roots.txt"
tar -xzf "$1"/kedge-*-linux-"$(uname -m)".tar.gz -C "$work"
build=$(build_of "$(find "$work" -type f -name kedge -perm -u+x -print -quit)")
{
  [ -z "${NOTE:-}" ] || printf '%s\n\n' "$NOTE"
  printf '| File | MB |\n|---|---|\n'
  for file in "$1"/kedge[-_]*.{tar.gz,deb,rpm,tar}; do
    printf '| %s | %.1f |\n' "${file##*/}" "$(calc "$(stat --format %s "$file") / 1e6")"
  done
  printf '\n| Format | Result |\n|---|---|\n'
  sed -n 's/^ok: \([a-z]*\): \(.*\)/| \1 | \2 |/p' "$work/roots.txt"
  echo
  sed -n "s/^Imported: .*, \([^ ]* records\)\$/The bundle's feed data has \1./p" "$work/roots.txt" | tail -n 1
} >"$work/result"
publish install "$build" <"$work/result"
