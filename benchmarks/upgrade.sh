#!/usr/bin/env bash
# Three nodes of an earlier release are upgraded one by one under load, taken back, upgraded again and
# finalized: from each of the given programs straight to this one.
#
# usage: upgrade.sh OLD_KEDGE…   binaries of earlier releases, such as one for each cluster version
# makes: "Rolling upgrade" in results/operations.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

[ $# -gt 0 ] || die "usage: upgrade.sh OLD_KEDGE…"
reports=
for old in "$@"; do
  run_proof upgrade --from "$old"
  reports+=$report$'\n\n'
done
publish upgrade "$(build_of "$KEDGE")" <<<"$reports"
