#!/usr/bin/env bash
# SBOM documents, judged by readers that know nothing of kedge: the schemas of CycloneDX, the SPDX
# tools, the SPDX 3 model and the NTIA checker. kedgectl makes documents of two small trees in every
# format, and of each again from a document of another format. And the other way round: an image has the
# same findings when it is scanned through its documents, those of kedgectl and of Syft, and of Trivy where
# that program is on PATH. What `scan` writes as SARIF and CycloneDX is read by the schemas and sarif-tools.
#
# env:   KEDGECTL   the binary; by default that of target/debug, built when it is missing
#        VENV       a virtual environment with documents/requirements.txt; by default made anew
#        SYFT, TRIVY   other versions of these programs
# needs: python3 with venv, and PyPI the first time; rpmbuild and go for one image each, which is skipped
#        without. Exit status 75: a reader cannot be had.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=../benchmarks/lib.sh
source benchmarks/lib.sh
need cargo python3 jq

KEDGECTL=${KEDGECTL:-$(target_dir)/debug/kedgectl}
[ -x "$KEDGECTL" ] || cargo build --bin kedgectl --locked --quiet

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export XDG_CONFIG_HOME=$work/config XDG_CACHE_HOME=$work/cache KEDGE_PROGRESS=none NO_COLOR=1

if [ -z "${VENV:-}" ]; then
  VENV=$work/venv
  if ! python3 -m venv "$VENV" >"$work/log" 2>&1 ||
    ! timeout 300 "$VENV/bin/pip" install --quiet --disable-pip-version-check \
      --requirement .ci/documents/requirements.txt >"$work/log" 2>&1; then
    tail -n 3 "$work/log" >&2
    echo "the independent readers cannot be installed from PyPI" >&2
    exit 75
  fi
fi

# A Debian with a Python module that a package owns, and npm modules with awkward texts.
tree=$work/tree
mkdir -p "$tree"/{etc,var/lib/dpkg/info,app/node_modules/{@s/a,b}} \
  "$tree/usr/lib/python3/dist-packages/six-1.16.0.dist-info"
cat >"$tree/etc/os-release" <<'END'
ID=debian
VERSION_ID="12"
VERSION_CODENAME=bookworm
PRETTY_NAME="Debian GNU/Linux 12 (bookworm)"
END
cat >"$tree/var/lib/dpkg/status" <<'END'
Package: libc6
Status: install ok installed
Architecture: amd64
Source: glibc
Version: 2.36-9+deb12u8
Installed-Size: 12000
Maintainer: GNU Libc Maintainers <debian-glibc@lists.debian.org>
Description: x

Package: bash
Status: install ok installed
Architecture: amd64
Version: 5.2.15-2+b2
Installed-Size: 7164
Maintainer: Matthias Klose <doko@debian.org>
Depends: libc6 (>= 2.36)
Description: x

Package: python3-six
Status: install ok installed
Architecture: all
Source: six
Version: 1.16.0-4
Maintainer: Debian Python Team <team+python@tracker.debian.org>
Depends: bash
Description: x

END
printf '/.\n/usr/lib/python3/dist-packages/six-1.16.0.dist-info/METADATA\n' \
  >"$tree/var/lib/dpkg/info/python3-six.list"
# The second tree has a supplier for everything.
cp -r "$tree" "$work/conformant"
rm -r "$work/conformant/app" "$work/conformant/usr"
cat >"$tree/usr/lib/python3/dist-packages/six-1.16.0.dist-info/METADATA" <<'END'
Metadata-Version: 2.1
Name: six
Version: 1.16.0
License: MIT
Author: Benjamin Peterson

END
cat >"$tree/app/node_modules/@s/a/package.json" <<'END'
{"name": "@s/a", "version": "1.0.0", "license": "(MIT or Apache-2.0)", "homepage": "https://example.org/a#readme"}
END
cat >"$tree/app/node_modules/b/package.json" <<'END'
{"name": "b", "version": "2.0.0-rc.1+build", "license": "see <LICENSE> & \"NOTICE\"", "author": "B (x) <b@example.org>"}
END

documents=$work/documents
mkdir "$documents"
# make NAME SOURCE: every format of one source.
make() {
  local name=$1 source=$2 format version
  shift 2
  local outputs=(-o "kedge-json=$documents/$name.native.json" -o "syft-json=$documents/$name.syft.json"
    -o "spdx-json=$documents/$name.spdx.json" -o "spdx-tag-value=$documents/$name.spdx"
    -o "spdx-json@3.0=$documents/$name.spdx3.json")
  for version in 1.4 1.5 1.6; do
    for format in json xml; do
      outputs+=(-o "cyclonedx-$format@$version=$documents/$name.cdx-$version.$format")
    done
  done
  "$KEDGECTL" sbom "$@" "$source" --name fixture:1 "${outputs[@]}"
  "$KEDGECTL" sbom quality "$documents/$name.spdx.json" -o "json=$documents/$name.quality.json"
  for file in "$documents/$name".*; do
    case $file in
      *.quality.json) ;;
      *) "$KEDGECTL" sbom validate "$file" >/dev/null || die "kedgectl finds its own ${file##*/} invalid" ;;
    esac
  done
}
make tree "dir:$tree" generate
make conformant "dir:$work/conformant" generate
make from-xml "$documents/tree.cdx-1.5.xml" convert
make from-tag-value "$documents/tree.spdx" convert
make from-spdx3 "$documents/tree.spdx3.json" convert
make from-syft "$documents/tree.syft.json" convert
for name in from-xml from-tag-value from-spdx3; do
  cmp "$documents/tree.native.json" "$documents/$name.native.json" || die "$name is another SBOM"
done
# A folder has no time; with one, nothing that the NTIA asks for is missing.
jq '.creationInfo.created = "2026-01-01T00:00:00Z"' "$documents/conformant.spdx.json" \
  >"$work/dated.json"
"$KEDGECTL" sbom quality "$work/dated.json" --require-ntia >/dev/null ||
  die "kedgectl misses a minimum element where there is none missing"
"$KEDGECTL" sbom merge "$documents/tree.spdx" "$documents/conformant.cdx-1.6.xml" --name fixture:2 \
  -o "cyclonedx-json=$documents/merged.json" --provenance "$work/provenance.json"
"$KEDGECTL" sbom validate "$documents/merged.json" >/dev/null

"$VENV/bin/python" .ci/documents/check.py "$documents"
mkdir "$work/round-trip"
PATH=$VENV/bin:$PATH python3 -B .ci/documents/round_trip.py "$KEDGECTL" "$work/round-trip"
"$VENV/bin/python" .ci/documents/findings.py "$work/round-trip"
