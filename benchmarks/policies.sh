#!/usr/bin/env bash
# Measures policy evaluation and fix plans on generated images of 5,000 packages, without a node.
#
# usage: policies.sh
# env:   POLICIES=PATH MATCHING=PATH   use these binaries instead of building them
# needs: cargo, git, jq, python3
# makes: "Policy evaluation" and "Fix plan speed" in results/policies.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

[ -n "${POLICIES:-}" ] || POLICIES=$(release_binary policies)
[ -n "${MATCHING:-}" ] || MATCHING=$(release_binary matching)
report=$("$POLICIES") || die "the policy benchmark failed"
publish policy-evaluation "$(checkout_build_of "$POLICIES")" <<<"$report"
report=$("$MATCHING" plans) || die "the fix plan benchmark failed"
code_block <<<"$report" | publish fix-plan-speed "$(checkout_build_of "$MATCHING")"
