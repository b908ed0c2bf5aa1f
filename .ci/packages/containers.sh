#!/usr/bin/env bash
# The image and the compose file under a container engine, with the lines of docs/guides/install.md. Everything
# happens in namespaces of its own, without a route: the machine's images, networks and firewall stay as they are.
# It installs nothing, and fails when a program is missing.
#
# usage: containers.sh FOLDER   with the packages that node/package/build.py makes
# needs: root; podman, runc, netavark, aardvark-dns, iptables, iproute2, docker-compose (2 or newer), openssl, jq
set -euo pipefail
packages=$(cd "${1:?usage: containers.sh FOLDER}" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=../../benchmarks/lib.sh
source benchmarks/lib.sh
need podman runc iptables ip docker-compose unshare openssl jq
# As the first process there, it takes all others with it when it ends.
[ $$ -eq 1 ] || exec unshare --mount --net --pid --fork --kill-child --mount-proc .ci/packages/containers.sh "$packages"

make_work_folder
# shellcheck source=podman.sh
source .ci/packages/podman.sh
cd "$work/operator"
ln -s "$packages"/kedge-*-image-*.tar .
archive=$(echo "$PWD"/kedge-*-image-*.tar)

follow_manual() { # HEADING: runs the lines below it
  sed -n "/^## $1\$/,/^\`\`\`\$/p" "$repo/docs/guides/install.md" |
    sed '1,/^```sh$/d; $d; s/image-amd64/image-*/' >"$work/lines"
  [ -s "$work/lines" ] || die "the manual has no lines under $1"
  # shellcheck source=/dev/null
  source "$work/lines" >"$work/manual.log"
}
is_confined() { # CONTAINER
  local pid
  pid=$(podman inspect --format '{{.State.Pid}}' "$1")
  [ "$(grep -cE '^(Uid:\s10001\s|CapBnd:\s0+$|NoNewPrivs:\s1$|Seccomp:\s2$)' "/proc/$pid/status")" -eq 4 ] ||
    die "$1 has privileges"
  grep -qE '^\S+ / \S+ ro,' "/proc/$pid/mounts" || die "$1 may write to its root"
  podman logs "$1" >"$work/$1.log" 2>&1
  grep -q "layers are read in sandboxed child processes" "$work/$1.log" || die "$1 does not read layers in isolation"
  [ "$(podman inspect --format '{{.Config.StopTimeout}}' "$1")" -gt 15 ] || die "$1 gets no time to stop"
}
# The only image that is here.
image=127.0.0.1:5000/kedge:1
analyze() {
  kedgectl feed sync
  kedgectl image add "$image" --from "oci-archive:$archive" --wait
} >>"$work/analyze.log" 2>&1
has_verdict() { kedgectl image check "$image" --detail "$@" >>"$work/verdict.log" 2>&1 || die "no verdict $*"; }

follow_manual Containers 2>"$work/engine.log"
kedgectl system wait --url http://127.0.0.1:8228 --timeout 2m >/dev/null
is_confined kedge
podman exec kedge kedge admin-password |
  kedgectl login http://127.0.0.1:8228 --username admin --password-stdin 2>>"$work/manual.log"
analyze
has_verdict
podman stop kedge >/dev/null
[ "$(podman inspect --format '{{.State.ExitCode}}' kedge)" -eq 0 ] || die "the node does not end by itself"
podman rm kedge >/dev/null
follow_manual Containers 2>"$work/engine.log"
kedgectl system wait --timeout 2m >/dev/null
has_verdict
podman rm --force kedge >/dev/null
echo "ok: $(podman --version) runs the image read-only and without capabilities; a new container has the verdict"

podman system service --time 0 "$DOCKER_HOST" >"$work/service.log" 2>&1 &
running+=($!)
until [ -S "${DOCKER_HOST#unix://}" ]; do
  kill -0 "${running[0]}" || die "podman's service ended"
  sleep 0.1
done
# Compose as Docker's command has it, with the folder of the mirror, and in the network $subnet.
docker() {
  [ "$1" = compose ] || die "docker $1 is not there"
  jq --null-input --arg feeds "$work/feeds:/feeds:ro" --arg subnet "$subnet" '{volumes: [$feeds]} as $node
    | {services: {"kedge-1": $node, "kedge-2": $node, "kedge-3": $node},
       networks: {default: {ipam: {config: [{subnet: $subnet}]}}}}' >"$work/more.yaml"
  docker-compose --file compose.yaml --file "$work/more.yaml" "${@:2}" 2>>"$work/compose.log"
}
# Prints the id of the one cluster in which each of the three hears three voters.
cluster() {
  local port end=$((SECONDS + 120))
  for port in 8228 8238 8248; do
    until kedgectl cluster status --url "http://127.0.0.1:$port" -o json 2>>"$work/status.log" |
      jq -er 'select(.writable and .voters == 3 and .voters_reachable == 3 and (.nodes | length) == 3) | .cluster_id'; do
      [ "$SECONDS" -lt "$end" ] || die "the node at $port is in no cluster of three"
      sleep 0.5
    done
  done >"$work/clusters"
  [ "$(sort -u "$work/clusters" | wc -l)" -eq 1 ] || die "there are several clusters"
  head -n 1 "$work/clusters"
}

subnet=10.89.1.0/24
follow_manual Compose 2>>"$work/compose.log"
KEDGE_PASSWORD=$(cat admin-password)
export KEDGE_USERNAME=admin KEDGE_PASSWORD
founded=$(cluster)
for node in 1 2 3; do is_confined "kedge-kedge-$node-1"; done
analyze
echo "ok: Compose starts three nodes, which form one cluster and analyse an image"

docker compose down
subnet=10.89.2.0/24
docker compose up -d
podman inspect kedge-kedge-1-1 | jq -e '.[0].NetworkSettings.Networks[].IPAddress | startswith("10.89.2.")' >/dev/null
[ "$(cluster)" = "$founded" ] || die "after down and up it is another cluster"
for port in 8228 8238 8248; do has_verdict --url "http://127.0.0.1:$port"; done
echo "ok: after down and up, with other addresses, it is the same cluster, and each node has the verdict"

docker compose rm --stop --force kedge-1 >/dev/null
podman volume rm kedge_kedge-1 >/dev/null
docker compose up -d
[ "$(cluster)" = "$founded" ] || die "a node without its volume is in another cluster"
has_verdict --url http://127.0.0.1:8228
docker compose down --volumes
echo "ok: the first node loses its volume, and joins again by itself"
