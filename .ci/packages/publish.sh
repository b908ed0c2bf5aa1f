#!/usr/bin/env bash
# Publishes a build to a loopback registry and a directory, and then uses only what was published, outside the
# checkout: a node analyzes an image, the action installs its client, and the daily check runs.
#
# usage: publish.sh BUILD_DIR   with packages/, and optionally clients/
# needs: docker-registry, htpasswd, skopeo, helm, cosign, openssl, curl, jq, python3, unzip
set -euo pipefail
build=$(realpath "${1:?usage: publish.sh BUILD_DIR}")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=../../benchmarks/lib.sh
source benchmarks/lib.sh
need docker-registry htpasswd skopeo helm cosign openssl curl jq python3 unzip

make_work_folder
root=$PWD
version=$(sed -n 's/^version: //p' node/package/chart/Chart.yaml)
export XDG_CACHE_HOME=$work/cache XDG_CONFIG_HOME=$work/config KEDGE_PROGRESS=plain KEDGE_FEEDS_MIRROR=$root/.ci/e2e/feeds

fails_with() { # TEXT COMMAND…
  if "${@:2}" >"$work/failure.log" 2>&1; then die "this should have failed: ${*:2}"; fi
  grep -qF -- "$1" "$work/failure.log" || die "the failure does not say '$1': ${*:2}"
}

# The checkout of the action, as a runner has it.
action=$work/action/cli/pipelines
mkdir -p "$action" "$work/action/node/package/chart"
cp cli/pipelines/scan.sh "$action"
cp node/package/chart/Chart.yaml "$work/action/node/package/chart"

RELEASE_KEY=$(openssl genpkey -algorithm ed25519)
export RELEASE_KEY RELEASE_PUBLIC_KEY=$action/release.pub
printenv RELEASE_KEY | openssl pkey -pubout -out "$RELEASE_PUBLIC_KEY"

.ci/publish.sh --check "v$version"
fails_with "push the tag v$version" .ci/publish.sh --check v0.0.1
fails_with "does not belong to" env RELEASE_KEY="$(openssl genpkey -algorithm ed25519)" .ci/publish.sh --check "v$version"

port=$(free_port)
export REGISTRY_USERNAME=ci REGISTRY_PASSWORD=registry-$RANDOM$RANDOM
KEDGE_REGISTRY_USER=ci KEDGE_REGISTRY_PASSWORD=$REGISTRY_PASSWORD benchmarks/images/registry.sh start "$port" "$work/registry"
running+=("$(cat "$work/registry/pid")")

repository=127.0.0.1:$port/owner/project
files=$work/server/Owner/Project/releases/download/v$version
mkdir -p "${files%/*}"
.ci/publish.sh "$build" "127.0.0.1:$port/Owner/Project" "$files"

cd "$files"
openssl pkeyutl -verify -pubin -inkey "$RELEASE_PUBLIC_KEY" -rawin -in SHA256SUMS -sigfile SHA256SUMS.sig >/dev/null
sha256sum --quiet --check SHA256SUMS
[ "$(wc -l <SHA256SUMS)" -eq $(($(find . -type f | wc -l) - 2)) ] || die "a published file has no checksum"

cd "$work"
tar -xzf "$files"/kedge-*-linux-*.tar.gz --strip-components=1 --wildcards '*/bin/*'
export KEDGE_REGISTRY_AUTH_USERNAME=ci KEDGE_REGISTRY_AUTH_PASSWORD=$REGISTRY_PASSWORD
for name in kedge kedgectl; do
  bin/kedgectl verify --key "$RELEASE_PUBLIC_KEY" --type cyclonedx "$repository/$name:$version" >/dev/null
done
cosign verify-attestation --key "$RELEASE_PUBLIC_KEY" --type cyclonedx --insecure-ignore-tlog --allow-http-registry \
  --registry-username ci --registry-password "$REGISTRY_PASSWORD" "$(head -n 1 "$files/IMAGES")" >/dev/null 2>cosign.log
helm template kedge "oci://$repository/charts/kedge" --version "$version" --plain-http --username ci --password "$REGISTRY_PASSWORD" \
  >manifests.yaml 2>helm.log
grep -q "image: \"\?$repository/kedge:$version" manifests.yaml || die "the published chart does not name the published image"
echo "ok: the files, both images and the chart are published, and their signatures are valid"

bin/kedgectl sbom generate "rootfs:$root/.ci/e2e/root" -o kedge-json=sbom.json 2>/dev/null
run_action() {
  env PATH=/usr/bin:/bin RUNNER_TEMP="$(mktemp -d -p "$work")" GITHUB_SERVER_URL="file://$work/server" \
    ACTION_REPOSITORY=Owner/Project INPUT_SBOM=sbom.json INPUT_SEVERITY_CUTOFF=critical "$action/scan.sh"
}
fails_with "gate failed" run_action

client=kedgectl-$version-linux-$(uname -m).zip
echo changed >>"$files/$client"
fails_with "does not match" run_action
(cd "$files" && sha256sum "$client" >SHA256SUMS)
fails_with "is not signed" run_action
echo "ok: the action installs its release, and rejects a changed one"

password=$(head -c 18 /dev/urandom | base64)
KEDGE_ADMIN_PASSWORD=$password start_node bin/kedge data node.log --peer-listen 127.0.0.1:0
running+=("$node_pid")
export KEDGE_URL=$node_url KEDGE_USERNAME=admin KEDGE_PASSWORD=$password
bin/kedgectl system wait --feeds >/dev/null
printenv REGISTRY_PASSWORD | bin/kedgectl registry add "127.0.0.1:$port" --username ci --password-stdin
bin/kedgectl image add "$repository/kedge:$version" --wait >/dev/null
bin/kedgectl image check "$repository/kedge:$version" -o json >check.json
bin/kedgectl sbom add sbom.json --name shop --version 1 >/dev/null
bin/kedgectl finding list -o json | grep CVE-2026-990001 >/dev/null || die "the node does not list the SBOM's finding"
echo "ok: a node from the release analyzes the published image, and lists findings"

# The small feeds of the tests lack the records that the probes ask for.
fails_with "feed probes" env KEDGECTL="$work/bin/kedgectl" IMAGES="$repository/kedge:$version" "$root/.ci/daily.sh"
grep -q "^=== $repository/kedge:$version" "$work/failure.log" || die "the daily check stopped before its scans"
echo "ok: the daily check reports feeds that fail their probes"
