#!/usr/bin/env bash
# All checks of a change, in the order in which they are likely to fail. What a developer runs
# before handing a change in, and what .ci/run runs after it has installed what is missing.
#
# usage: check.sh [--strict] [STEP]…   by default: format tests etcd failpoints end-to-end documents browser
#                                      sign-on notifications python lints deny. nightly.sh runs docs and packages.
#        check.sh --tools [STEP]…      prints the prerequisites of the steps
# env:   CI_BUDGET_S                   the whole run should take less; only a warning (1800)
# exit:  1 if a step failed. With --strict, 75 if no step failed but a check was skipped. The advisories of
#        dependencies are the only exception: they may be skipped if their database cannot be fetched.
#
# Every step runs even when one before it failed. A script reports a skipped check with a line that starts with
# "!!! SKIPPED: ", or with exit status 75 if it cannot download its packages.
#
# Two sets of artefacts are built: tests and the end-to-end run share the first (their binaries are
# the same files), lints and documentation share the second, because `cargo check` and `cargo build`
# cannot use each other's.
# shellcheck disable=SC2317,SC2329 # run_step calls the check_ functions by name.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=tools.sh
source .ci/tools.sh

# The steps, each with the tools that it cannot start without.
declare -A required=(
  [format]=''
  [tests]=''
  [failpoints]=''
  [etcd]='/usr/bin/etcd'
  [end-to-end]='docker-registry skopeo jq curl htpasswd python3'
  [documents]='python3-venv jq'
  [browser]='chromium chromedriver docker-registry skopeo jq curl python3-venv npm'
  [sign-on]='node npm slapd ldapadd openssl jq curl python3'
  [notifications]='python3-venv openssl jq'
  [python]='python3-venv git'
  [lints]=''
  [deny]='cargo-deny'
  [docs]=''
  [packages]='dpkg rpm skopeo openssl jq unshare python3-venv objcopy docker-registry curl musl-gcc busybox tini'
)
# Without these tools, a step runs but omits some of its checks.
declare -A optional=([documents]='go rpmbuild trivy' [lints]=shellcheck)
default_steps=(format tests etcd failpoints end-to-end documents browser sign-on notifications python lints deny)

mode=
case ${1:-} in --strict | --tools) mode=$1 && shift ;; esac
tools=()
for name in "${@:-${default_steps[@]}}"; do
  if [ -z "$name" ] || [ -z "${required[$name]+known}" ]; then
    echo "check.sh: unknown step '$name'; the steps are: ${default_steps[*]} docs packages" >&2
    exit 64
  fi
  read -ra step_tools <<<"${required[$name]} ${optional[$name]:-}"
  tools+=("${step_tools[@]}")
done
if [ "$mode" = --tools ]; then
  printf '%s\n' "${tools[@]}" | sort -u | paste -s -d ' '
  exit
fi
use_tools "${tools[@]}"

budget_s=${CI_BUDGET_S:-1800}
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

check_format() { cargo fmt --all --check; }

check_tests() { cargo test --workspace --locked --no-fail-fast --quiet; }

check_etcd() { cargo test --workspace --locked --quiet --features kedge-benchmarks/etcd --test etcd; }

# The whole workspace is named so that dependencies keep the features of the step before, and only
# the crate with the fail points is built again.
check_failpoints() {
  cargo test --workspace --locked --quiet --features kedge-storage/failpoints,kedge-cluster/failpoints \
    --test failpoints
}

check_end_to_end() {
  .ci/e2e.sh
  .ci/anchorectl.sh
  .ci/migration.sh
}

check_documents() { .ci/documents.sh; }
check_browser() { .ci/browser.sh; }
check_sign_on() { .ci/sign-on.sh; }
check_notifications() { .ci/notifications.sh; }
check_packages() { .ci/packages.sh; }

check_python() {
  python3 -B benchmarks/results_page_test.py
  python3 -B benchmarks/census_test.py
  .ci/python.sh
}

check_lints() {
  nice cargo clippy --workspace --all-targets --locked --quiet --keep-going \
    --features kedge-benchmarks/programs,kedge-benchmarks/etcd -- -D warnings
  if have_tool shellcheck; then
    shellcheck -x -P SCRIPTDIR .ci/run .ci/*.sh .ci/{anchorectl,packages,recipes,sign-on}/*.sh benchmarks/*.sh \
      benchmarks/images/*.sh fuzz/run.sh node/package/install cli/pipelines/scan.sh
  fi
}

check_docs() { RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --locked --quiet --keep-going; }

check_deny() {
  cargo deny --workspace --locked --log-level error check bans licenses sources
  if timeout 120 cargo deny fetch db; then
    cargo deny --workspace --locked --log-level error check advisories
  else
    touch "$logs/no-advisories"
  fi
}

# Returns 75 only after it has printed the reason.
# shellcheck disable=SC2086 # The tables contain lists of words.
run_checks() { # STEP
  local status
  report_missing_tools ${required[$1]} || return 75
  report_missing_tools ${optional[$1]:-} || true

  # In a subshell that is not part of a condition, a failing command ends the step and not the run.
  (
    set -e
    "check_${1//-/_}"
  )
  status=$?
  if [ "$status" -eq 75 ]; then
    case $1 in
      sign-on) echo "!!! SKIPPED: npm cannot install oidc-provider and samlify; check npm's registry settings" ;;
      documents | browser | notifications | python)
        echo "!!! SKIPPED: pip cannot install .ci/$1/requirements.txt; check pip's index settings"
        ;;
      *) status=1 ;;
    esac
  fi
  return "$status"
}

run_step() { # STEP
  local started=$SECONDS status result=ok
  printf '\n=== %s\n' "$1"
  set +e
  run_checks "$1" 2>&1 | tee "$logs/$1"
  status=${PIPESTATUS[0]}
  set -e

  skip_reasons "$logs/$1" | sed "s/^/!!! SKIPPED: $1: /" >>"$logs/skipped"
  if [ "$status" -ne 0 ] && [ "$status" -ne 75 ]; then
    result=FAILED
    echo "$1" >>"$logs/failed"
  elif [ -n "$(skip_reasons "$logs/$1")" ]; then
    result=INCOMPLETE
    echo "$1" >>"$logs/incomplete"
  fi
  printf '%-13s %5d s  %s\n' "$1" $((SECONDS - started)) "$result" >>"$logs/durations"
  echo "--- $1: $result after $((SECONDS - started)) s"
}

# Sums the closing lines of the test binaries.
count_tests() {
  # A log is missing when its step was not asked for.
  { cat "$logs"/{tests,etcd,failpoints} 2>/dev/null || true; } | awk '
    /^test result:/ { for (i = 1; i <= NF; i++) {
      if ($i ~ /^passed/) passed += $(i - 1)
      if ($i ~ /^failed/) failed += $(i - 1)
      if ($i ~ /^ignored/) ignored += $(i - 1) } }
    END { printf "tests: %d passed, %d failed, %d skipped\n", passed, failed, ignored }'
}

run_steps() { # STEP…
  local name
  for name in "$@"; do run_step "$name"; done
}

# The output of the background steps follows that of the others.
run_beside() { # 'BACKGROUND_STEP…' STEP…
  local names background
  read -ra names <<<"$1"
  run_steps "${names[@]}" >"$logs/background" 2>&1 &
  background=$!

  run_steps "${@:2}"
  wait "$background" || echo "background steps" >>"$logs/failed"
  cat "$logs/background"
}

touch "$logs"/{skipped,failed,incomplete,durations}
if [ $# -gt 0 ]; then
  run_steps "$@"
else
  # Cargo's lock makes the lints wait until the tests are built. They then use the time in which tests wait.
  cargo fetch --locked --quiet || true
  run_beside 'format lints deny' tests etcd failpoints

  # These steps compile nothing and use about one core each.
  run_beside 'end-to-end documents sign-on' browser python notifications
fi

printf '\n=== summary (%d s of %d s)\n' "$SECONDS" "$budget_s"
cat "$logs/durations" "$logs/skipped"
[ "$SECONDS" -le "$budget_s" ] || echo "!!! over the budget of $budget_s s: make something faster"
if [ -e "$logs/tests" ]; then count_tests; fi

incomplete=$(paste -s -d ' ' "$logs/incomplete")
if [ -s "$logs/failed" ]; then
  echo "FAILED: $(paste -s -d ' ' "$logs/failed")"
  exit 1
elif [ -n "$incomplete" ] && [ "$mode" = --strict ]; then
  echo "FAILED: checks were skipped in: $incomplete"
  exit 75
elif [ -n "$incomplete" ]; then
  echo "no check failed, but checks were skipped in: $incomplete (.ci/run installs the missing tools)"
elif [ -e "$logs/no-advisories" ]; then
  echo "no check failed, but the advisories of dependencies were skipped: their database cannot be fetched"
else
  echo "all checks passed"
fi
