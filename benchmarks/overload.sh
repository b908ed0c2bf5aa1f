#!/usr/bin/env bash
# A node that is asked for four times what it can do, and another account beside the flood.
#
# usage: overload.sh [SECONDS]    each flood takes 10 s
# makes: "Overload" in results/api.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

prove overload overload --seconds "${1:-10}"
