#!/usr/bin/env bash
# The Debian package, the RPM, the image and the bundle for machines without internet access, each installed as the
# manual says in a new Debian that systemd has booted with no network but loopback. Lines that begin with "ok: " say
# what was seen.
#
# usage: roots.sh FOLDER   with the packages that node/package/build.py makes
# env:   BASE              a fresh root of debootstrap with systemd-sysv, rpm and openssl; without it one is made
#        FEEDS             folder of feeds (HOST/PATH) for the bundle; by default the few of .ci/e2e/feeds
#        MKIMAGE           by default that of target/debug
# needs: root; debootstrap, rpm, systemd-nspawn (systemd-container), docker-registry, skopeo, curl, openssl, jq
set -euo pipefail
packages=$(cd "${1:?usage: roots.sh FOLDER}" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=../../benchmarks/lib.sh
source benchmarks/lib.sh
need debootstrap rpmbuild systemd-nspawn nsenter pgrep docker-registry skopeo curl openssl jq
MKIMAGE=${MKIMAGE:-$(target_dir)/debug/mkimage}
[ -x "$MKIMAGE" ] || cargo build --workspace --bins --locked --quiet

make_work_folder
if [ -z "${BASE:-}" ]; then
  BASE=$work/base
  debootstrap --variant=minbase --include=systemd-sysv,rpm,openssl bookworm "$BASE" >"$work/debootstrap.log"
fi
"$MKIMAGE" "$work/image" --layer .ci/e2e/root --cmd /bin/sh --expose 22/tcp >/dev/null
image=127.0.0.1:5000/team/app:1

inside() {
  nsenter --target "$leader" --all env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin HOME=/root TERM=dumb \
    KEDGE_PROGRESS=plain "$@"
}
until_inside() { # SECONDS COMMAND…
  local end=$((SECONDS + $1))
  until inside "${@:2}" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$end" ] || die "not within $1 s: ${*:2}"
    sleep 0.2
  done
}
service() { inside systemctl show --property "$1" --value kedge; }
since() { printf '%.1f s' "$(calc "$(now) - $1")"; }
resident() { inside sed -n 's/^VmRSS:\s*\([0-9]*\) kB/\1/p' "/proc/$(service MainPID)/status" | awk '{ printf "%d MiB", $1 / 1024 }'; }

# boot NAME FILE…: a machine with these files in /srv. Sets root and leader, its first process.
boot() {
  root=$work/root-$1
  cp -a "$BASE" "$root"
  cp -r "${@:2}" "$root/srv/"
  # It halts when systemd-nspawn is told to end.
  systemd-nspawn --quiet --directory "$root" --machine "kedge-$1-$$" --boot --private-network --register=no \
    --keep-unit --console=pipe </dev/null >"$work/$1.log" 2>&1 &
  running=($!)
  local end=$((SECONDS + 60))
  until leader=$(pgrep --exact --parent "${running[0]}" systemd); do
    [ "$SECONDS" -lt "$end" ] || die "systemd does not start in a container here"
    sleep 0.1
  done
  until_inside 60 systemctl is-active multi-user.target
  [ "$(inside cat /proc/net/route | wc -l)" -le 1 ] || die "the machine has a route"
}

shut_down() {
  stop_process "${running[0]}" TERM
  running=()
  rm -rf "$root"
}

log_in() {
  inside cat /etc/kedge/credentials/admin-password |
    inside kedgectl login http://127.0.0.1:8228 --username admin --password-stdin
}

# readme_example NAME: the lines of the README's start, with an image of a registry on the machine's loopback.
readme_example() {
  local line status count=0
  nsenter --target "$leader" --net benchmarks/images/registry.sh start 5000 "$work/registry"
  running+=("$(cat "$work/registry/pid")")
  nsenter --target "$leader" --net benchmarks/images/registry.sh push 5000 "$work/image" "${image#*/}"
  inside kedgectl feed sync
  inside kedgectl registry add "${image%%/*}" --secure-connection=false
  while read -r line; do
    status=0
    inside KEDGE_FEEDS_MIRROR=/srv/feeds sh -c "${line/kedgectl scan/kedgectl scan --registry-insecure}" \
      </dev/null >"$work/line.log" 2>&1 || status=$?
    case $line in
      *--fail-on* | *--gate*) [ "$status" -eq 2 ] ;;
      *) [ "$status" -eq 0 ] ;;
    esac || die "$line: ended with $status"
    [[ $line == *"image add"* ]] || grep -q CVE-2026-990001 "$work/line.log" || die "$line: the vulnerability is missing"
    count=$((count + 1))
  done < <(sed -n "/^## Start/,/^## Example/ { /^kedgectl login/d; s|docker.io/[^ ]*|$image|; /^kedgectl /p }" README.md)
  [ "$count" -ge 4 ] || die "the README's start has only $count lines of kedgectl"
  stop_process "${running[1]}" TERM
  unset 'running[1]'
  inside journalctl --unit kedge >"$work/journal.log"
  grep -q "layers are read in sandboxed child processes" "$work/journal.log" || die "layers are not read in isolation"
  echo "ok: $1: The README's commands find the image's vulnerabilities, with and without the node"
}

# try_package NAME INSTALL AGAIN VERIFY REMOVE: commands for the machine that runs.
try_package() {
  local started pid
  started=$(now)
  inside sh -ec "$2"
  printf '[work.feeds]\nmirror = "/srv/feeds"\n' >>"$root/etc/kedge/kedge.toml"
  inside timeout 120 systemctl enable --now kedge
  echo "ok: $1: Installed and ready under systemd in $(since "$started"); $(resident) resident"
  inside sh -ec "$4"
  log_in
  readme_example "$1"

  pid=$(service MainPID)
  inside sh -ec "$3"
  [ "$(service MainPID)" != "$pid" ] || die "an upgrade does not restart the node"
  grep -q /srv/feeds "$root/etc/kedge/kedge.toml" || die "an upgrade drops settings"
  inside kedgectl image get "$image" >/dev/null
  echo "ok: $1: Reinstalled: the node restarts, and settings and images are preserved"

  [ "$(service WatchdogUSec)" = 1min ] || die "the unit has no watchdog"
  mkdir "$root/etc/systemd/system/kedge.service.d"
  printf '[Service]\nWatchdogSec=10\n' >"$root/etc/systemd/system/kedge.service.d/sooner.conf"
  inside sh -ec 'systemctl daemon-reload; systemctl restart kedge'
  started=$(now)
  inside systemctl kill --kill-whom=main --signal=STOP kedge
  # shellcheck disable=SC2016 # It is for the shell inside.
  until_inside 180 sh -c '[ "$(systemctl show --property NRestarts --value kedge)" = 1 ] && systemctl is-active kedge'
  inside kedgectl image get "$image" >/dev/null
  echo "ok: $1: With its timeout lowered from 60 to 10 s, the watchdog restarts a hung node in $(since "$started")"

  inside sh -ec "$5"
  [ "$(service ActiveState)" = inactive ] || die "the service is $(service ActiveState) after its removal"
  [ ! -e "$root/usr/bin/kedge" ] || die "the program stays after its removal"
  [ -d "$root/var/lib/kedge/data/log" ] || die "the removal deletes data"
  echo "ok: $1: Removed: the service stops, and the data is preserved"
  shut_down
}

boot deb .ci/e2e/feeds "$packages"/kedge_*.deb
# shellcheck disable=SC2016
try_package deb 'apt-get install --yes /srv/kedge_*.deb' 'dpkg --install /srv/kedge_*.deb' \
  '[ -z "$(dpkg --verify kedge | grep -v kedge.toml)" ]' 'apt-get remove --yes kedge'

# rpm knows nothing of what dpkg installed. One package tells it: the libraries of the root as rpm's own generator
# names them, the shell, and useradd by the name of its package in Fedora and RHEL.
{
  printf 'Name: base\nVersion: 1\nRelease: 1\nSummary: base\nLicense: none\nProvides: /bin/sh shadow-utils\n'
  find "$BASE"/usr/lib/*-linux-gnu -maxdepth 1 -type f -name '*.so*' |
    "$(rpm --eval '%{_rpmconfigdir}')/elfdeps" --provides | sort -u | sed 's/^/Provides: /'
  printf '%%description\n%%files\n'
} >"$work/base.spec"
rpmbuild --quiet -bb --define "_topdir $work/rpmbuild" --dbpath "$work/rpmbuild/db" "$work/base.spec"
boot rpm .ci/e2e/feeds "$packages"/kedge-*.rpm "$work"/rpmbuild/RPMS/*/base-*.rpm
inside sh -c 'rpm --install --test /srv/kedge-*.rpm' >"$work/needs.log" 2>&1 && die "the RPM needs nothing"
grep -q 'libc.so.6(GLIBC_.* is needed by kedge' "$work/needs.log" || die "the RPM does not need the C library"
inside sh -c 'rpm --install /srv/base-*.rpm'
try_package rpm 'rpm --install /srv/kedge-*.rpm' 'rpm --upgrade --replacepkgs /srv/kedge-*.rpm' \
  'rpm --verify --noconfig kedge' 'rpm --erase kedge'

# systemd stands in for a container engine: the image's files alone, read-only, with its user, variables and command.
skopeo copy --quiet "oci-archive:$(echo "$packages"/kedge-*-image-*.tar)" "dir:$work/ours"
mkdir "$work/container"
for layer in $(jq -r '.layers[].digest' "$work/ours/manifest.json"); do tar -xf "$work/ours/${layer#*:}" -C "$work/container"; done
mapfile -t container < <(jq -r '.config | "--setenv=" + .Env[], "--working-directory=" + .WorkingDir, .Entrypoint[], .Cmd[]' \
  "$work/ours/$(jq -r '.config.digest[7:]' "$work/ours/manifest.json")")
boot image .ci/e2e/feeds
cp -a "$work/container" "$root/srv/"
inside useradd --uid 10001 container
ln -s /srv/container/usr/bin/kedgectl "$root/usr/local/bin/"
started=$(now)
inside systemd-run --quiet --unit kedge --uid 10001 --property RootDirectory=/srv/container --property ProtectSystem=strict \
  --property ReadWritePaths=+/var/lib/kedge --property PrivateTmp=yes --property BindReadOnlyPaths=/srv/feeds \
  --property NoNewPrivileges=yes --setenv KEDGE_FEEDS_MIRROR=/srv/feeds --setenv KEDGE_ADMIN_PASSWORD="password-of-$$" \
  "${container[@]}"
inside KEDGE_URL=http://127.0.0.1:8228 kedgectl system wait --timeout 2m
echo "ok: image: Ready in $(since "$started"); $(resident) resident"
echo "password-of-$$" | inside kedgectl login http://127.0.0.1:8228 --username admin --password-stdin
readme_example image
shut_down

# The bundle is made by the packaged kedgectl.
tar -xzf "$packages"/kedge-*-linux-*.tar.gz -C "$work" --strip-components=2 --wildcards '*/bin/kedgectl'
openssl genpkey -algorithm ed25519 -out "$work/ours.pem"
openssl pkey -in "$work/ours.pem" -pubout -out "$work/ours.pub"
started=$(now)
"$work/kedgectl" db update --offline --mirror "${FEEDS:-$PWD/.ci/e2e/feeds}" --db-dir "$work/db" --progress plain
"$work/kedgectl" install airgap-bundle "$work/kedge.tar" --release "$packages" --key "$work/ours.pem" --db-dir "$work/db"
data_bytes=$(tar -xOf "$work/kedge.tar" kedge/feeds.bundle | wc -c)
echo "ok: bundle: Built from the feeds and the release in $(since "$started"):" \
  "$(stat --format %s "$work/kedge.tar" | numfmt --to si)B, including $(numfmt --to si "$data_bytes")B of feed data"
boot bundle "$work/kedge.tar" "$work/ours.pub"
started=$(now)
inside sh -ec 'cd /srv; tar -xf kedge.tar
  openssl pkeyutl -verify -pubin -inkey ours.pub -rawin -in kedge/SHA256SUMS -sigfile kedge/SHA256SUMS.sig
  (cd kedge/ && sha256sum --quiet --check SHA256SUMS)
  kedge/install --key ours.pub' | tee "$work/install.log"
grep -q '^data *imported' "$work/install.log" || die "the data was not imported"
echo "ok: bundle: From the bundle file to a node with data in $(since "$started")"
log_in
# shellcheck disable=SC2016
inside sh -ec 'kedgectl image add example.com/kedge:1 --from oci-archive:"$(echo /srv/kedge/kedge-*-image-*.tar)" --wait
  kedgectl image check example.com/kedge:1 --detail'
echo "ok: bundle: From the bundle file to the first verdict in $(since "$started"); $(resident) resident"
inside kedgectl feed status
started=$(now)
inside /srv/kedge/install | grep "before: kedge"
inside kedgectl image get example.com/kedge:1 >/dev/null
echo "ok: bundle: An upgrade from the same file takes $(since "$started") and preserves the images"
shut_down
