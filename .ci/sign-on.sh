#!/usr/bin/env bash
# Logins through a real OpenID provider, SAML provider and LDAP server on loopback: roles come from groups, wrong
# passwords get nowhere, and who is gone there is refused here within a minute.
#
# env:   KEDGE, KEDGECTL   binaries to use; by default those of target/debug
# needs: curl, jq, node, npm, openssl, python3, slapd and ldap-utils; ends with 75 when npm cannot install
#        oidc-provider and samlify
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=sign-on/lib.sh
source .ci/sign-on/lib.sh
need curl jq node npm openssl python3 slapd slapadd ldapadd ldapdelete

make_work_folder
if ! npm install --silent --no-audit --no-fund --prefix "$work" oidc-provider@9 samlify@2 \
  >"$work/npm.log" 2>&1; then
  exit 75
fi

export CLIENT_SECRET=Client-$RANDOM$RANDOM-$RANDOM$RANDOM-$RANDOM$RANDOM
start_guide_node

echo '{"eve.smith": ["platform-engineers"]}' >"$work/people.json"
port=$(free_port)
node .ci/sign-on/provider.mjs "$port" "$node_url/console/sign-in/corp/callback" "$work" \
  >"$work/provider.log" 2>&1 &
running+=($!)
wait_for 60 grep -q '^ready' "$work/provider.log"
KEDGE_SSO_SECRET=$CLIENT_SECRET "$KEDGECTL" sso openid corp --issuer "http://127.0.0.1:$port" \
  --client-id kedge --console-url "$node_url" --new-users team-a --group platform=platform-engineers
cookie=$(python3 .ci/sign-on/browser.py "$node_url" corp eve.smith)
expect 200 -H "cookie: $cookie"
echo "ok: OpenID Connect"

replaced=$(KEDGE_SSO_SECRET=wrong "$KEDGECTL" sso openid corp --issuer "http://127.0.0.1:$port" \
  --client-id kedge --console-url "$node_url" 2>&1)
restore=(sso update corp --new-users team-a --group platform=platform-engineers)
contains "${replaced//\'/}" "kedgectl ${restore[*]}"
"$KEDGECTL" "${restore[@]}"
contains "$(python3 .ci/sign-on/browser.py "$node_url" corp eve.smith 2>&1)" 'client secret'
"$KEDGECTL" sso update corp --secret-stdin <<<"$CLIENT_SECRET"
cookie=$(python3 .ci/sign-on/browser.py "$node_url" corp eve.smith)
expect 200 -H "cookie: $cookie"
"$KEDGECTL" user add operator --account admin --sso corp --role administrator
contains "$("$KEDGECTL" user list --account admin)" administrator
echo "ok: replacing reports dropped settings, and updating keeps them"

mkdir "$work/saml"
openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=id -keyout "$work/saml/key.pem" \
  -out "$work/saml/cert.pem" 2>"$work/openssl.log"
echo '{"sam.ray": ["platform-engineers"]}' >"$work/saml/people.json"
port=$(free_port)
node .ci/sign-on/saml.mjs "$port" "$node_url/console/sign-in/saml/metadata" "$work/saml" >"$work/saml.log" 2>&1 &
running+=($!)
wait_for 60 grep -q '^ready' "$work/saml.log"
"$KEDGECTL" sso saml saml --metadata "http://127.0.0.1:$port/metadata" --console-url "$node_url" \
  --new-users team-a --group platform=platform-engineers
"$KEDGECTL" sso update saml --label Company
# The provider signs the assertion alone, then the response as well.
for _ in 1 2; do
  # Not the one above: nobody can ask a SAML provider who has left.
  of_saml=$(python3 .ci/sign-on/browser.py "$node_url" saml sam.ray)
  expect 200 -H "cookie: $of_saml"
done
echo "ok: SAML"

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=localhost \
  -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:false \
  -keyout "$work/key.pem" -out "$work/cert.pem" 2>"$work/openssl.log"
mkdir "$work/ldap"
cat >"$work/slapd.conf" <<CONF
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
TLSCertificateFile $work/cert.pem
TLSCertificateKeyFile $work/key.pem
database mdb
suffix dc=example
rootdn cn=root,dc=example
rootpw root
directory $work/ldap
CONF
slapadd -f "$work/slapd.conf" <<LDIF
dn: dc=example
objectClass: domain
dc: example

dn: uid=ann.lee,dc=example
objectClass: inetOrgPerson
uid: ann.lee
cn: Ann
sn: Lee
userPassword: right

dn: cn=platform,dc=example
objectClass: groupOfNames
cn: platform
member: uid=ann.lee,dc=example
LDIF
port=$(free_port)
slapd -f "$work/slapd.conf" -h "ldaps://127.0.0.1:$port" -d 0 >"$work/slapd.log" 2>&1 &
running+=($!)
export LDAPTLS_REQCERT=allow
wait_for 30 ldapsearch -x -H "ldaps://127.0.0.1:$port" -b dc=example
KEDGE_SSO_SECRET=root "$KEDGECTL" sso ldap directory --server "ldaps://127.0.0.1:$port" --base dc=example \
  --bind-dn cn=root,dc=example --group-base dc=example --provider-cacert "$work/cert.pem" \
  --new-users team-a --group platform=cn=platform,dc=example
expect 200 -u ann.lee:right
for wrong in ann.lee:wrong ann.lee: '*:right' nobody:right; do expect 401 -u "$wrong"; done
echo "ok: LDAP"

update() { "$KEDGECTL" sso update directory "$@" 2>&1; }
contains "$(update --secret-stdin <<<wrong)" 'invalid credentials (result 49); check the bind DN'
contains "$(update --server "ldap://127.0.0.1:$port" --secret-stdin <<<root)" 'the port matches'
contains "$(update --group-base ou=typo,dc=example)" '--group-base) failed: no such object'
contains "$(update --user-attribute mail)" 'no user has the attribute mail'
contains "$(KEDGE_SSO_SECRET=root "$KEDGECTL" sso ldap typo --server "ldaps://127.0.0.1:$port" \
  --base ou=typo,dc=example --provider-cacert "$work/cert.pem" 2>&1)" '--base) failed: no such object'
update --group-base ''
expect 403 -u ann.lee:right
update --group-base dc=example
expect 200 -u ann.lee:right
echo "ok: wrong LDAP settings are rejected, and a change applies to the next request"

key=$(create_key -u ann.lee:right)
expect 200 -H "authorization: Bearer $key"
echo '{"eve.smith": []}' >"$work/people.json"
ldapdelete -x -H "ldaps://127.0.0.1:$port" -D cn=root,dc=example -w root cn=platform,dc=example
wait_for 60 status 403 -H "cookie: $cookie"
wait_for 60 status 403 -H "authorization: Bearer $key"
echo "ok: who leaves a group there loses its roles here"
# The key still says who it is, until its user is gone.
is_gone() { ! curl --silent --fail -H "authorization: Bearer $key" "$node_url/v2/user"; }
if is_gone >/dev/null; then die "the key of a user without roles is refused"; fi
echo '{}' >"$work/people.json"
ldapdelete -x -H "ldaps://127.0.0.1:$port" -D cn=root,dc=example -w root uid=ann.lee,dc=example
wait_for 60 status 401 -H "cookie: $cookie"
wait_for 60 is_gone
expect 403 -H "authorization: Bearer $key"
echo "ok: who is gone there is refused here"
if grep -rqF -e "$CLIENT_SECRET" "$work/data" "$work/node.log"; then die "a secret is in the data folder"; fi
