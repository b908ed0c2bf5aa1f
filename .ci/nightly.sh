#!/usr/bin/env bash
# What takes too long for every change: many more generated cases, many kills, the packages, upgrades, the benchmarks,
# and dependencies against today's advisories. Every part runs, whatever the others did. release.sh runs these parts
# and records their results. The packages, and the parts that use them, test the last commit and not the working tree.
#
# usage: nightly.sh [--install] [--dir DIR] [PART…]   runs these parts (default: all)
#        nightly.sh --list         prints each part, the parts whose output it uses, and its tools, separated by "|"
#        --install                 installs missing tools (see tools.sh); otherwise they are only reported
#        --dir DIR                 keeps packages and images there for later runs (default: a temporary directory)
# env:   CASES=20000               generated cases for each property
#        ROUNDS=200                kills in the middle of an analysis
#        FUZZ_S=60                 seconds for each fuzz target
#        SEEDS=1000..3000          seeds of the cluster's simulation (docs/decisions/007)
#        MODEL_SEEDS=0..1000       seeds of the model test on one node
#        CLUSTER_SEEDS=1000..1030  seeds of the model test on three nodes
#        CUTS=100                  power cuts of one node, and as many of all
#        MINUTES=30                of linearizability under faults
#        IMAGES=3000               images of the scale benchmark
#        OPTIMIZE=yes              with "no", the generated tests and the cross-compiled clients use debug builds
#        PACKAGE_FLAGS             more flags for node/package/build.py, with absolute paths
#        ADAPTER                   binary of Anchore's Harbor adapter, which the part harbor needs
#        SDKROOT                   Apple's SDK; adds the macOS client to the part clients
# exit:  1 if a part failed, otherwise 75 if a part was not run completely because a prerequisite is missing
# shellcheck disable=SC2317,SC2329 # The table of parts calls the functions.
set -euo pipefail

usage_error() { echo "nightly.sh: $*" >&2 && exit 64; }
install=false list=false dir='' selected=()
while [ $# -gt 0 ]; do
  case $1 in
    --install) install=true ;;
    --list) list=true ;;
    --dir) [ -n "${2:-}" ] || usage_error "--dir needs a directory"; dir=$(realpath -m "$2") && shift ;;
    *) selected+=("$1") ;;
  esac
  shift
done

optimize=${OPTIMIZE:-yes}
[[ $optimize =~ ^(yes|no)$ ]] || usage_error "OPTIMIZE is '$optimize'; set it to yes or no"

cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=../benchmarks/lib.sh
source benchmarks/lib.sh
# shellcheck source=tools.sh
source .ci/tools.sh
use_ci_builds

# Parts that share a build are adjacent. Columns: name, parts whose output it uses, tools, command.
for_each_part() { # FUNCTION
  local part=$1
  local registry='docker-registry skopeo curl' mingw='x86_64-w64-mingw32-gcc x86_64-pc-windows-gnu'
  local kubernetes='helm kubectl kube-apiserver /usr/bin/etcd openssl python3-venv'
  local recipes="namespaces docker docker-credential-ecr-login docker-credential-pass pass htpasswd ip openssl"
  recipes+=" python3-venv /usr/lib/squid/security_file_certgen $registry"
  local podman='podman runc /usr/lib/podman/netavark /usr/lib/podman/aardvark-dns iptables ip'
  local pods="namespaces $kubernetes $podman kube-controller-manager traefik socat tini moto_server $registry"
  local packaging='python3 objcopy openssl x86_64-unknown-linux-musl musl-gcc busybox tini'
  local arm64_build='aarch64-unknown-linux-musl aarch64-linux-gnu-gcc aarch64-linux-musl-gcc'

  # The builds of check.sh.
  $part dependencies '' cargo-deny check_dependencies
  $part docs '' '' .ci/check.sh --strict docs
  $part workloads '' "namespaces $kubernetes kube-controller-manager faketime ip" debug check_workloads
  $part notifications '' 'root /usr/lib/dovecot/submission openssl python3-venv' debug .ci/notifications.sh --oauth
  $part migration '' "$registry openssl htpasswd" debug .ci/anchorectl/migration.sh
  $part large-migration '' python3 debug .ci/migration.sh 1000
  $part active-directory '' 'root samba ldapadd curl openssl' debug .ci/sign-on/active-directory.sh
  $part keycloak '' 'java mvn curl python3' debug .ci/sign-on/keycloak.sh
  $part cloud-sign-on '' 'node curl' debug .ci/sign-on/cloud.sh

  # One dist build.
  $part packages '' "$packaging" build_packages
  $part package-checks packages "namespaces $(.ci/check.sh --tools packages)" dist .ci/check.sh --strict packages
  $part install packages "namespaces debootstrap rpmbuild systemd-nspawn pgrep openssl $registry" \
    dist .ci/packages/roots.sh "$dir/packages"
  $part manifests packages "$kubernetes docker-compose actionlint check-jsonschema" \
    .ci/packages/manifests.sh "$dir/packages"
  $part cluster packages "$pods" .ci/packages/cluster/guides.py "$dir/packages"
  $part operations packages "$pods" .ci/packages/cluster/operations.py "$dir/packages"
  $part chart-upgrade packages "$pods" upgrade_chart
  $part runners packages "namespaces $podman $registry busybox dnsmasq pgrep openssl" dist .ci/packages/runners.sh "$dir/packages"
  $part containers packages "namespaces $podman docker-compose openssl" .ci/packages/containers.sh "$dir/packages"
  $part upgrade packages '' dist upgrade_from_releases
  $part backups packages 'curl python3-venv' dist .ci/backups.sh
  $part amazon packages 'curl python3-venv' dist .ci/amazon.sh
  $part ecs packages 'curl python3-venv' dist .ci/ecs.sh
  $part registries packages "$registry nginx openssl" dist .ci/registries.sh
  $part signatures packages 'cosign oras go docker-registry curl openssl python3' dist .ci/signatures.sh
  $part recipes packages "$recipes" dist .ci/recipes/run.sh registry watch proxy ecs
  $part harbor packages "$recipes" dist .ci/recipes/run.sh harbor
  $part powerloss packages '' dist benchmarks/powerloss.sh "${CUTS:-100}"
  $part linearizability packages "$registry" dist benchmarks/linearizability.sh "${MINUTES:-30}"
  $part failover packages '' dist benchmarks/failover.sh 50
  $part rolling packages '' dist benchmarks/rolling.sh
  $part snapshot packages '' dist benchmarks/snapshot.sh 1024
  $part idle packages '' dist benchmarks/idle.sh
  $part peers packages /usr/bin/etcd dist benchmarks/peers.sh
  $part scale packages 'initdb python3' \
    dist benchmarks/estate_day.py "$dir/bin" --images "${IMAGES:-3000}" --memory-cap-mib 2048
  $part rush packages python3 dist benchmarks/estate_rush.py "$dir/bin" --images "${IMAGES:-3000}"
  $part images '' 'root debootstrap npm python3-pip' with_test_programs benchmarks/images/build.sh "$dir/images"
  $part kill 'packages images' "$registry" dist benchmarks/kill.sh "$dir/images/oci/app" "${ROUNDS:-200}"
  $part sbom 'packages images' "$registry /usr/bin/time python3-venv" \
    dist env PEERS="$cache/sbom-peers" benchmarks/sbom.sh "$dir/images" 5
  $part analyses 'packages images' "$registry" dist benchmarks/analyses.sh "$dir/images" 50

  # One release build with assertions.
  $part properties '' '' release_test PROPTEST_CASES="${CASES:-20000}" --workspace --no-fail-fast
  $part model '' '' model 1 "${MODEL_SEEDS:-0..1000}" 20
  $part model-cluster '' '' model_cluster "${CLUSTER_SEEDS:-1000..1030}"
  $part month '' '' release_test KEDGE_PIPELINE_DAYS=35 --workspace --test it finding_list::month
  $part simulation '' '' simulate "${SEEDS:-1000..3000}"
  $part failpoints '' '' release_test --workspace --test failpoints \
    --features kedge-storage/failpoints,kedge-cluster/failpoints
  $part feeds '' '' release_test KEDGE_TEST_KILLS=200 --workspace --test it kill::

  # Separate builds.
  $part fuzz '' 'cargo-fuzz c++' fuzz/run.sh "${FUZZ_S:-60}"
  $part clients '' "$mingw $arm64_build python3" build_clients
  $part windows clients "wine $mingw $registry python3" debug test_windows_client
  $part arm64 'packages clients' "namespaces $podman qemu-aarch64-static $registry busybox dnsmasq pgrep openssl python3" test_arm64_client
  $part publish 'packages clients' "$registry htpasswd helm cosign openssl python3 unzip" .ci/packages/publish.sh "$dir"
  $part reproducible packages "$packaging" rebuild_packages
}

# Unlike check.sh, this part requires the advisory database.
check_dependencies() {
  if ! timeout 120 cargo deny fetch db; then
    echo "!!! SKIPPED: the RustSec advisory database cannot be fetched; run this part with internet access"
  fi
  .ci/check.sh --strict deny
}

debug() { # COMMAND…
  cargo build --workspace --bins --locked --quiet
  "$@"
}

check_workloads() {
  benchmarks/kubernetes.py "$(target_dir)"/debug/{kedge,kedgectl} "$(command -v kube-apiserver)" usage
}

# Without these variables, each script would build the whole workspace with the dist profile.
with_test_programs() { # COMMAND…
  local programs
  cargo build --release --locked --quiet -p kedge-benchmarks --features programs --bin prove --bin mkimage --bin floor
  programs=$(target_dir)/release
  PROVE=$programs/prove MKIMAGE=$programs/mkimage FLOOR=$programs/floor "$@"
}

# Runs a command with the binaries from the packages.
dist() { KEDGE=$dir/bin/kedge KEDGECTL=$dir/bin/kedgectl BENCHMARK_PROFILE=dist with_test_programs "$@"; }

# Optimized, so that the cases fit into a night. The consensus engine validates its own state with debug assertions.
# The tests have their own target directory, because they would replace the binaries in target/release.
# With few cases, that build takes longer than the tests. The debug build of check.sh has the same assertions.
use_assertions() {
  profile=dev
  [ "$optimize" = yes ] || return 0

  profile=release
  CARGO_TARGET_DIR=$(target_dir)/assertions
  export CARGO_TARGET_DIR CARGO_PROFILE_RELEASE_OVERFLOW_CHECKS=true CARGO_PROFILE_RELEASE_DEBUG_ASSERTIONS=true
}

release_test() { # [VARIABLE=VALUE]… CARGO_ARGUMENT…
  while [[ $1 == [A-Z]*=* ]]; do export "${1?}" && shift; done
  use_assertions
  cargo test --profile "$profile" --locked --quiet "$@" | tee "$scratch/tests"
  grep -q '^test result: ok\. [1-9]' "$scratch/tests" || die "no test matches: cargo test $*"
}

model() { # NODES SEEDS STEPS
  release_test KEDGE_MODEL_NODES="$1" KEDGE_MODEL_SEEDS="$2" KEDGE_MODEL_STEPS="$3" \
    --workspace --test it model::every_answer
}

# All nodes share two threads. Without optimization, several clusters at once miss their heartbeats.
model_cluster() { # SEEDS
  [ "$optimize" = yes ] || export KEDGE_MODEL_CONCURRENCY=1
  model 3 "$1" 100
}

# For the simulator alone, cargo would choose other features and compile its dependencies again.
simulate() { # SEEDS
  use_assertions
  cargo build --workspace --profile "$profile" --locked --quiet --bin kedge-sim
  "$(target_dir)/${profile/dev/debug}/kedge-sim" --seeds "$1" --steps 60 --keep-going
}

# A clone keeps untracked files out of the packages. It is cached, so a later commit rebuilds only the changed crates.
build_packages() {
  local clone=$cache/package-source flags
  read -ra flags <<<"${PACKAGE_FLAGS:-}"
  rm -rf "${dir:?}"/{packages,bin}
  echo "${flags[*]}" >"$dir/package-flags"
  git init --quiet "$clone"
  git -C "$clone" fetch --quiet --update-shallow "$PWD" HEAD
  git -C "$clone" checkout --quiet --force --detach FETCH_HEAD
  env -u CARGO_TARGET_DIR "$clone/node/package/build.py" "${flags[@]}" --out "$dir/packages"

  (cd "$dir/packages" && sha256sum --quiet --check SHA256SUMS)
  tar -xzf "$dir"/packages/kedge-*-linux-*.tar.gz -C "$dir" --strip-components=1 --wildcards '*/bin/*'
}

rebuild_packages() { PACKAGES=$dir/packages PACKAGE_FLAGS=$(<"$dir/package-flags") .ci/reproducible.sh; }

build_clients() {
  local profile=dist
  [ "$optimize" = yes ] || profile=dev

  rm -rf "$dir/clients"
  node/package/clients.py --profile "$profile" --out "$dir/clients" linux-aarch64 windows-x86_64 ${SDKROOT:+macos-aarch64}
}

test_windows_client() {
  python3 -m zipfile --extract "$dir"/clients/kedgectl-*-windows-x86_64.zip "$scratch/windows"
  KEDGECTL_EXE=$scratch/windows/kedgectl.exe .ci/windows.sh
}

test_arm64_client() {
  python3 -m zipfile --extract "$dir"/clients/kedgectl-*-linux-aarch64.zip "$scratch/arm64"
  chmod +x "$scratch/arm64/kedgectl"
  KEDGECTL_ARM64=$scratch/arm64/kedgectl dist .ci/packages/runners.sh "$dir/packages"
}

# A debug build is fast enough for the load of the upgrade test. All releases share one target directory, so the
# sources get the current time (--touch): cargo would otherwise reuse the crates of another release.
build_release() { # COMMIT BINARY
  local sources=$scratch/release-$1 target=$cache/releases/target
  if ! git cat-file -e "$1^{commit}"; then
    echo "!!! SKIPPED: the released commit $1 is missing; run: git fetch --unshallow"
    exit 75
  fi
  mkdir -p "$sources" "${2%/*}"
  git archive "$1" | tar --extract --touch -C "$sources"
  CARGO_TARGET_DIR=$target cargo build --locked --quiet --manifest-path "$sources/Cargo.toml" -p kedge --bin kedge
  cp "$target/debug/kedge" "$2.part"
  mv "$2.part" "$2"
}

upgrade_from_releases() {
  local commits commit binaries=()
  mapfile -t commits < <(grep -vE '^(#|$)' .ci/released.txt)
  for commit in "${commits[@]}"; do
    binaries+=("$cache/releases/$commit/kedge")
    [ -x "${binaries[-1]}" ] || build_release "$commit" "${binaries[-1]}"
  done
  benchmarks/upgrade.sh "${binaries[@]}"
}

upgrade_chart() {
  local commit binary
  commit=$(grep -vE '^(#|$)' .ci/released.txt | tail -n 1)
  binary=$cache/releases/$commit/kedge

  [ -x "$binary" ] || build_release "$commit" "$binary"
  RELEASED_COMMIT=$commit RELEASED_KEDGE=$binary .ci/packages/cluster/upgrade.py "$dir/packages"
}

list_part() { echo "$1|$2|$3"; }

prepare_and_run() { # INPUTS TOOLS COMMAND…
  local input tools
  for input in $1; do
    [ -e "$dir/done/$input" ] && continue
    echo "!!! SKIPPED: the output of the part $input is missing; run that part first, with the same --dir"
    return 75
  done

  read -ra tools <<<"git cc jq $2"
  if $install; then install_tools "${tools[@]}"; else use_tools "${tools[@]}"; fi
  report_missing_tools "${tools[@]}" || return 75
  "${@:3}"
}

run_part() { # NAME INPUTS TOOLS COMMAND…
  local name=$1 started=$SECONDS status result=passed
  [ ${#selected[@]} -eq 0 ] || [[ " ${selected[*]} " == *" $name "* ]] || return 0
  printf '\n=== %s: %s\n' "$name" "${*:4}"
  rm -f "$dir/done/$name"

  # In a subshell that is not part of a condition, a failing command ends the part and not the run.
  set +e
  (
    set -e
    prepare_and_run "${@:2}"
  ) 2>&1 | tee "$scratch/log"
  status=${PIPESTATUS[0]}
  set -e

  if [ "$status" -ne 0 ] && [ "$status" -ne 75 ]; then
    result="failed with status $status" failed+=("$name")
  elif [ -n "$(skip_reasons "$scratch/log")" ]; then
    result='not run' not_run+=("$name")
  elif [ "$status" -eq 75 ]; then
    echo "!!! SKIPPED: the script cannot download its packages; check the output above and pip's index settings"
    result='not run' not_run+=("$name")
  else
    touch "$dir/done/$name"
  fi
  echo "--- $name: $result after $((SECONDS - started)) s"
}

parts=$(for_each_part list_part)
if $list; then echo "$parts" && exit; fi
for name in "${selected[@]}"; do
  cut -d '|' -f 1 <<<"$parts" | grep -xF -- "$name" >/dev/null || usage_error "unknown part '$name'; see --list"
done

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
dir=${dir:-$scratch/output}
mkdir -p "$dir/done"
failed=() not_run=()
for_each_part run_part

[ ${#not_run[@]} -eq 0 ] || echo "NOT RUN: ${not_run[*]}"
[ ${#failed[@]} -eq 0 ] || { echo "FAILED: ${failed[*]}" && exit 1; }
[ ${#not_run[@]} -eq 0 ] || exit 75
echo "passed: ${selected[*]:-all parts}"
