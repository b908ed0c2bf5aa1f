#!/usr/bin/env bash
# The power of one node, then of all three at once, is cut under writes of 100 B to 1 MB.
#
# usage: powerloss.sh [CUTS]    100 cuts of each kind
# needs: cc
# makes: "Power loss" in results/faults.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

need cc
prove powerloss-one powerloss --victims one --rounds "${1:-100}"
prove powerloss-all powerloss --victims all --rounds "${1:-100}"
