#!/usr/bin/env bash
# Lints and type-checks every Python script, except the older ones in python/unchecked.txt. browser.sh
# type-checks its own scripts, which need Selenium's types.
#
# needs: python3 with venv, and PyPI. Exit status 75: the tools cannot be installed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if ! python3 -m venv "$work/venv" >"$work/log" 2>&1 ||
  ! timeout 300 "$work/venv/bin/pip" install --quiet --disable-pip-version-check \
    --requirement .ci/python/requirements.txt >"$work/log" 2>&1; then
  tail -n 3 "$work/log" >&2
  exit 75
fi

mapfile -t scripts < <(git ls-files '*.py' | grep -vxFf .ci/python/unchecked.txt)
"$work/venv/bin/ruff" check --quiet --no-cache --isolated --target-version py315 --select E4,E7,E9,F,B "${scripts[@]}"
mapfile -t typed < <(printf '%s\n' "${scripts[@]}" | grep -v '^\.ci/browser/')
"$work/venv/bin/mypy" --strict --follow-imports silent --allow-untyped-calls --no-error-summary \
  --cache-dir "$work/mypy" "${typed[@]}"
