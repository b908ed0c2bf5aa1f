#!/usr/bin/env bash
# Checks that the database has advisories for every distribution release that endoflife.date lists as supported.
#
# usage: supported-releases.sh KEDGECTL
# needs: a complete database; curl, jq; internet access or KEDGE_FEEDS_MIRROR
set -euo pipefail
kedgectl=$1

# The product on endoflife.date, the package URL type, and the ID in os-release.
distributions=(
  'almalinux rpm almalinux' 'alpine-linux apk alpine' 'amazon-linux rpm amzn' 'centos-stream rpm centos'
  'debian deb debian' 'fedora rpm fedora' 'opensuse rpm opensuse-leap' 'oracle-linux rpm ol' 'rhel rpm rhel'
  'rocky-linux rpm rocky' 'sles rpm sles' 'suse-linux-micro rpm sle-micro' 'ubuntu deb ubuntu'
)

base=${KEDGE_FEEDS_MIRROR:-https:/}
[[ $base != /* ]] || base=file://$base
products=$(curl --fail --silent --show-error --location "$base/endoflife.date/api/v1/products/full")

missing=()
for distribution in "${distributions[@]}"; do
  read -r product type id <<<"$distribution"
  releases=$(jq --raw-output --arg product "$product" \
    '.result[] | select(.name == $product) | .releases[] | select(.isEol | not) | .name' <<<"$products")
  [ -n "$releases" ] || missing+=("$product, which has no supported release")

  for release in $releases; do
    jq --null-input --arg purl "pkg:$type/$id/bash@1-1?distro=$id-$release" \
      '{bomFormat: "CycloneDX", specVersion: "1.6", components: [{type: "library", name: "bash", purl: $purl}]}' |
      "$kedgectl" scan - --offline -o json 2>/dev/null |
      jq --exit-status 'any(.coverage[]; .fetched != null and (.scope | contains(":")))' >/dev/null ||
      missing+=("$product $release")
  done
done

if [ ${#missing[@]} -gt 0 ]; then
  printf 'no advisories for %s\n' "${missing[@]}" >&2
  exit 1
fi
