#!/usr/bin/env bash
# The files of a release: their sizes, and what happens when each is installed on a clean machine without a network
# (.ci/packages/roots.sh). Writes results/install.md.
#
# usage: install.sh FOLDER FEEDS   the packages that node/package/build.py makes; a mirror of feeds (HOST/PATH)
# env:   NOTE                      a sentence on programs and feeds, for the result
# needs: what .ci/packages/roots.sh needs
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
[ $# -eq 2 ] || die "usage: install.sh FOLDER FEEDS"
make_work_folder

FEEDS=$(realpath "$2") "$repo/.ci/packages/roots.sh" "$1" 2>&1 | tee "$work/roots.txt"
{
  echo "# Packages, installed on clean machines"
  echo
  echo "$(machine). ${NOTE:-}"
  printf '\n| file | MB |\n|---|---|\n'
  for file in "$1"/kedge[-_]*.{tar.gz,deb,rpm,tar}; do
    printf '| %s | %.1f |\n' "${file##*/}" "$(calc "$(stat --format %s "$file") / 1e6")"
  done
  cat <<'TEXT'

Each machine is a new Debian 12 (debootstrap) that systemd boots in a container, with loopback and no route. The RPM
is installed there by rpm with its check of dependencies, against the libraries of that root as rpm's generator names
them; no Fedora or RHEL was used. The image runs under systemd, not under a container engine. The first verdict of the
bundle is that of kedge's own image, which comes with it.

| | seen |
|---|---|
TEXT
  sed -n 's/^ok: \([a-z]*\): \(.*\)/| \1 | \2 |/p' "$work/roots.txt"
  echo
  sed -n 's/^Imported: .*, \([^ ]* records\)$/The data of the bundle has \1./p' "$work/roots.txt" | tail -n 1
  echo
  made_by
} >"$benchmarks/results/install.md"
