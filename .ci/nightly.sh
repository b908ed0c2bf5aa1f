#!/usr/bin/env bash
# What takes too long for every change: many more generated cases, many kills, the benchmarks, and
# dependencies against today's advisories. Every part runs, whatever the others did.
#
# usage: nightly.sh [CORPUS_DIR]   where the demonstration images are or will be built; a temporary
#                                  folder by default, and then they are built anew (root, network)
# env:   CASES=20000               generated cases for each property
#        ROUNDS=200                kills in the middle of an analysis
#        FUZZ_S=60                 seconds for each fuzz target
#        SEEDS=1000..3000          seeds of the cluster's simulation (docs/decisions/007)
#        CUTS=100                  power cuts of one node, and as many of all
#        MINUTES=30                of linearizability under faults
#        IMAGES=3000               images of the scale benchmark, which needs PostgreSQL
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

corpus=${1:-}
if [ -z "$corpus" ]; then
  corpus=$(mktemp -d)
  trap 'rm -rf "$corpus"' EXIT
fi

failed=()
part() { # NAME COMMAND…
  local name=$1 started=$SECONDS status=0
  shift
  printf '\n=== %s: %s\n' "$name" "$*"
  "$@" || status=$?
  [ "$status" -eq 0 ] || failed+=("$name")
  echo "--- $name: status $status after $((SECONDS - started)) s"
}

# Optimised, so that the cases fit into a night; overflow checks stay on.
part properties env PROPTEST_CASES="${CASES:-20000}" CARGO_PROFILE_RELEASE_OVERFLOW_CHECKS=true \
  CARGO_PROFILE_RELEASE_DEBUG_ASSERTIONS=true cargo test --workspace --release --locked --quiet
model() { # NODES SEEDS STEPS
  KEDGE_MODEL_NODES=$1 KEDGE_MODEL_SEEDS=$2 KEDGE_MODEL_STEPS=$3 \
    cargo test --workspace --release --locked --quiet --test it model::every_answer
}
part model model 1 0..1000 20
part model-cluster model 3 1000..1030 100
part fuzz fuzz/run.sh "${FUZZ_S:-60}"
part failpoints cargo test --workspace --release --locked --quiet \
  --features kedge-storage/failpoints,kedge-cluster/failpoints --test failpoints
# Debug assertions on: the consensus engine validates its own state with them.
part simulation env CARGO_PROFILE_RELEASE_DEBUG_ASSERTIONS=true cargo run --release --locked --quiet \
  -p kedge-sim -- --seeds "${SEEDS:-1000..3000}" --steps 60 --keep-going
part feeds env KEDGE_TEST_KILLS=200 cargo test --release --locked --quiet -p kedge-fetch --test it kill::
part docs .ci/check.sh docs
part dependencies .ci/check.sh --strict deny
part package-checks .ci/check.sh packages
part backups .ci/backups.sh
part amazon .ci/amazon.sh
part notifications bash -c 'cargo build --workspace --bins --locked --quiet && .ci/notifications.sh --oauth'
part migration bash -c 'cargo build --workspace --bins --locked --quiet && .ci/anchorectl/migration.sh'
part large-migration .ci/migration.sh 1000
part windows .ci/windows.sh
part ecs .ci/ecs.sh
part registries .ci/registries.sh
part signatures .ci/signatures.sh
part recipes .ci/recipes/run.sh
part active-directory .ci/sign-on/active-directory.sh
part keycloak .ci/sign-on/keycloak.sh
part cloud-sign-on .ci/sign-on/cloud.sh
release=$(mktemp -d)
part reproducible .ci/reproducible.sh "$release"
part clients node/package/clients.py --out "$release/clients" windows-x86_64 ${SDKROOT:+macos-aarch64}
part packages .ci/packages/roots.sh "$release/packages-one"
part manifests .ci/packages/manifests.sh "$release/packages-one"
part cluster .ci/packages/cluster/guides.py "$release/packages-one"
part containers .ci/packages/containers.sh "$release/packages-one"
rm -rf "$release"
part images benchmarks/images/build.sh "$corpus"
part kill benchmarks/kill.sh "$corpus/oci/app" "${ROUNDS:-200}"
part sbom benchmarks/sbom.sh "$corpus" 10
scale() {
  local kedge
  # shellcheck source=../benchmarks/lib.sh
  kedge=$(source benchmarks/lib.sh && release_binary kedge) &&
    benchmarks/estate_day.py "$(dirname "$kedge")" --images "${IMAGES:-3000}" --memory-cap-mib 2048
}
part scale scale
# Real clusters.
part powerloss benchmarks/powerloss.sh "${CUTS:-100}"
part linearizability benchmarks/linearizability.sh "${MINUTES:-30}"
part failover benchmarks/failover.sh 50
part rolling benchmarks/rolling.sh
part analyses benchmarks/analyses.sh "$corpus" 50
part snapshot benchmarks/snapshot.sh 1024
part idle benchmarks/idle.sh
part peers benchmarks/peers.sh

if [ ${#failed[@]} -gt 0 ]; then
  echo "FAILED: ${failed[*]}"
  exit 1
fi
echo "all parts passed"
