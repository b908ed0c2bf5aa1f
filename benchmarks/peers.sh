#!/usr/bin/env bash
# Replicated writes of three nodes beside three members of etcd, in turns.
#
# Clients share 16 connections first; then each has its own, as separate programs would.
#
# usage: peers.sh [ROUNDS [SECONDS]]    5 rounds of 8 s for each pair of clients and value size: 22 minutes.
#        Shorter turns differ by a quarter from run to run.
# needs: etcd (Debian: etcd-server); without it only kedge is measured, and that is said
# makes: "Replicated writes" in results/cluster.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

etcd=()
if command -v etcd >/dev/null; then
  etcd=(--etcd "$(command -v etcd)")
else
  echo "!!! etcd is not installed: kedge is measured alone" >&2
fi
turns=(--rounds "${1:-5}" --seconds "${2:-8}")
prove peers-16 load "${turns[@]}" "${etcd[@]}"
# A node accepts 500 connections from one address, and the test's own requests need a few of them.
prove peers-separate load "${turns[@]}" "${etcd[@]}" --connections 480 --clients 128,480
