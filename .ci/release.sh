#!/usr/bin/env bash
# Builds and checks a release of the current commit: check.sh in the strict mode, then every part of nightly.sh,
# including the packages and the upgrades from earlier releases. A rerun skips the parts that passed for this commit.
# Several commands can run from one checkout at the same time, and each part then runs only once.
#
# usage: release.sh [--install] OUT_DIR [PART…]   runs these parts (default: all), after the parts that they depend on
#        release.sh --list OUT_DIR                prints the recorded result of each part
#        --install                                installs missing tools; otherwise they are only reported
# env:   as for nightly.sh
# needs: git, flock, and the tools that `nightly.sh --list` prints
# makes: OUT_DIR/{packages,clients}/, OUT_DIR/summary.md, OUT_DIR/logs/PART.log, and OUT_DIR/results/PART (delete
#        this file to repeat a part)
# exit:  0 only if every part of the release has passed for this commit, including the parts that were not selected
set -euo pipefail

fail() { echo "release.sh: $2" >&2 && exit "$1"; } # STATUS MESSAGE
usage='usage: release.sh [--install | --list] OUT_DIR [PART…]'
install=() list=false arguments=()
for argument in "$@"; do
  case $argument in
    --install) install=(--install) ;;
    --list) list=true ;;
    -* | '') fail 64 "$usage" ;;
    *) arguments+=("$argument") ;;
  esac
done
[ ${#arguments[@]} -gt 0 ] || fail 64 "$usage"
out=$(realpath -m "${arguments[0]}")
selected=("${arguments[@]:1}")

cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=tools.sh
source .ci/tools.sh
use_ci_builds
commit=$(git rev-parse HEAD)

parts=(check)
declare -A inputs=([check]='') attempted=()
nightly_parts=$(.ci/nightly.sh --list)
while IFS='|' read -r name names _; do
  parts+=("$name")
  inputs[$name]=$names
done <<<"$nightly_parts"
for name in "${selected[@]}"; do
  [ -n "${inputs[$name]+known}" ] || fail 64 "unknown part '$name'; the parts are: ${parts[*]}"
done

# Sets result, seconds, result_commit and note. The result of another commit does not count.
read_result() { # PART
  result='not run' seconds='' result_commit='' note=''
  [ -s "$out/results/$1" ] || return 0
  IFS='|' read -r result seconds result_commit note <"$out/results/$1"
  if [ "$result_commit" != "$commit" ]; then
    note="the last run was for ${result_commit:0:8}" result='not run' seconds='' result_commit=''
  fi
}

has_passed() { # PART
  local result seconds result_commit note
  read_result "$1"
  [ "$result" = passed ]
}

print_results() { # FORMAT
  local name result seconds result_commit note
  for name in "${parts[@]}"; do
    read_result "$name"
    # shellcheck disable=SC2059 # The callers pass constant formats.
    printf "$1" "$name" "$result" "$seconds" "${result_commit:0:8}" "$note"
  done
}

write_summary() {
  {
    printf '# Release checks of %s\n\n' "$commit"
    printf '| Part | Result | Seconds | Commit | Note |\n| --- | --- | --- | --- | --- |\n'
    print_results '| %s | %s | %s | %s | %s |\n'
  } >"$out/summary.md"
}

record() { # PART RESULT SECONDS NOTE
  echo "$2|$3|$commit|${4//|//}" >"$out/results/$1"
  write_summary
}

# A result is valid only for the committed files. The benchmarks rewrite their results, and cargo-fuzz its lock file.
require_unchanged_tree() {
  local changes
  changes=$(git status --porcelain --untracked-files=no -- . ':!benchmarks/results' ':!fuzz/Cargo.lock')
  [ -z "$changes" ] || fail 1 "the working tree has uncommitted changes; commit or stash them:"$'\n'"$changes"
  [ "$(git rev-parse HEAD)" = "$commit" ] || fail 1 "HEAD changed during the run; start the command again"
}

execute() { # PART
  if [ "$1" != check ]; then
    .ci/nightly.sh "${install[@]}" --dir "$out" "$1"
  elif [ ${#install[@]} -gt 0 ]; then
    .ci/run
  else
    .ci/check.sh --strict
  fi
}

run_part() { # PART
  local name=$1 log=$out/logs/$1.log input lock
  [ -z "${attempted[$name]:-}" ] || return 0
  attempted[$name]=yes
  if has_passed "$name"; then
    echo "$name: already passed"
    return
  fi

  for input in ${inputs[$name]}; do
    run_part "$input"
    if has_passed "$input"; then continue; fi
    echo "$name: not run, because the part $input has not passed" | tee "$log"
    record "$name" 'not run' 0 "needs the part $input"
    return
  done

  exec {lock}>"$out/locks/$name"
  if ! flock --nonblock "$lock"; then
    echo "$name: waiting for another command that is running it"
    flock "$lock"
  fi
  if has_passed "$name"; then echo "$name: already passed"; else execute_and_record "$name" "$lock"; fi
  exec {lock}>&-
}

execute_and_record() { # PART LOCK_DESCRIPTOR
  local name=$1 lock=$2 log=$out/logs/$1.log started status=0 result note=''
  echo "$name: running; the log is $log"
  record "$name" 'not run' '' 'started but not finished'
  started=$SECONDS
  # A process that outlives the part must not keep the lock.
  execute "$name" </dev/null >"$log" 2>&1 {lock}>&- || status=$?
  require_unchanged_tree

  case $status in
    0) result=passed ;;
    75) result='not run' note=$(skip_reasons "$log" | head -n 1 || true) ;;
    *) result=failed note="see logs/$name.log" ;;
  esac
  record "$name" "$result" $((SECONDS - started)) "$note"
  echo "$name: $result after $((SECONDS - started)) s${note:+ ($note)}"
}

if $list; then
  print_results '%-17s %-8s %6s  %-8s  %s\n'
  exit
fi

require_unchanged_tree
# The parts delete and replace directories such as OUT_DIR/bin.
if [ -d "$out" ] && [ ! -e "$out/release.lock" ] && [ -n "$(ls -A "$out")" ]; then
  fail 1 "$out contains other files; use an empty directory, or the directory of an earlier run"
fi
mkdir -p "$out"/{locks,logs,results}
touch "$out/release.lock"
write_summary

[ ${#selected[@]} -gt 0 ] || selected=("${parts[@]}")
for name in "${selected[@]}"; do run_part "$name"; done

remaining=()
for name in "${parts[@]}"; do has_passed "$name" || remaining+=("$name"); done
[ ${#remaining[@]} -eq 0 ] || fail 1 "${#remaining[@]} of ${#parts[@]} parts have not passed; see $out/summary.md"
echo "all ${#parts[@]} parts passed for ${commit:0:8}; the packages are in $out/packages"
