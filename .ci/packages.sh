#!/usr/bin/env bash
# The packages of a release, made of the programs of the tests: twice, to compare them byte by byte, read by the
# tools of distributions, scanned by our own under a policy, and installed from one file without a network.
# Their alert rules and dashboard are tried by Prometheus.
#
# env:   KEDGE, KEDGECTL   programs to pack; by default those of target/debug, built when they are missing
#        VALIDATE          kubernetes-validate; without it one is installed from PyPI
# needs: root for the installation, else it is skipped; dpkg-deb, rpm, skopeo, openssl, jq, unshare, python3,
#        docker-registry, curl
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=../benchmarks/lib.sh
source benchmarks/lib.sh
need cargo dpkg-deb rpm skopeo openssl jq unshare python3 docker-registry curl

debug=$(target_dir)/debug
KEDGE=${KEDGE:-$debug/kedge}
KEDGECTL=${KEDGECTL:-$debug/kedgectl}
if [ ! -x "$KEDGE" ] || [ ! -x "$KEDGECTL" ]; then cargo build --workspace --bins --locked --quiet; fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export PYTHONDONTWRITEBYTECODE=1 XDG_CACHE_HOME=$work/cache XDG_CONFIG_HOME=$work/config KEDGE_PROGRESS=plain
mkdir "$work/programs"
ln "$KEDGE" "$KEDGECTL" "$work/programs/" 2>/dev/null || cp "$KEDGE" "$KEDGECTL" "$work/programs/"
openssl genpkey -algorithm ed25519 -out "$work/ours.pem"
openssl pkey -in "$work/ours.pem" -pubout -out "$work/ours.pub"

for run in one two; do
  node/package/build.py --fast --programs "$work/programs" --key "$work/ours.pem" --out "$work/$run" >"$work/log" ||
    { cat "$work/log"; die "no packages"; }
done
diff -r "$work/one" "$work/two" || die "two builds differ"
cat "$work/log"
cd "$work/one"
echo "ok: two builds are the same"

sha256sum --quiet --check SHA256SUMS
mkdir "$work/deb"
dpkg-deb --extract kedge_*.deb "$work/deb"
cmp "$work/deb/usr/bin/kedge" <(tar -xOzf kedge-*-linux-*.tar.gz --wildcards '*/bin/kedge')
rpm --checksig --nosignature --dbpath "$work/rpm" kedge-*.rpm
rpm --query --list --package --dbpath "$work/rpm" kedge-*.rpm >"$work/files"
grep -qx /usr/lib/systemd/system/kedge.service "$work/files"
test "$work/deb/usr/lib/kedge/compat/anchorectl" -ef "$work/deb/usr/bin/kedgectl"
test "$(grep '/anchorectl$' "$work/files")" = /usr/lib/kedge/compat/anchorectl
for page in kedge kedge-up kedgectl kedgectl-image-add; do grep -qx "/usr/share/man/man1/$page.1.gz" "$work/files"; done
skopeo inspect "oci-archive:$(echo kedge-*-image-*.tar)" >/dev/null
skopeo inspect "docker-archive:$(echo kedge-*-image-*.tar)" >/dev/null
echo "ok: dpkg, rpm and skopeo read them"

cd "$OLDPWD"
# Kubernetes' own schemas.
if [ -z "${VALIDATE:-}" ]; then
  VALIDATE=$work/venv/bin/kubernetes-validate
  { python3 -m venv "$work/venv" && timeout 300 "$work/venv/bin/pip" install --quiet 'kubernetes-validate==1.*'; } \
    >"$work/log" 2>&1 || VALIDATE=
fi
if [ -z "$VALIDATE" ]; then
  echo "!!! SKIPPED: pip cannot install kubernetes-validate; check pip's index settings, or set VALIDATE"
else
  "$KEDGECTL" install kubernetes --set replicas=5 --set tlsSecret=tls --set storageClass=fast >"$work/values.yaml"
  "$VALIDATE" --strict "$work"/one/kedge-*-kubernetes.yaml "$work/values.yaml"
  echo "ok: Kubernetes knows every field of the manifests"
fi

"$KEDGECTL" db update --offline --mirror "${KEDGE_FEEDS_MIRROR:-$PWD/.ci/e2e/feeds}" 2>"$work/update" ||
  { cat "$work/update"; die "no data"; }
for sbom in "$work"/one/*.cdx.json; do
  crates=$(jq '[.components[] | select((.purl // "") | startswith("pkg:cargo/"))] | length' "$sbom")
  [ "$crates" -gt 200 ] || die "${sbom##*/} names $crates crates"
done
"$KEDGECTL" scan "oci-archive:$(echo "$work"/one/kedge-*-image-*.tar)" --policy .ci/packages/policy.json \
  --secrets --fail-on-policy --allow-incomplete -o table >"$work/scan" || { cat "$work/scan"; die "our policy stops our image"; }
echo "ok: the image passes our policy"

.ci/packages/pipelines.sh "$work/one"
.ci/packages/monitoring.sh "$work/programs"

"$KEDGECTL" install airgap-bundle "$work/kedge.tar" --release "$work/one" --key "$work/ours.pem"
if [ "$(id -u)" -ne 0 ]; then
  echo "!!! SKIPPED: the installation needs root"
  exit 0
fi
if ! unshare --mount --net --pid --fork --kill-child --mount-proc true 2>"$work/log"; then
  echo "!!! SKIPPED: the installation needs namespaces: $(head -n 1 "$work/log")"
  exit 0
fi
# A machine of its own for the script: no network but loopback, and changes to the system are gone afterwards.
unshare --mount --net --pid --fork --kill-child --mount-proc .ci/packages/install.sh "$work"
