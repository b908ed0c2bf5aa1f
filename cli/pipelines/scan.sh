#!/usr/bin/env bash
# The work of action.yml: fetches kedgectl unless it is installed, and scans.
#
# usage: scan.sh   settings are the action's inputs, as INPUT_* variables; GITHUB_OUTPUT gets the outputs,
#                  and GITHUB_STEP_SUMMARY the fix plan
set -euo pipefail

fail() {
  echo "::error::$*"
  exit 64
}
is_on() { # VARIABLE [DEFAULT]
  local value=${!1:-${2:-false}}
  case ${value,,} in
    true) return 0 ;;
    false) return 1 ;;
    *) fail "$1 is '$value'; give true or false" ;;
  esac
}
folder=${RUNNER_TEMP:-$(mktemp -d)}/kedge
mkdir -p "$folder"

target=
for kind in image path sbom; do
  name=INPUT_${kind^^}
  [ -n "${!name:-}" ] || continue
  [ -z "$target" ] || fail "give one of image, path and sbom"
  target=${!name}
  [ "$kind" != sbom ] || target=sbom:$target
  [ "$kind" != path ] || [ -e "$target" ] || fail "path: $target does not exist"
done
if [ -z "$target" ]; then
  # As scan-action does. But the cause may be a step's output that is empty.
  echo "::warning::image, path and sbom are all empty, so the working directory is scanned"
  target=dir:.
fi

# Installs the release of the action's own version. The key is from the action's commit, and not from the download.
install_own_release() {
  local version address client
  version=$(sed -n 's/^version: //p' "$here/../../node/package/chart/Chart.yaml")
  address=${GITHUB_SERVER_URL:?}/$ACTION_REPOSITORY/releases/download/v$version
  client=kedgectl-$version-linux-$(uname -m).zip
  [ "$(uname -s)" = Linux ] || fail "the action installs kedgectl only on Linux; install it in an earlier step"

  for file in SHA256SUMS SHA256SUMS.sig "$client"; do
    curl --fail --silent --show-error --location --retry 3 "$address/$file" --output "$folder/$file" ||
      fail "cannot download $address/$file; use the tag of a public release, or set url or archive"
  done

  openssl pkeyutl -verify -pubin -inkey "$here/release.pub" -rawin -in "$folder/SHA256SUMS" -sigfile "$folder/SHA256SUMS.sig" >/dev/null ||
    fail "$address/SHA256SUMS is not signed with the key in release.pub; report this to $ACTION_REPOSITORY"
  (cd "$folder" && grep -Fx -- "$(sha256sum "$client")" SHA256SUMS >/dev/null) ||
    fail "$address/$client does not match its signed checksum; report this to $ACTION_REPOSITORY"

  unzip -qo "$folder/$client" kedgectl -d "$folder"
  chmod +x "$folder/kedgectl"
  PATH=$folder:$PATH
}

here=$(dirname -- "${BASH_SOURCE[0]}")
if ! command -v kedgectl >/dev/null && [[ -z ${INPUT_URL:-}${INPUT_ARCHIVE:-} && -n ${ACTION_REPOSITORY:-} && -e $here/release.pub ]]; then
  install_own_release
elif ! command -v kedgectl >/dev/null && [ -n "${INPUT_URL:-}" ] && [ -z "${INPUT_ARCHIVE:-}" ]; then
  case $(uname -m) in aarch64 | arm64) architecture=arm64 ;; *) architecture=amd64 ;; esac
  curl --fail --silent --show-error --output "$folder/kedge.tar.gz" \
    "${INPUT_URL%/}/v2/system/anchorectl?operating_system=linux&architecture=$architecture"
  tar -xzf "$folder/kedge.tar.gz" -C "$folder"
  if [ -n "${INPUT_SHA256:-}" ]; then echo "$INPUT_SHA256  $folder/kedgectl" | sha256sum -c; fi
  PATH=$folder:$PATH
elif ! command -v kedgectl >/dev/null; then
  [ -n "${INPUT_ARCHIVE:-}" ] || fail "kedgectl is not installed; set url to the URL of your node, or archive to that of a release archive"
  curl --fail --silent --show-error --location "$INPUT_ARCHIVE" --output "$folder/kedge.tar.gz"
  if [ -n "${INPUT_SHA256:-}" ]; then echo "$INPUT_SHA256  $folder/kedge.tar.gz" | sha256sum -c; fi
  tar -xzf "$folder/kedge.tar.gz" -C "$folder" --strip-components=2 "$(tar -tzf "$folder/kedge.tar.gz" | grep '^[^/]*/bin/kedgectl$')"
  PATH=$folder:$PATH
fi

format=${INPUT_OUTPUT_FORMAT:-sarif}
# A folder for each scan: a job may have several.
report=${INPUT_OUTPUT_FILE:-$(mktemp -d "$folder/scan.XXXXXX")/report.$format}
mkdir -p -- "$(dirname -- "$report")"
help=$(kedgectl scan --help)
log_format=table
if [[ $help == *--baseline* ]]; then log_format=grouped; fi
arguments=(--prefer-docker -o "$log_format" -o "$format=$report")
if [ -n "${INPUT_BASELINE:-}" ]; then
  # actions/checkout fetches only one commit, and an older kedgectl fetches none. If this fetch fails, the scan
  # reports the missing baseline.
  checkout=${INPUT_PATH:-.}
  [ -d "$checkout" ] || checkout=$(dirname -- "$checkout")
  if [[ $INPUT_BASELINE =~ ^[0-9a-f]{40}$ ]] && ! git -C "$checkout" cat-file -e "$INPUT_BASELINE" 2>/dev/null; then
    git -C "$checkout" fetch --quiet --no-tags --depth=1 origin "$INPUT_BASELINE" || true
  fi
  arguments+=("--baseline=$INPUT_BASELINE")
fi
case ${INPUT_FETCH_POMS:-false} in
  *://*) arguments+=("--fetch-poms=$INPUT_FETCH_POMS") ;;
  *) if is_on INPUT_FETCH_POMS; then arguments+=(--fetch-poms); fi ;;
esac
if is_on INPUT_RUN_BUILD_TOOLS; then arguments+=(--run-build-tools); fi
if is_on INPUT_FAIL_BUILD true; then arguments+=(--fail-on "${INPUT_SEVERITY_CUTOFF:-medium}"); fi
if is_on INPUT_ONLY_FIXED; then arguments+=(--only-fixed); fi
if is_on INPUT_BY_CVE; then arguments+=(--by-cve); fi
if is_on INPUT_ALLOW_INCOMPLETE; then arguments+=(--allow-incomplete); fi
if [ -n "${INPUT_CONFIG:-}" ]; then
  while read -r file; do
    if [ -n "$file" ]; then arguments+=(--ignore-file "$file"); fi
  done <<<"$INPUT_CONFIG"
else
  for file in .kedgeignore .grype.yaml .grype.yml .grype/config.yaml .grype/config.yml; do
    if [ -f "$file" ]; then arguments+=(--ignore-file "$file"); fi
  done
fi
IFS=$' ,\n' read -r -d '' -a documents <<<"${INPUT_VEX:-}" || true
for document in "${documents[@]}"; do arguments+=(--vex "$document"); done
if [ -n "${INPUT_REGISTRY_USERNAME:-}" ]; then
  export KEDGE_REGISTRY_AUTH_USERNAME=$INPUT_REGISTRY_USERNAME KEDGE_REGISTRY_AUTH_PASSWORD=${INPUT_REGISTRY_PASSWORD:-}
fi

if [ -n "${INPUT_ENABLE_FEEDS:-}" ]; then export KEDGE_ENABLE_FEEDS=${INPUT_ENABLE_FEEDS// /}; fi
if [ -n "${INPUT_FEEDS:-}" ]; then
  [[ $INPUT_FEEDS == ?*'#'?* ]] || fail "feeds must be PLACE#KEY, as the publisher prints it"
  export KEDGE_FEEDS_FROM=${INPUT_FEEDS%#*} KEDGE_FEEDS_KEYS=$folder/feeds.pub KEDGE_FEEDS_FALLBACK=${KEDGE_FEEDS_FALLBACK:-true}
  printf '%s\n' "-----BEGIN PUBLIC KEY-----" "${INPUT_FEEDS##*#}" "-----END PUBLIC KEY-----" >"$KEDGE_FEEDS_KEYS"

  # The copy may be in another registry, which must not receive the image's credentials.
  if [ -n "${INPUT_IMAGE:-}" ] && [ -z "${KEDGE_REGISTRY_AUTH_HOST:-}" ]; then
    host=docker.io
    if [[ $INPUT_IMAGE =~ ^(registry:|docker:|podman:)?(localhost|[^/:]+\.[^/:]+|[^/:]+:[0-9]+)/ ]]; then host=${BASH_REMATCH[2]}; fi
    export KEDGE_REGISTRY_AUTH_HOST=${host/#index.docker.io/docker.io}
  fi
fi

plan=
# An older kedgectl has no fix plans. With --fix-plan, a Markdown report would lose its findings.
if is_on INPUT_JOB_SUMMARY true && [[ -n ${GITHUB_STEP_SUMMARY:-} && $help == *--fix-plan* && $format != markdown ]]; then
  plan=$(mktemp "$folder/plan.XXXXXX")
  arguments+=(--fix-plan -o "markdown=$plan")
fi

# A scan fetches its own data, unless the database is from `db update` or kedgectl is older than 0.11.
case "$help $(kedgectl db status --progress plain 2>&1 || true)" in
  *--fetch-nvd*database_missing* | *"created by a scan"*)
    # The lowest minimum severity hides no finding, but makes the scan fetch the data that a gate would need.
    # An older kedgectl gets severities only from all of NVD.
    if ! is_on INPUT_FAIL_BUILD true; then
      if [[ $help == *--no-cve-lookup* ]]; then arguments+=(--severity unknown); else arguments+=(--fetch-nvd); fi
    fi
    ;;
  *) kedgectl db update || echo "::warning::db update failed; the scan reports the data that it lacks" ;;
esac
status=0
kedgectl scan "${arguments[@]}" -- "$target" || status=$?
if [ -s "$plan" ]; then cat "$plan" >>"$GITHUB_STEP_SUMMARY"; fi
if [ -e "$report" ]; then
  {
    echo "report=$report"
    case $format in sarif | json | cyclonedx-json | cyclonedx-xml) echo "$format=$report" ;; esac
  } >>"${GITHUB_OUTPUT:-/dev/null}"
fi
exit "$status"
