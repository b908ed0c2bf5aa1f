#!/usr/bin/env bash
# The leader of three nodes is ended with kill -9, again and again, under writes and stale reads.
#
# usage: failover.sh [KILLS]    50 kills
# makes: "Leader failover" in results/faults.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

prove failover failover --rounds "${1:-50}"
