#!/usr/bin/env bash
# All checks of a change, in the order in which they are likely to fail. What a developer runs
# before handing a change in, and what .ci/run runs after it has installed what is missing.
#
# usage: check.sh [STEP]…   by default: format tests failpoints end-to-end documents browser sign-on
#                           notifications python lints deny. nightly.sh runs the steps docs and packages.
# env:   CI_BUDGET_S        the whole run should take less; only a warning (2400)
#        DENY=1             install cargo-deny when it is missing (costs minutes)
#
# Every step runs even when one before it failed; the exit status is 0 only if all passed.
# Two sets of artefacts are built: tests and the end-to-end run share the first (their binaries are
# the same files), lints and documentation share the second, because `cargo check` and `cargo build`
# cannot use each other's.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

budget_s=${CI_BUDGET_S:-2400}
export CARGO_TERM_PROGRESS_WHEN=never
# A fresh clone is built only once, so incremental state and debug information only cost time. In a
# developer's tree, changing these settings would rebuild everything.
if [ "${CI:-false}" != false ] || [ ! -d "${CARGO_TARGET_DIR:-target}/debug" ]; then
  export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
fi
# The tests that start nodes spend about half of their time waiting.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(nproc)))}
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

have() { # COMMAND…: all of them are installed
  local tool
  for tool in "$@"; do command -v "$tool" >/dev/null || return 1; done
}

headline() { printf '\n=== %s\n' "$*"; }
# What was not checked is said where it cannot be overlooked, and again at the end.
skip() { printf '!!! SKIPPED: %s\n' "$*" | tee -a "$logs/skipped"; }

check_format() { cargo fmt --all --check; }

check_tests() {
  cargo test --workspace --locked --no-fail-fast --quiet 2>&1 | tee "$logs/tests"
}

# The whole workspace is named so that dependencies keep the features of the step before, and only
# the crate with the fail points is built again.
check_failpoints() {
  cargo test --workspace --locked --quiet --features kedge-storage/failpoints,kedge-cluster/failpoints \
    --test failpoints 2>&1 | tee "$logs/failpoints"
}

check_end_to_end() {
  .ci/e2e.sh
  .ci/anchorectl.sh
  .ci/migration.sh
}

# Runs a script that exits with 75 if it cannot install its tools. The marker file reports that skip.
run_if_installable() { # SCRIPT MARKER
  local status=0
  "$1" || status=$?
  if [ "$status" -eq 75 ]; then
    touch "$logs/$2"
    return 0
  fi
  return "$status"
}

# 75: the OpenID provider cannot be installed.
check_sign_on() { run_if_installable .ci/sign-on.sh no-provider; }

# 75: the mail server cannot be installed.
check_notifications() { run_if_installable .ci/notifications.sh no-mail-server; }

# 75: what drives the browser cannot be installed.
check_browser() { run_if_installable .ci/browser.sh no-driver; }

# 75: the independent readers cannot be installed.
check_documents() { run_if_installable .ci/documents.sh no-readers; }

check_packages() { .ci/packages.sh; }

check_lints() {
  cargo clippy --workspace --all-targets --locked --quiet --keep-going -- -D warnings
  if have shellcheck; then
    shellcheck -x -P SCRIPTDIR .ci/run .ci/*.sh .ci/{packages,recipes,sign-on}/*.sh benchmarks/*.sh benchmarks/images/*.sh \
      node/package/install cli/pipelines/scan.sh
  fi
}

# 75: ruff and mypy cannot be installed.
check_python() { run_if_installable .ci/python.sh no-python-tools; }

check_docs() { RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --locked --quiet --keep-going; }

check_deny() {
  cargo deny --workspace --locked --log-level error check bans licenses sources
  if timeout 120 cargo deny fetch db >"$logs/deny-fetch" 2>&1; then
    cargo deny --workspace --locked --log-level error check advisories
  else
    touch "$logs/no-advisories"
  fi
}

touch "$logs/skipped" "$logs/failed" "$logs/durations"
# A step runs in a shell of its own, so that a failing command ends the step and not the run.
step() { # NAME FUNCTION
  local started=$SECONDS status=0
  headline "$1"
  set +e
  (
    set -e
    "$2"
  )
  status=$?
  set -e
  local result=ok
  if [ "$status" -ne 0 ]; then
    result=FAILED
    echo "$1" >>"$logs/failed"
  fi
  printf '%-13s %5d s  %s\n' "$1" $((SECONDS - started)) "$result" >>"$logs/durations"
  echo "--- $1: $result after $((SECONDS - started)) s"
}

run_step() { # NAME
  case $1 in
    format) step format check_format ;;
    tests) step tests check_tests ;;
    failpoints) step failpoints check_failpoints ;;
    end-to-end)
      if have docker-registry skopeo jq curl htpasswd; then
        step end-to-end check_end_to_end
      else
        skip "end-to-end: needs docker-registry skopeo jq curl apache2-utils (.ci/run installs them)"
      fi
      ;;
    sign-on)
      if PATH=$PATH:/usr/sbin have node npm slapd ldapadd openssl jq curl python3; then
        step sign-on check_sign_on
        if [ -e "$logs/no-provider" ]; then skip "logins through providers: npm is out of reach"; fi
      else
        skip "logins through providers: needs npm slapd ldap-utils openssl jq curl python3"
      fi
      ;;
    notifications)
      if have python3 openssl; then
        step notifications check_notifications
        if [ -e "$logs/no-mail-server" ]; then skip "notifications to real receivers: PyPI is out of reach"; fi
      else
        skip "notifications to real receivers: needs openssl python3"
      fi
      ;;
    browser)
      if have chromium chromedriver docker-registry skopeo jq curl python3; then
        step browser check_browser
        if [ -e "$logs/no-driver" ]; then skip "the console in a browser: PyPI is out of reach"; fi
      else
        skip "the console in a browser: needs chromium chromium-driver and what end-to-end needs"
      fi
      ;;
    documents)
      if have python3 jq; then
        step documents check_documents
        if [ -e "$logs/no-readers" ]; then
          skip "SBOM documents by independent readers: PyPI is out of reach"
        fi
      else
        skip "SBOM documents by independent readers: needs python3 jq"
      fi
      ;;
    packages)
      if have dpkg-deb rpm skopeo openssl jq unshare python3 objcopy docker-registry curl; then
        step packages check_packages
      else
        skip "packages: needs dpkg rpm skopeo openssl jq util-linux python3 binutils docker-registry curl"
      fi
      ;;
    lints)
      have shellcheck || skip "lints of shell scripts: shellcheck is not installed"
      step lints check_lints
      ;;
    python)
      step python check_python
      if [ -e "$logs/no-python-tools" ]; then skip "lints of Python scripts: ruff and mypy cannot be installed"; fi
      ;;
    docs) step docs check_docs ;;
    deny)
      if ! cargo deny --version >/dev/null 2>&1 && [ "${DENY:-0}" = 1 ]; then
        headline "installing cargo-deny"
        cargo install cargo-deny --locked --quiet
      fi
      if cargo deny --version >/dev/null 2>&1; then
        step deny check_deny
        if [ -e "$logs/no-advisories" ]; then
          skip "advisories of dependencies: the RustSec database cannot be fetched from here"
        fi
      else
        skip "licences, bans and advisories of dependencies: cargo-deny is not installed (DENY=1)"
      fi
      ;;
    *)
      echo "check.sh: no step $1" >&2
      exit 64
      ;;
  esac
}

# Sums the closing lines of the test binaries.
count_tests() {
  # One of the two is missing when its step was not asked for.
  { cat "$logs/tests" "$logs/failpoints" 2>/dev/null || true; } | awk '
    /^test result:/ { for (i = 1; i <= NF; i++) {
      if ($i ~ /^passed/) passed += $(i - 1)
      if ($i ~ /^failed/) failed += $(i - 1)
      if ($i ~ /^ignored/) ignored += $(i - 1) } }
    END { printf "tests: %d passed, %d failed, %d skipped\n", passed, failed, ignored }'
}

run_steps() { # NAME…
  local name
  for name in "$@"; do run_step "$name"; done
}

if [ $# -gt 0 ]; then
  run_steps "$@"
else
  run_steps format tests failpoints
  # These steps compile nothing and use about one core each, so two of them run at a time.
  run_steps end-to-end documents sign-on notifications >"$logs/background" 2>&1 &
  background=$!
  run_steps browser python
  wait "$background" || echo "background steps" >>"$logs/failed"
  cat "$logs/background"
  run_steps lints deny
fi

headline "summary ($SECONDS s of $budget_s s)"
cat "$logs/durations" "$logs/skipped"
[ "$SECONDS" -le "$budget_s" ] || echo "!!! over the budget of $budget_s s: make something faster"
if [ -e "$logs/tests" ]; then count_tests; fi
if [ -s "$logs/failed" ]; then
  echo "FAILED: $(paste -s -d ' ' "$logs/failed")"
  exit 1
fi
echo "all checks passed"
