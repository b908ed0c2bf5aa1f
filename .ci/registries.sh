#!/usr/bin/env bash
# Pulls from Debian's docker-registry behind nginx, on loopback and over TLS, set up as registries really are:
# GitLab, whose token server is another host; registry.k8s.io, which answers every manifest and blob with 307 to
# another host; and a pull-through cache before its origin. nginx logs every Authorization header, and each
# login must have reached its own server and no other.
#
# env:   KEDGE, MKIMAGE    binaries to use; without them tuned ones are built
# needs: curl, docker-registry, jq, nginx (Debian: nginx-light), openssl, skopeo
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=../benchmarks/lib.sh
source benchmarks/lib.sh
PATH=$PATH:/usr/sbin
need curl docker-registry jq nginx openssl skopeo
KEDGE=${KEDGE:-$(release_binary kedge)}
MKIMAGE=${MKIMAGE:-$(release_binary mkimage)}
make_work_folder

# wait_for COMMAND…: until the command succeeds.
wait_for() {
  local end=$((SECONDS + 120))
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$end" ] || die "not within 120 s: $*"
    sleep 0.2
  done
}

# serve NAME PORT [SETTING]: a docker-registry.
serve() {
  cat >"$work/$1.yml" <<YAML
version: 0.1
log: {level: warn, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: $work/$1}}
http: {addr: "127.0.0.1:$2"}
${3:-}
YAML
  docker-registry serve "$work/$1.yml" </dev/null >"$work/$1.log" 2>&1 &
  running+=($!)
  wait_for curl --silent --fail "http://127.0.0.1:$2/v2/"
}
store_port=$(free_port)
serve store "$store_port"
cache_port=$(free_port)
serve cache "$cache_port" "proxy: {remoteurl: \"http://127.0.0.1:$store_port\"}"

# Each has a layer of its own, so that none comes from the node's cache.
for name in gitlab moved cached uncached; do
  mkdir -p "$work/roots/$name"
  echo "$name" >"$work/roots/$name/name"
  "$MKIMAGE" "$work/image-$name" --layer "$work/roots/$name" >/dev/null
  benchmarks/images/registry.sh push "$store_port" "$work/image-$name" "team/$name:1"
done

port=$(free_port)
gitlab=127.0.0.2:$port tokens=127.0.0.3:$port front=127.0.0.4:$port storage=127.0.0.5:$port
origin=127.0.0.6:$port cache=127.0.0.7:$port
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=registries \
  -addext "subjectAltName=$(seq -s, -f 'IP:127.0.0.%g' 2 7)" -addext basicConstraints=critical,CA:false \
  -keyout "$work/key.pem" -out "$work/cert.pem" 2>"$work/openssl.log"

secret=Secret-$RANDOM$RANDOM token=Token-$RANDOM$RANDOM
basic() { echo "Basic $(printf '%s' "$1:$1-$secret" | base64 -w0)"; }
# guard AUTHORIZATION CHALLENGE: what lets only that header in.
guard() {
  echo "add_header WWW-Authenticate '$2' always; if (\$http_authorization != '$1') { return 401; }"
}
store="proxy_pass http://127.0.0.1:$store_port;"
cat >"$work/nginx.conf" <<CONF
daemon off;
master_process off;
pid $work/nginx.pid;
events {}
http {
  log_format seen '\$server_name|\$http_authorization|\$status|\$request_method|\$request_uri';
  access_log $work/seen.log seen;
  $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $work/$kind;"; done)
  ssl_certificate $work/cert.pem;
  ssl_certificate_key $work/key.pem;
  proxy_set_header Authorization '';
  server {
    listen $gitlab ssl; server_name gitlab;
    $(guard "Bearer $token" "Bearer realm=\"https://$tokens/jwt/auth\",service=\"container_registry\"")
    location / { $store }
  }
  server {
    listen $tokens ssl; server_name tokens;
    $(guard "$(basic gitlab)" 'Basic realm="tokens"')
    location = /jwt/auth { default_type application/json; return 200 '{"token":"$token"}'; }
  }
  server {
    listen $front ssl; server_name front;
    $(guard "$(basic front)" 'Basic realm="front"')
    location = /v2/ { $store }
    location / { return 307 https://$storage\$request_uri; }
  }
  server {
    listen $storage ssl; server_name storage;
    location / { $store }
  }
  server {
    listen $origin ssl; server_name origin;
    $(guard "$(basic origin)" 'Basic realm="origin"')
    location / { $store }
  }
  server {
    listen $cache ssl; server_name cache;
    $(guard "$(basic cache)" 'Basic realm="cache"')
    location /v2/team/uncached/ { return 404; }
    location / { proxy_pass http://127.0.0.1:$cache_port; }
  }
}
CONF
nginx -e "$work/nginx.log" -p "$work" -c "$work/nginx.conf" </dev/null &
running+=($!)
wait_for curl --silent --fail --cacert "$work/cert.pem" "https://$storage/v2/"

# Nobody adds the storage as a registry; in the world it has a public address.
cat >"$work/kedge.toml" <<TOML
[work]
allowed_networks = ["${storage%:*}/32"]
[work.feeds]
interval_hours = 0
TOML
export KEDGE_ADMIN_PASSWORD=Admin-$RANDOM$RANDOM KEDGE_FEEDS_MIRROR=$PWD/.ci/e2e/feeds
start_node "$KEDGE" "$work/data" "$work/node.log" --config "$work/kedge.toml" --peer-listen 127.0.0.1:0
running+=("$node_pid")

# add HOST USER [MORE_JSON]: stores a login, which the node tries first.
add() {
  api POST /v2/registries "$(jq -n --arg host "$1" --arg user "$2" --arg password "$2-$secret" \
    --rawfile pem "$work/cert.pem" --argjson more "${3:-null}" \
    '{registry: $host, registry_user: $user, registry_pass: $password, registry_cacert: $pem} + $more')" >/dev/null
}
has_ended() { api GET "/v2/images/$1" | jq -e '.analysis_status | IN("analyzed", "analysis_failed")'; }
# pull IMAGE: has it analysed.
pull() {
  local digest image
  digest=$(api POST /v2/images "{\"source\":{\"tag\":{\"pull_string\":\"$1\"}}}" | jq -r .image_digest)
  wait_for has_ended "$digest"
  image=$(api GET "/v2/images/$digest")
  [ "$(jq -r .analysis_status <<<"$image")" = analyzed ] || die "$1 is not analysed: $image"
}
# count SERVER STATUS PATH: how many GET requests for such a path the server answered so.
count() {
  awk -F'|' -v server="$1" -v status="$2" -v path="$3" \
    '$1 == server && $3 ~ status && $4 == "GET" && $5 ~ path { n++ } END { print n + 0 }' "$work/seen.log"
}
# served SERVER STATUS NAME: the server answered so for the manifest, the configuration and the layer.
served() {
  if [ "$(count "$1" "$2" "/$3/manifests/")" -lt 1 ] || [ "$(count "$1" "$2" "/$3/blobs/")" -lt 2 ]; then
    die "$1 did not answer $2 for all of $3"
  fi
}

if add "$gitlab" gitlab 2>"$work/refused.log"; then die "a token server that nobody named was accepted"; fi
grep -q 'requested that credentials be sent to' "$work/refused.log" || die "refused for another reason"
[ "$(count tokens . .)" -eq 0 ] || die "a token server that nobody named was asked"
add "$gitlab" gitlab "{\"registry_token_hosts\":[\"$tokens\"]}"
pull "$gitlab/team/gitlab:1"
served gitlab 200 gitlab
echo "ok: GitLab, with a token server on another host"

add "$front" front
pull "$front/team/moved:1"
served front 307 moved
served storage 200 moved
echo "ok: manifests and blobs that move to another host"

add "$cache" cache
add "$origin" origin "{\"registry_mirrors\":[\"$cache\"]}"
pull "$origin/team/cached:1"
served cache 200 cached
# It is asked for heads: whether it gives this account the layers.
[ "$(count origin . /cached/blobs/)" -eq 0 ] || die "the origin sent blobs that the cache has"
pull "$origin/team/uncached:1"
served origin 200 uncached
echo "ok: a pull-through cache, and its origin for what it lacks"

printf '%s\n' "gitlab|Bearer $token" "tokens|$(basic gitlab)" "front|$(basic front)" \
  "origin|$(basic origin)" "cache|$(basic cache)" | sort >"$work/wanted"
cut -d'|' -f1,2 "$work/seen.log" | grep -v '|-$' | sort -u | diff "$work/wanted" - ||
  die "a login went where it does not belong (>), or not where it does (<)"
if cut -d'|' -f5- "$work/seen.log" | grep -F -e "$secret" -e "$token"; then die "a secret is in an address"; fi
echo "ok: in $(wc -l <"$work/seen.log") requests each login went to its own server only"
