#!/usr/bin/env bash
# Publishes what release.sh or nightly.sh has built: both images and the chart to a registry, and all files to a
# directory, with one signed list of checksums. A rerun publishes the same images again, and needs a new directory.
#
# usage: publish.sh BUILD_DIR REPOSITORY DIR   REPOSITORY is a prefix, such as registry.example.com/security
#        publish.sh --check TAG                only checks that the key and the tag fit this commit
# env:   RELEASE_KEY                           the Ed25519 private key, as text in PEM format
#        RELEASE_PUBLIC_KEY                    the file with its public key (default: cli/pipelines/release.pub)
#        REGISTRY_USERNAME, REGISTRY_PASSWORD  the login for the registry, if it needs one
# needs: skopeo, helm, openssl, python3
# makes: REPOSITORY/kedge:VERSION, REPOSITORY/kedgectl:VERSION, REPOSITORY/charts/kedge:VERSION, and DIR/
set -euo pipefail
root=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
# shellcheck source=../benchmarks/lib.sh
source "$root/benchmarks/lib.sh"
# shellcheck source=tools.sh
source "$root/.ci/tools.sh"
use_tools helm

version=$(sed -n 's/^version: //p' "$root/node/package/chart/Chart.yaml")
public_key=${RELEASE_PUBLIC_KEY:-$root/cli/pipelines/release.pub}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

check_key() {
  need openssl
  [ -n "${RELEASE_KEY:-}" ] || die "RELEASE_KEY is not set; create a key as RELEASING.md describes"
  [ -s "$public_key" ] || die "$public_key is missing; commit the public key as RELEASING.md describes"

  (umask 077 && printenv RELEASE_KEY >"$work/key.pem")
  openssl pkey -in "$work/key.pem" -noout -text | grep '^ED25519' >/dev/null ||
    die "RELEASE_KEY is not an Ed25519 private key in PEM format"
  [ "$(openssl pkey -in "$work/key.pem" -pubout)" = "$(openssl pkey -pubin -in "$public_key")" ] ||
    die "RELEASE_KEY does not belong to $public_key, so users could not verify the release; correct one of them"
}

# The action downloads this instead of the archive, which also has the server.
write_linux_client() {
  local archive machine
  archive=$(echo "$files"/kedge-"$version"-linux-*.tar.gz)
  machine=${archive##*-} machine=${machine%.tar.gz}

  mkdir "$work/client"
  tar -xzf "$archive" -C "$work/client" --strip-components=2 --wildcards '*/bin/kedgectl' '*/doc/*LICENSE*'
  (cd "$work/client" && python3 -m zipfile --create "$files/kedgectl-$version-linux-$machine.zip" ./*)
}

log_in() {
  export REGISTRY_AUTH_FILE=$work/auth.json HELM_REGISTRY_CONFIG=$work/auth.json DOCKER_CONFIG=$work/docker
  [ -n "${REGISTRY_USERNAME:-}" ] || return 0

  printenv REGISTRY_PASSWORD | skopeo login --tls-verify="$verify" --username "$REGISTRY_USERNAME" --password-stdin "$host"
  export KEDGE_REGISTRY_AUTH_USERNAME=$REGISTRY_USERNAME KEDGE_REGISTRY_AUTH_PASSWORD=$REGISTRY_PASSWORD
}

push_image() { # NAME
  local image=$repository/$1
  skopeo copy --quiet --insecure-policy --preserve-digests --dest-tls-verify="$verify" --digestfile "$work/digest" \
    "oci-archive:$(echo "$files/$1-$version"-image-*.tar)" "docker://$image:$version"

  image+=@$(<"$work/digest")
  "$work/client/kedgectl" attest --key "$work/key.pem" --type cyclonedx --predicate "$files/$1-$version-image.cdx.json" "$image"
  echo "$image" >>"$files/IMAGES"
}

# The published chart names the published image.
push_chart() {
  local flags=()
  $verify || flags=(--plain-http)

  tar -xzf "$files/kedge-$version-chart.tgz" -C "$work"
  sed -i "s|^image: localhost/kedge$|image: $repository/kedge|" "$work/kedge/values.yaml"
  helm package "$work/kedge" --destination "$work" >/dev/null
  helm push "${flags[@]}" "$work/kedge-$version.tgz" "oci://$repository/charts" 2>&1 | tee "$work/pushed"
  echo "$repository/charts/kedge@$(sed -n 's/^Digest: //p' "$work/pushed")" >>"$files/IMAGES"
}

if [ $# -eq 2 ] && [ "$1" = --check ]; then
  [ "$2" = "v$version" ] || die "the tag is $2, but this commit has version $version; push the tag v$version"
  check_key
  exit
fi
[ $# -eq 3 ] || die "usage: publish.sh BUILD_DIR REPOSITORY DIR | publish.sh --check TAG"
build=$1 repository=${2,,} out=$3
host=${repository%%/*}
files=$work/files

need skopeo helm python3
[[ $repository =~ ^[a-z0-9.:-]+(/[a-z0-9._-]+)+$ ]] || die "the repository '$2' must have the form HOST/PATH"
[ ! -e "$out" ] || die "$out exists; name a new directory"
[ -e "$build/packages/kedge-$version-chart.tgz" ] || die "$build has no packages of version $version; build them with release.sh"
(cd "$build/packages" && sha256sum --quiet --check SHA256SUMS)
check_key

# Only a registry on this machine may use plain HTTP.
verify=true
if [[ $host =~ ^(127\.0\.0\.1|localhost)(:|$) ]]; then verify=false; fi

cp -r "$build/packages" "$files"
rm -f "$files"/SHA256SUMS{,.sig}
if [ -d "$build/clients" ]; then cp "$build/clients/kedgectl-$version"-*.zip "$files"; fi
write_linux_client

log_in
push_image kedge
push_image kedgectl
push_chart

(cd "$files" && sha256sum -- * >"$work/sums")
mv "$work/sums" "$files/SHA256SUMS"
openssl pkeyutl -sign -inkey "$work/key.pem" -rawin -in "$files/SHA256SUMS" -out "$files/SHA256SUMS.sig"
mv "$files" "$out"
echo "published $version to $repository and $out"
