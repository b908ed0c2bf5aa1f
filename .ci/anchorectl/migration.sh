#!/usr/bin/env bash
# Runs the shell blocks of docs/guides/migrate-from-anchore.md over TLS. A second kedge node takes the place of
# Anchore. The script replaces the host names and the secret's name, and exports the printed API key.
#
# env:   KEDGE, KEDGECTL, MKIMAGE   binaries to use (default: those in target/debug)
# needs: docker-registry, skopeo, jq, curl, openssl, htpasswd (apache2-utils)
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=../../benchmarks/lib.sh
source benchmarks/lib.sh
need cargo docker-registry skopeo jq curl openssl htpasswd

root=$PWD debug=$(target_dir)/debug work=$(mktemp -d) registry=127.0.0.1:$(free_port) pids=() node_pid=
cleanup() {
  for pid in "${pids[@]}" $node_pid; do stop_process "$pid" KILL; done
  rm -rf "$work"
}
trap cleanup EXIT
mkdir "$work/bin"
ln -s "$(realpath "${KEDGECTL:-$debug/kedgectl}")" "$work/bin/kedgectl"
cd "$work"
unset "${!ANCHORECTL_@}" "${!KEDGE_@}"
secret=Canary-$RANDOM$RANDOM-$RANDOM$RANDOM
export PATH=$work/bin:$PATH HOME=$work XDG_CONFIG_HOME=$work/config XDG_CACHE_HOME=$work/cache
export SSL_CERT_FILE=$work/ca.pem CURL_CA_BUNDLE=$work/ca.pem KEDGE_FEEDS_MIRROR=$root/.ci/e2e/feeds
export KEDGE_ADMIN_PASSWORD=$secret ANCHORE_PASSWORD=$secret
echo "$secret" >password.txt

certificate() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 "$@" 2>openssl.log; }
certificate -subj /CN=ca -keyout ca.key -out ca.pem
certificate -subj /CN=server -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE \
  -CA ca.pem -CAkey ca.key -keyout tls.key -out tls.crt
htpasswd -Bin bot <password.txt >users
cat >registry.yaml <<YAML
version: 0.1
storage: {filesystem: {rootdirectory: $work/registry}}
http: {addr: "$registry", tls: {certificate: tls.crt, key: tls.key}}
auth: {htpasswd: {realm: test, path: users}}
YAML
docker-registry serve registry.yaml >registry.log 2>&1 &
pids+=($!)
curl -s --retry 30 --retry-delay 1 --retry-connrefused "https://$registry/" >/dev/null
"${MKIMAGE:-$debug/mkimage}" image --layer "$root/.ci/e2e/root" >/dev/null
skopeo copy -q --dest-creds "bot:$secret" oci:image "docker://$registry/shop/web:1"

printf '[tls]\ncertificate_file = "%s/tls.crt"\nkey_file = "%s/tls.key"\n' "$work" "$work" >kedge.toml
log_in_to_new_node() {
  start_node "${KEDGE:-$debug/kedge}" "$work/$1" "$work/$1.log" --config kedge.toml --peer-listen "127.0.0.1:$(free_port)"
  kedgectl login "$node_url" --username admin --password-stdin <password.txt
}
log_in_to_new_node source
pids+=("$node_pid") source_url=$node_url
kedgectl account add team-a
kedgectl --account team-a registry add "$registry" --username bot --password-stdin <password.txt
kedgectl policy init | jq '.id = "copied" | (.. | objects | select(.gate).action) = "WARN"' >source.json
kedgectl --account team-a policy add source.json --activate
kedgectl --account team-a image add "$registry/shop/web:1" --wait
log_in_to_new_node target
kedgectl migrate "$source_url" preview --write-only
variable=$(sed -n 's/^ *env: //p' preview/accounts/team-a/registries/*)

# shellcheck disable=SC2016 # The backticks are Markdown, and guide.sh expands the substitution.
sed -n '/```sh/,/```$/{/```/!p}' "$root/docs/guides/migrate-from-anchore.md" |
  sed -e "s|https://anchore.example.com|$source_url|; s|registry.example.com|$registry|" \
    -e "s|SECRET_NAME_FROM_THE_REPORT|$variable|" \
    -e 's|^kedgectl integration add ci .*|export $(& \| grep ^KEDGE_)|' >guide.sh
if grep example.com guide.sh; then die "the guide has a host that this script does not replace"; fi
bash -euo pipefail guide.sh </dev/null >output 2>&1 || die "the guide failed: $(tail -n 20 output)"
for expected in "$variable" 'verdict is equal for 1 of 1' CVE-2026-990001 '^Policy ID: copied$' '^Evaluation: pass$'; do
  grep -q "$expected" output || die "the guide did not print $expected"
done
echo "ok: the migration guide"
