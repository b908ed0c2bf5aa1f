#!/usr/bin/env bash
# What the nodes of an idle cluster of three use.
#
# usage: idle.sh [SECONDS]    measured over 60 s
# makes: "Idle cluster" in results/cluster.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

prove idle idle --seconds "${1:-60}"
