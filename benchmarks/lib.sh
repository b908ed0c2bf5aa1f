# Shell functions that the benchmarks and the end-to-end test share; source it, do not run it.
# shellcheck shell=bash

benchmarks=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
repo=$(dirname "$benchmarks")
invocation=("$0" "$@")

die() { echo "${0##*/}: $*" >&2; exit 1; }

need() { # COMMAND…
  local tool
  for tool in "$@"; do
    command -v "$tool" >/dev/null || die "$tool is not installed"
  done
}

# Prints a loopback port that nobody listens on.
free_port() {
  local port
  for _ in $(seq 100); do
    port=$((20000 + RANDOM % 20000))
    if ! (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then echo "$port"; return; fi
  done
  die "found no free port"
}

# Where cargo puts binaries.
target_dir() {
  cargo metadata --no-deps --format-version 1 --manifest-path "$repo/Cargo.toml" |
    jq -r .target_directory
}

# release_binary NAME: builds the project's tuned programs and prints where that one is. All are built
# together: for one alone cargo would choose other features, and compile its dependencies anew.
release_binary() {
  cargo build --quiet --profile dist --locked --manifest-path "$repo/Cargo.toml" --workspace --bins \
    --features kedge-benchmarks/programs >&2 &&
    echo "$(target_dir)/dist/$1"
}

# start_node BINARY DATA_DIR LOG_FILE [FLAG…]: starts a node on a free port and waits until it says that it
# is ready. Sets node_pid and node_url. Give the password in KEDGE_ADMIN_PASSWORD. Without
# KEDGE_FEEDS_MIRROR its feeds come from an empty folder beside the log, so that it calls nobody.
start_node() {
  local binary=$1 data=$2 log=$3
  await_node "$log" "$binary" up --data-dir "$data" --listen 127.0.0.1:0 "${@:4}"
}

# await_node LOG_FILE COMMAND…: the same for any command that becomes a node.
await_node() {
  local log=$1 mirror=${KEDGE_FEEDS_MIRROR:-}
  if [ -z "$mirror" ]; then
    mirror=$(dirname "$log")/no-feeds
    mkdir -p "$mirror"
  fi
  : >"$log"
  KEDGE_FEEDS_MIRROR=$mirror "${@:2}" </dev/null >>"$log" 2>&1 &
  node_pid=$!
  for _ in $(seq 600); do
    if grep -q '^ready$' "$log"; then
      # Read by the callers.
      # shellcheck disable=SC2034
      node_url=$(sed -n 's/^REST API *\(https\?:[^ ]*\)\/v2$/\1/p' "$log")
      return
    fi
    kill -0 "$node_pid" 2>/dev/null || break
    sleep 0.1
  done
  tail -n 40 "$log" >&2
  die "the node did not come up"
}

# stop_process PID SIGNAL: ends one process that this shell started, and reaps it.
stop_process() {
  kill -s "$2" "$1" 2>/dev/null || true
  wait "$1" 2>/dev/null || true
}

# make_work_folder: makes the folder $work. When the script ends, the processes in the list `running` are stopped,
# the last lines of all logs are shown if it failed, and the folder is deleted.
make_work_folder() {
  work=$(mktemp -d)
  running=()
  trap end_work EXIT
}
end_work() {
  local status=$? pid
  for pid in "${running[@]}"; do stop_process "$pid" TERM; done
  [ "$status" -eq 0 ] || tail -n 20 "$work"/*.log
  rm -rf "$work"
}

# api METHOD PATH [BODY]: one request as the administrator; prints the body, fails on a status
# outside 2xx after printing what was answered.
api() {
  local answer status
  answer=$(curl --silent --show-error --max-time 60 --request "$1" \
    --user "admin:$KEDGE_ADMIN_PASSWORD" --header 'content-type: application/json' \
    ${3:+--data "$3"} --write-out '\n%{http_code}' "$node_url$2") || return 1
  status=${answer##*$'\n'}
  answer=${answer%$'\n'*}
  if [[ $status != 2* ]]; then
    echo "$1 $2 answered $status: $answer" >&2
    return 1
  fi
  printf '%s\n' "$answer"
}

# Seconds since the epoch, with fraction.
now() { printf '%s\n' "${EPOCHREALTIME/,/.}"; }

# calc EXPRESSION: arithmetic with fractions.
calc() { awk "BEGIN { printf \"%.3f\", $1 }"; }

# build_of PROGRAM: prints the version and profile of kedge or kedgectl.
build_of() { python3 "$benchmarks/results_page.py" build "$1"; }

# checkout_build_of PROGRAM: the same for a program of this crate. It has no version, so the checkout's is used.
checkout_build_of() {
  local version
  version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$repo/Cargo.toml")+$(git -C "$repo" rev-parse --short=12 HEAD)
  python3 "$benchmarks/results_page.py" build "$1" "$version"
}

# publish NAME BUILD: prints standard input, and replaces the block NAME in results/ with it (results_page.py).
publish() {
  local figures
  figures=$(cat)
  printf '%s\n' "$figures"
  [ -n "$2" ] || die "failed to read the version of the measured program"
  python3 "$benchmarks/results_page.py" write "$1" "$2" "${invocation[@]}" <<<"$figures"
}

code_block() { printf '%s\n' '```text' "$(cat)" '```'; }

# run_proof PROOF [ARGUMENT…]: runs a proof of the binary `prove`, and sets `report`. KEDGE and PROVE name the
# binaries; without them, both are built.
run_proof() {
  [ -n "${KEDGE:-}" ] || KEDGE=$(release_binary kedge)
  [ -n "${PROVE:-}" ] || PROVE=$(release_binary prove)
  report=$("$PROVE" "$1" --kedge "$KEDGE" "${@:2}") || die "$1 failed"
}

# prove NAME PROOF [ARGUMENT…]: runs a proof, and publishes its report as the block NAME.
prove() {
  run_proof "${@:2}"
  publish "$1" "$(build_of "$KEDGE")" <<<"$report"
}
