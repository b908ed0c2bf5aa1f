#!/usr/bin/env bash
# Runs kedgectl as CI runners do: in a container without a C library, in the CI image, and beside a local engine.
#
# usage: runners.sh DIR       with the packages that node/package/build.py creates
# env:   KEDGECTL_ARM64       an arm64 build, which then runs under qemu-aarch64-static
#        MKIMAGE              default: the debug build
# needs: root; podman, runc, netavark, busybox-static, dnsmasq, docker-registry, skopeo, iproute2, procps, git, openssl,
#        curl and jq
set -euo pipefail
packages=$(cd "${1:?usage: runners.sh DIR}" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=../../benchmarks/lib.sh
source benchmarks/lib.sh
need podman runc busybox dnsmasq docker-registry skopeo ip pgrep git openssl curl jq
[ $$ -eq 1 ] || exec unshare --mount --net --pid --fork --kill-child --mount-proc .ci/packages/runners.sh "$packages"

MKIMAGE=${MKIMAGE:-$(target_dir)/debug/mkimage}
make_work_folder
# shellcheck source=podman.sh
source .ci/packages/podman.sh
export KEDGE_FEEDS_MIRROR=$work/feeds
cd "$work/operator"

registry=registry.example.com:5443
image=$registry/team/app:1
confined=(--network host --dns 127.0.0.1 --read-only --cap-drop ALL --user 54321:54321 --ulimit nofile=4096 --ulimit nproc=4096)

expect() { # STATUS COMMAND…
  local status=0
  "${@:2}" >"$work/command.log" 2>&1 || status=$?
  [ "$status" -eq "$1" ] || die "exit code $status instead of $1: ${*:2}"
}

wait_for() { # COMMAND…
  local end=$((SECONDS + 60))
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$end" ] || die "timed out waiting for: $*"
    sleep 0.2
  done
}

start_registry() {
  local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
  "${new[@]}" -subj /CN=ca -keyout ca.key -out ca.pem 2>/dev/null
  "${new[@]}" -subj /CN=registry -addext "subjectAltName=DNS:${registry%:*}" -addext basicConstraints=CA:FALSE \
    -CA ca.pem -CAkey ca.key -keyout tls.key -out tls.crt 2>/dev/null

  dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --local=/example.com/ --host-record="${registry%:*},127.0.0.1" \
    >"$work/dns.log" 2>&1 &
  running+=($!)
  echo '{version: 0.1, storage: {inmemory: {}}, http: {addr: ":5443", tls: {certificate: tls.crt, key: tls.key}}}' >registry.yaml
  docker-registry serve registry.yaml >"$work/registry.log" 2>&1 &
  running+=($!)
  wait_for curl --fail --cacert ca.pem "https://$registry/v2/"

  "$MKIMAGE" layout --layer "$repo/.ci/e2e/root" >/dev/null
  skopeo copy --quiet --dest-tls-verify=false oci:layout "docker://$image"
}

# kedgectl has started once it catches SIGINT, which is the second bit.
handles_signals() {
  local mask
  mask=$(awk '$1 == "SigCgt:" {print $2}' "/proc/$(pgrep -x kedgectl)/status")
  ((0x${mask:-0} & 2))
}

assert_stops() { # PODMAN_ARGUMENT…: the command must wait for a node at a closed port.
  podman run --detach --name job "${confined[@]}" "$@" >/dev/null
  wait_for handles_signals

  podman stop --time 30 job >/dev/null
  [ "$(podman inspect --format '{{.State.ExitCode}}' job)" -ne 137 ] || die "SIGTERM did not stop: $*"
  podman rm job >/dev/null
}
wait_command=(kedgectl system wait --url http://127.0.0.1:1 --timeout 10m)

check_static_client() {
  mkdir -p busybox/bin
  mkdir -m 1777 busybox/tmp
  cp "$(command -v busybox)" "$work/bin/kedgectl" busybox/bin
  ln -s busybox busybox/bin/sh
  tar -cC busybox . | podman import --quiet --change 'ENV PATH=/bin' --change 'ENV HOME=/tmp' - localhost/busybox >/dev/null

  local run=(podman run --rm "${confined[@]}") scan=(scan "$image" --fail-on high -o csv) bundle
  expect 6 "${run[@]}" localhost/busybox kedgectl "${scan[@]}"
  grep -qi certificate "$work/command.log" || die "an unknown CA was not the reason for the failure"

  # The paths on Alpine and on RHEL.
  for bundle in /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt; do
    expect 2 "${run[@]}" --volume "$PWD/ca.pem:$bundle:ro" localhost/busybox kedgectl "${scan[@]}"
  done
  assert_stops localhost/busybox "${wait_command[@]}"
  echo "ok: in BusyBox, kedgectl resolves the registry's name, finds the CA and stops on SIGTERM"

  [ -n "${KEDGECTL_ARM64:-}" ] || return 0
  grep CVE- "$work/command.log" >amd64.csv
  expect 2 "${run[@]}" --volume "$PWD/ca.pem:$bundle:ro" --volume "$KEDGECTL_ARM64:/arm64:ro" \
    --volume "$(command -v qemu-aarch64-static):/qemu:ro" localhost/busybox /qemu /arm64 "${scan[@]}"
  grep CVE- "$work/command.log" | diff amd64.csv - || die "the arm64 build has other findings"
  echo "ok: under QEMU, the arm64 build has the same findings"
}

check_ci_image() {
  local ci_image run gitlab
  ci_image=$(podman load --quiet --input "$packages"/kedgectl-*-image-*.tar | awk '{print $NF}')

  # As a runner leaves it: root owns the checkout, and everyone can write to it.
  cp -r "$repo/.ci/e2e/root" project
  git -C project init --quiet
  git -C project add .
  git -C project -c user.name=test -c user.email=test@example.com commit --quiet --message first
  chmod -R a+rwX project
  run=(podman run --rm "${confined[@]}" --volume "$PWD/project:/builds" --volume "$PWD/ca.pem:/ca.pem:ro" --workdir /builds)

  expect 2 "${run[@]}" "$ci_image" kedgectl scan dir:. --fail-on high
  # shellcheck disable=SC2016 # The container's shell expands it.
  expect 0 "${run[@]}" "$ci_image" sh -c 'kedgectl scan dir:. --fail-on high --baseline "$(git rev-parse HEAD)"'
  expect 0 "${run[@]}" "$ci_image" git submodule update
  [ ! -s "$work/command.log" ] || die "git submodule lacks a helper"
  expect 128 "${run[@]}" --env GIT_SSL_CAINFO=/ca.pem "$ci_image" git ls-remote "https://$registry/none.git"
  grep -q "not found" "$work/command.log" || die "Git did not reach the server over TLS"

  gitlab=$(sed -n '/^  before_script:/,/^  artifacts:/{/^    - |$/d; s/^    [- ] //p}' "$repo/cli/pipelines/gitlab.yml")
  install -D /dev/stdin project/.kedge/kedgectl <<<'exit 0'
  chmod a+w project/.kedge
  run+=(--env SSL_CERT_FILE=/ca.pem)
  expect 2 "${run[@]}" --env "KEDGE_IMAGE=$image" --env KEDGE_FAIL_ON=high "$ci_image" bash -eo pipefail -c "$gitlab"
  jq -e '.vulnerabilities[0]' project/gl-container-scanning-report.json >/dev/null
  expect 2 "${run[@]}" --env "INPUT_IMAGE=$image" --volume "$repo/cli/pipelines:/action:ro" "$ci_image" /action/scan.sh

  assert_stops "$ci_image" sh -c "${wait_command[*]}; echo done"
  echo "ok: the CI image runs Git and the templates as any user, and stops on SIGTERM"
}

check_local_engine() {
  local name=$registry/team/rebuilt:1 context
  export SSL_CERT_FILE=$PWD/ca.pem
  tar -cC "$repo/.ci/e2e/root" etc | podman import --quiet - "$name" >/dev/null
  podman push --quiet --tls-verify=false "$name"
  tar -cC "$repo/.ci/e2e/root" . | podman import --quiet - "$name" >/dev/null

  expect 0 kedgectl db update
  expect 0 kedgectl scan "registry:$name" --fail-on high --allow-incomplete
  expect 2 kedgectl scan "podman:$name" --fail-on high

  podman system service --time 0 "$DOCKER_HOST" >"$work/service.log" 2>&1 &
  running+=($!)
  wait_for test -S "${DOCKER_HOST#unix://}"

  # The files of `docker context create own` and `docker context use own`.
  context=$HOME/.docker/contexts/meta/$(printf own | sha256sum | cut -d ' ' -f 1)
  mkdir -p "$context"
  jq --null-input '{Name: "own", Endpoints: {docker: {Host: env.DOCKER_HOST}}}' >"$context/meta.json"
  echo '{"currentContext": "own"}' >"$HOME/.docker/config.json"
  expect 2 env -u DOCKER_HOST kedgectl scan "$name" --prefer-docker --fail-on high
  echo "ok: a gate scans the local image, through Podman's command and through a Docker context"
}

start_registry
check_static_client
check_ci_image
check_local_engine
