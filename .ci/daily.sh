#!/usr/bin/env bash
# Detects changes of the real upstreams: downloads all feeds, runs their probes, and scans a few public images.
# Every step runs, whatever the others did.
#
# usage: daily.sh
# env:   KEDGECTL   the program (default: a release build of this checkout)
#        IMAGES     old images that must have findings, separated by spaces
# needs: internet access or KEDGE_FEEDS_MIRROR; curl, openssl, jq
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=../benchmarks/lib.sh
source benchmarks/lib.sh
need curl openssl jq

if [ -z "${KEDGECTL:-}" ]; then
  cargo build --release --locked --quiet -p kedgectl
  KEDGECTL=$(target_dir)/release/kedgectl
fi
read -ra images <<<"${IMAGES:-alpine:3.20.0 debian:12.0 ubuntu:jammy-20230126 python:3.12.0-slim redhat/ubi9-minimal:9.2}"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export KEDGE_DB_DIR=$work/db KEDGE_PROGRESS=plain
failed=()

echo "=== feeds"
"$KEDGECTL" db update || failed+=('feed download')
openssl genpkey -algorithm ed25519 -out "$work/key.pem"
"$KEDGECTL" db publish "$work/copy" --key "$work/key.pem" --check || failed+=('feed probes')
.ci/supported-releases.sh "$KEDGECTL" || failed+=('supported releases')

# No gate is set, so a scan fails only for an error. A scan without findings has misread the image or a feed.
for image in "${images[@]}"; do
  echo "=== $image"
  "$KEDGECTL" scan "registry:$image" -o "json=$work/report.json" &&
    jq --exit-status '.findings | length | select(. > 0)' "$work/report.json" || failed+=("$image")
done

[ ${#failed[@]} -eq 0 ] || die "failed: $(printf '%s; ' "${failed[@]}")"
