#!/usr/bin/env bash
# Analyzes each malicious test image in its own process, and checks the result, the time and the peak memory.
#
# usage: hostile.sh
# env:   KEDGECTL=PATH HOSTILE=PATH   use these binaries instead of building them
# needs: cargo, jq, python3
# makes: "Malicious and malformed images" in results/sbom.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

[ -n "${KEDGECTL:-}" ] || KEDGECTL=$(release_binary kedgectl)
[ -n "${HOSTILE:-}" ] || HOSTILE=$(release_binary hostile)
report=$("$HOSTILE" "$KEDGECTL") || die "a case failed: $report"
publish hostile "$(build_of "$KEDGECTL")" <<<"$report"
