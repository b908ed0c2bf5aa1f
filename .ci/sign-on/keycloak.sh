#!/usr/bin/env bash
# Tests realm roles, client roles and disabled users with Keycloak's default mappers, on loopback.
#
# env:   KEDGE, KEDGECTL   binaries to use (default: those in target/debug)
# needs: curl, jq, python3, Java 25, and Maven to download Keycloak
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=lib.sh
source .ci/sign-on/lib.sh
need curl jq python3 java mvn
make_work_folder

mvn --quiet --batch-mode dependency:copy -Dartifact=org.keycloak:keycloak-quarkus-dist:26.7.3:tar.gz \
  -DoutputDirectory="$work" >"$work/maven.log" 2>&1 || {
  echo "!!! SKIPPED: Maven cannot download Keycloak; check Maven's repository settings"
  exit 75
}
mkdir "$work/keycloak"
tar -xf "$work"/keycloak-*.tar.gz -C "$work/keycloak" --strip-components 1
port=$(free_port)
url=http://127.0.0.1:$port
export KC_BOOTSTRAP_ADMIN_USERNAME=admin KC_BOOTSTRAP_ADMIN_PASSWORD=Admin-$RANDOM$RANDOM
JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1 "$work/keycloak/bin/kc.sh" start-dev --http-host 127.0.0.1 \
  --http-port "$port" >"$work/keycloak.log" 2>&1 &
running+=($!)
wait_for 400 grep -q 'Listening on' "$work/keycloak.log"
start_guide_node
export KEDGE_SSO_SECRET=Client-$RANDOM$RANDOM

admin() { # METHOD PATH, with the body on standard input
  local token
  token=$(curl --silent --fail -d 'grant_type=password&client_id=admin-cli&username=admin' \
    -d "password=$KC_BOOTSTRAP_ADMIN_PASSWORD" "$url/realms/master/protocol/openid-connect/token" |
    jq -r .access_token)
  curl --silent --fail-with-body -X "$1" -H "authorization: Bearer $token" --json @- "$url/admin/realms$2"
}
jq -n --arg redirect "$node_url/console/sign-in/corp/callback" '
  def user($name): {id: $name, username: $name, enabled: true, firstName: "Test", lastName: "User",
    email: "\($name)@example.com", emailVerified: true, realmRoles: ["default-roles-corp"],
    credentials: [{type: "password", value: "any"}]};
  {realm: "corp", enabled: true,
   clients: [{clientId: "console", secret: env.KEDGE_SSO_SECRET, redirectUris: [$redirect]}],
   roles: {realm: [{name: "platform-engineers"}], client: {console: [{name: "platform-engineers"}]}},
   users: [(user("li") | .realmRoles += ["platform-engineers"]),
           (user("wu") | .clientRoles = {console: ["platform-engineers"]})]}' | admin POST ''

configure() { # GROUPS_CLAIM FLAG…
  "$KEDGECTL" sso openid corp --issuer "$url/realms/corp" --client-id console --console-url "$node_url" \
    --new-users team-a --group platform=platform-engineers --groups-claim "$@"
}
log_in() { python3 .ci/sign-on/browser.py "$node_url" corp "$1"; }
configure realm_access.roles
with_realm_role="cookie: $(log_in li)"
with_client_role="cookie: $(log_in wu)"
expect 200 -H "$with_realm_role"
expect 403 -H "$with_client_role"
contains "$(curl --silent --location -H "$with_client_role" "$node_url/console/")" 'You have no role'
echo "ok: realm roles"

configure realm_access.roles --domain example.org
contains "$(log_in li 2>&1)" 'example.com is not allowed'
configure resource_access.console.roles --any-domain
expect 403 -H "cookie: $(log_in li)"
echo '{"enabled": false}' | admin PUT /corp/users/li
wait_for 90 status 200 -H "$with_client_role"
wait_for 90 status 401 -H "$with_realm_role"
echo "ok: domains, client roles after a refresh, and disabled users"
