#!/usr/bin/env bash
# All three nodes are restarted with SIGTERM, one after the other, under load.
#
# usage: rolling.sh [ROUNDS]    3 rounds
# makes: "Rolling restart" in results/faults.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

prove rolling rolling --rounds "${1:-3}"
