#!/usr/bin/env bash
# Advisory data in a generation of kedge and in SQLite, side by side: time and memory of the build,
# size, lookups by package. Then matching against that data: one image after the other, and a fleet.
#
# usage: feeds.sh MIRROR_DIR [ROUNDS]   a folder for each upstream host, then the upstream's own path,
#                                       as `wget -x` writes it; 3 builds of each kind by default
# env:   FEEDS=PATH MATCHING=PATH       measure these binaries instead of building release ones
# needs: cargo, a C compiler
# makes: "Advisory storage" and "Matching" in results/feeds.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

if [ $# -lt 1 ] || [ $# -gt 2 ]; then die "usage: feeds.sh MIRROR_DIR [ROUNDS]"; fi
need cargo
[ -n "${FEEDS:-}" ] || FEEDS=$(release_binary feeds)
[ -n "${MATCHING:-}" ] || MATCHING=$(release_binary matching)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
"$FEEDS" compare "$1" "$work" --rounds "${2:-3}" >"$work/result"
publish feed-storage "$(checkout_build_of "$FEEDS")" <"$work/result"
KEDGE_FEEDS=$1 "$MATCHING" images fleet >"$work/result"
code_block <"$work/result" | publish matching "$(checkout_build_of "$MATCHING")"
