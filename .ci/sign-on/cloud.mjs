// Mocks Entra ID (issuer /entra) and Google (issuer /google) on loopback. The authorization code is a
// JSON object with the user's claims. If FOLDER/error exists, Entra ID rejects a refresh with the
// AADSTS code in that file. actors/clients/identity/tests/it/vendors.rs names the sources of the responses.
//
// usage: node cloud.mjs PORT FOLDER
import { generateKeyPairSync, sign } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

const [port, folder] = process.argv.slice(2);
const host = `127.0.0.1:${port}`;
const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
const encode = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');
const discovery = {
  entra: { authorization_endpoint: `http://${host}/authorize`, msgraph_host: host },
  google: { authorization_endpoint: 'https://accounts.google.com/o/oauth2/v2/auth' },
};

function respond(path, body) {
  if (path === '/v1.0/me/checkMemberGroups') return { value: JSON.parse(body).groupIds };
  const [, vendor, endpoint] = path.split('/');
  const issuer = `http://${host}/${vendor}`;
  if (endpoint === 'keys') return { keys: [publicKey.export({ format: 'jwk' })] };
  if (endpoint !== 'token') {
    return { issuer, token_endpoint: `${issuer}/token`, jwks_uri: `${issuer}/keys`, ...discovery[vendor] };
  }
  const form = new URLSearchParams(body);
  if (vendor === 'entra' && form.has('refresh_token') && existsSync(`${folder}/error`)) {
    return { error: 'invalid_grant', error_codes: [Number(readFileSync(`${folder}/error`))] };
  }
  const grant = form.get('code') ?? form.get('refresh_token');
  const iat = Math.floor(Date.now() / 1000);
  const claims = { iss: issuer, aud: 'CLIENT_ID', iat, exp: iat + 3600, ...JSON.parse(grant) };
  const signed = `${encode({ alg: 'RS256' })}.${encode(claims)}`;
  const signature = sign('sha256', Buffer.from(signed), privateKey).toString('base64url');
  return { id_token: `${signed}.${signature}`, access_token: 'opaque', refresh_token: grant };
}

createServer(async (request, response) => {
  const result = respond(request.url, await text(request));
  response.writeHead(result.error ? 400 : 200, { 'content-type': 'application/json' });
  response.end(JSON.stringify(result));
}).listen(Number(port), '127.0.0.1', () => console.log('ready'));
