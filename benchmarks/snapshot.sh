#!/usr/bin/env bash
# A fourth node joins three that hold a large state.
#
# usage: snapshot.sh [MIB]    1024 MiB of state
# makes: "Snapshot transfer" in results/cluster.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

prove snapshot snapshot --mib "${1:-1024}"
