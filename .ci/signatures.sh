#!/usr/bin/env bash
# Compares `kedgectl verify` with cosign, and checks that cosign accepts the output of `kedgectl attest`.
# Uses two loopback registries: docker-registry, which needs the fallback tag, and go-containerregistry's,
# which has the referrers API. Prints one table row per case.
#
# usage: signatures.sh [GROUP…]   the groups in signatures/compare.py (default: all)
# env:   KEDGECTL                 the binary to use; without it, one is built
# needs: curl, docker-registry, go, openssl, python3, and either cosign 3.0.4 and oras 1.2, or micromamba
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=../benchmarks/lib.sh
source benchmarks/lib.sh
need curl docker-registry go openssl python3
KEDGECTL=$(realpath "${KEDGECTL:-$(release_binary kedgectl)}")
make_work_folder
if ! command -v cosign >/dev/null || ! command -v oras >/dev/null; then
  need micromamba
  micromamba create --quiet --yes --prefix "$work/tools" --channel conda-forge cosign=3.0.4 oras=1.2.3
  PATH=$work/tools/bin:$PATH
fi

mkdir "$work/go"
cp .ci/signatures/registry.go "$work/go"
(
  cd "$work/go"
  go mod init registry
  go get github.com/google/go-containerregistry/pkg/registry@v0.22.1
  go build
  go build -o sigstore "$repo/.ci/signatures/sigstore.go"
) >"$work/go.log" 2>&1

serve() { # ADDRESS COMMAND…
  "${@:2}" </dev/null >>"$work/registries.out" 2>&1 &
  running+=($!)
  curl --silent --retry 30 --retry-delay 1 --retry-connrefused "http://$1/v2/" >/dev/null ||
    die "$2 did not start"
}
with_api=127.0.0.1:$(free_port)
serve "$with_api" "$work/go/registry" "$with_api"
without_api=127.0.0.1:$(free_port)
cat >"$work/registry.yml" <<YAML
version: 0.1
storage: {filesystem: {rootdirectory: $work/registry}, delete: {enabled: true}}
http: {addr: "$without_api"}
YAML
serve "$without_api" docker-registry serve "$work/registry.yml"
instances=()
for name in trusted untrusted; do
  address=127.0.0.1:$(free_port)
  mkdir "$work/$name"
  serve "$address" "$work/go/sigstore" "$address" "$work/$name"
  instances+=("${name^^}_URL=http://$address")
done

# TUF_MIRROR keeps cosign away from the public instance, even if a case omits --trusted-root.
env --ignore-environment --chdir "$work" HOME="$work" PATH="$PATH" KEDGECTL="$KEDGECTL" \
  KEDGE_FEEDS_MIRROR="$PWD/.ci/e2e/feeds" COSIGN_PASSWORD=test-password \
  "${instances[@]}" TUF_MIRROR="http://$address" \
  python3 -B "$PWD/.ci/signatures/compare.py" "$with_api" "$without_api" "$@"
