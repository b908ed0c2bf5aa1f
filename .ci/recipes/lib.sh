# Starts the servers that all parts use, and defines their helper functions.
# shellcheck shell=bash
# shellcheck source=../../benchmarks/lib.sh
source benchmarks/lib.sh
if [ $$ -ne 1 ] || [ -n "$(ip -o link show up)" ]; then die "start this script with run.sh"; fi
make_work_folder
cd "$work" || exit
mocks=http://127.0.0.1:8000
export HOME=$work XDG_RUNTIME_DIR=$work SSL_CERT_FILE=$work/ca.pem DOCKER_HOST=unix://$work/no-daemon
export KEDGE_ADMIN_PASSWORD=Admin-$RANDOM$RANDOM KEDGE_FEEDS_MIRROR=$repo/.ci/e2e/feeds
export AWS_ACCESS_KEY_ID=none AWS_SECRET_ACCESS_KEY=none AWS_EC2_METADATA_DISABLED=true
export AWS_ENDPOINT_URL=http://127.0.0.1:4566

# block PAGE TEXT: prints the first code block that contains the text.
block() {
  awk -v text="$2" '/^ *```/ { if (inside && index(code, text)) { printf "%s", code; found = 1; exit }
    inside = !inside; code = ""; indent = index($0, "`"); next }
    { code = code substr($0, indent) "\n" } END { exit !found }' "$repo/docs/$1.md" || die "$1 has no block with: $2"
}
# recipe PAGE TEXT [SED_SCRIPT]: runs that block. The script fills in placeholders.
recipe() {
  local code
  code=$(block "$1" "$2" | sed "${3:-}") || exit
  bash -euxo pipefail -c "$code"
}
# prints PATTERN COMMAND…: the command succeeds with matching output.
prints() { "${@:2}" | tee out && grep -qE -- "$1" out; }
# fails PATTERN COMMAND…: the command fails with matching output.
fails() { ! "${@:2}" 2>&1 | tee out && grep -qE -- "$1" out; }
wait_for() { # COMMAND…
  local end=$((SECONDS + 120))
  until "$@" >wait.log 2>&1; do
    [ "$SECONDS" -lt "$end" ] || die "timeout: $*"
    sleep 0.5
  done
}
start() { # NAME COMMAND…
  "${@:2}" </dev/null >"$1.log" 2>&1 &
  running+=($!)
}
start_moto() {
  start moto moto_server --host 127.0.0.1 --port 4566
  wait_for curl -sf "$AWS_ENDPOINT_URL/moto-api/"
}
# start_registry NAME HTTP_SETTINGS [SETTINGS]: all registries share one storage directory.
start_registry() {
  printf '%s\n' 'version: 0.1' 'log: {level: warn}' "storage: {filesystem: {rootdirectory: $work/store}}" \
    "http: {relativeurls: true, $2}" "${3:-}" >"$1.yml"
  start "$1" docker-registry serve "$1.yml"
}
# push NAME [REGISTRY]: pushes a vulnerable image with a unique layer, and writes the file `digest`.
push() {
  rm -rf image && mkdir -p layer && openssl rand -hex 8 >layer/unique
  mkimage image --layer "$repo/.ci/e2e/root" --layer layer >/dev/null
  skopeo copy --quiet --dest-tls-verify=false --digestfile digest oci:image "docker://${2:-127.0.0.1:5001}/$1"
}
pull() { # REGISTRY NAME
  push "$2"
  kedgectl image add "$1/$2" --wait
}
# restart_node [SETTINGS]: NODE_UNSET names a variable that the node does not inherit.
restart_node() {
  [ -z "${node_pid:-}" ] || stop_process "$node_pid" TERM
  cat >kedge.toml <<TOML
listen = "10.9.0.3:443"
tls = {certificate_file = "$work/cert.pem", key_file = "$work/cert.key"}
[work]
allowed_networks = ["10.9.0.2/32"]
${1:-}
[work.registries.addresses]
$(printf "%s = \"$mocks\"\n" aws_{ecr,sts,metadata,containers} azure_{login,metadata} google_metadata)
TOML
  # The node may use the instance's role, because its metadata service is one of the mocks.
  KEDGE_BASE_URL=https://kedge.example.com await_node node.log \
    env -u AWS_EC2_METADATA_DISABLED ${NODE_UNSET:+-u "$NODE_UNSET"} kedge up --data-dir data --config kedge.toml
  running+=("$node_pid")
  kedgectl login https://kedge.example.com --username admin --password-stdin <<<"$KEDGE_ADMIN_PASSWORD"
}

ip link set lo up
for host in 1 2 3 4; do ip address add "10.9.0.$host/32" dev lo; done
# 10.9.0.2 stands for public addresses, so the node's settings allow it.
{
  echo 127.0.0.1 localhost "$HOSTNAME"
  printf '10.9.0.1 %s\n' {registry,registry.corp,gitlab,harbor}.example.com core.harbor.domain
  printf '10.9.0.2 %s\n' feeds.example.com myregistry1.azurecr.io europe-west4-docker.pkg.dev quay.io ghcr.io \
    {registry-1,auth}.docker.io {registry.,}gitlab.com \
    {ecs,sts,api.ecr,{111111111111,123456789012}.dkr.ecr}.{eu-central-1,us-east-1}.amazonaws.com
  printf '%s\n' '10.9.0.3 kedge.example.com' '10.9.0.4 proxy.example.com'
} >hosts
echo 'hosts: files' >nsswitch.conf
mount --bind hosts /etc/hosts
mount --bind nsswitch.conf /etc/nsswitch.conf
certificate() { # NAME [OPTION…]
  openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj "/CN=$1" -keyout "$1.key" -out "$1.pem" "${@:2}" 2>/dev/null
}
# Python rejects a CA without a key usage.
certificate ca -addext keyUsage=critical,keyCertSign
certificate cert -CA ca.pem -CAkey ca.key -addext basicConstraints=critical,CA:false \
  -addext "subjectAltName=$(awk '{ print "DNS:" $2 }' hosts | paste -sd,)"
openssl rand -hex 20 | tee password.txt secret.txt >token.txt
jq -n --rawfile key cert.key '{type: "service_account", client_email: "pull@example.com", private_key: $key}' >key.json
htpasswd -Bic users bot <password.txt
start_registry store 'addr: "127.0.0.1:5001"'
start_registry private 'addr: "10.9.0.1:5000", tls: {certificate: cert.pem, key: cert.key}' \
  'auth: {htpasswd: {realm: private, path: users}}'
start providers python3 -B "$repo/.ci/recipes/providers.py" "$KEDGE_FEEDS_MIRROR"
for url in http://127.0.0.1:5001 https://registry.example.com:5000 "$mocks"; do wait_for curl -s "$url"; done
trap 'echo "FAILED: line $LINENO: $BASH_COMMAND" >&2' ERR
