#!/usr/bin/env bash
# What it costs to know who asks: a cheap read with a password, an API key, an access token and a session,
# over plain HTTP and over TLS; how many requests fail while the certificate is replaced; and how soon every
# node refuses a revoked key.
#
# usage: access.sh [REQUESTS [ROUNDS [CERTIFICATES]]]    20000 requests for each row, 20 revoked keys,
#                                                        5 replaced certificates
# needs: ab (Debian: apache2-utils), curl, jq, openssl, python3
# makes: "Authentication" in results/api.md
set -euo pipefail
# shellcheck source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
need ab curl jq openssl python3

requests=${1:-20000}
KEDGE=${KEDGE:-$(release_binary kedge)}
export KEDGE_ADMIN_PASSWORD=correct-horse-7
work=$(mktemp -d)
node_pid=
trap 'if [ -n "$node_pid" ]; then stop_process "$node_pid" TERM; fi; rm -rf "$work"' EXIT

# rate URL HEADER: requests a second; fails when one is not answered with 200.
rate() {
  local report
  report=$(ab -q -k -c 16 -n "$requests" -H "$2" "$1/v2/user")
  if grep -q '^Non-2xx' <<<"$report"; then die "refused: ${2%%:*}"; fi
  sed -n 's/^Requests per second: *\([0-9]*\).*/\1/p' <<<"$report"
}

# column NAME: the four rates of the node that runs.
column() {
  local ask=(curl --silent --show-error --fail --insecure) until key token cookie
  until=$(date -u -d '+1 day' +%FT%TZ)
  key=$("${ask[@]}" -u "admin:$KEDGE_ADMIN_PASSWORD" -H 'content-type: application/json' \
    -d "{\"name\":\"$1\",\"expires_at\":\"$until\"}" "$node_url/v2/user/api-keys" | jq -r .value)
  token=$("${ask[@]}" -d "grant_type=password&username=admin&password=$KEDGE_ADMIN_PASSWORD" \
    "$node_url/v2/oauth/token" | jq -r .access_token)
  cookie=$("${ask[@]}" -D - -o /dev/null -H 'content-type: application/json' \
    -d "{\"username\":\"admin\",\"password\":\"$KEDGE_ADMIN_PASSWORD\"}" "$node_url/kedge/v1/session" |
    sed -n 's/^set-cookie: \([^;]*\);.*/\1/ip')
  rate "$node_url" "Authorization: Basic $(printf 'admin:%s' "$KEDGE_ADMIN_PASSWORD" | base64)"
  rate "$node_url" "Authorization: Bearer $key"
  rate "$node_url" "Authorization: Bearer $token"
  rate "$node_url" "Cookie: $cookie"
}

start_node "$KEDGE" "$work/plain" "$work/plain.log"
column plain >"$work/plain.txt"
stop_process "$node_pid" TERM
cat >"$work/tls.toml" <<TOML
[tls]
self_signed = true
TOML
start_node "$KEDGE" "$work/tls" "$work/tls.log" --config "$work/tls.toml"
column tls >"$work/tls.txt"
stop_process "$node_pid" TERM

certificates=${3:-5}
for number in $(seq 0 "$certificates"); do
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj "/CN=kedge-$number" \
    -addext subjectAltName=IP:127.0.0.1 -keyout "$work/$number.key" -out "$work/$number.crt" 2>/dev/null
done
cp "$work/0.crt" "$work/tls.crt"
cp "$work/0.key" "$work/tls.key"
cat >"$work/files.toml" <<TOML
[tls]
certificate_file = "$work/tls.crt"
key_file = "$work/tls.key"
TOML
start_node "$KEDGE" "$work/files" "$work/files.log" --config "$work/files.toml"
python3 "$benchmarks/access_certificates.py" "$node_url" "$work" "$certificates" >"$work/certificates.md" ||
  die "the certificate was not replaced without failures: $(cat "$work/certificates.md")"
stop_process "$node_pid" TERM
node_pid=

build=$(build_of "$KEDGE")
{
  echo "Each row measures $requests reads of \`/v2/user\` over 16 persistent connections, with the clients on the same"
  echo "machine. Values are requests per second."
  echo
  echo "| Credentials | HTTP | TLS |"
  echo "|---|---|---|"
  paste -d'|' <(printf '%s\n' 'Username and password' 'API key' 'Access token' 'Session') \
    "$work/plain.txt" "$work/tls.txt" | sed 's/^/| /; s/|/ | /g; s/$/ |/; s/^ | /|/'
} | publish access-throughput "$build"
publish access-certificates "$build" <"$work/certificates.md"
prove access-revocation revoke --rounds "${2:-20}"
