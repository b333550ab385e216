// Runs oidc-provider for tests/e2e/oidc_provider.py. Arguments: the node_modules folder and the settings in JSON.
// Prints the issuer when it listens. /test/state reads the counters and, with PUT, replaces the users.
// PUT /test/quirks imitates other providers.
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';

const settings = JSON.parse(process.argv[3]);
console.info = console.error; // The provider's notices must stay off stdout.
const { default: Provider } = await import(pathToFileURL(`${process.argv[2]}/oidc-provider/lib/index.js`));

const server = settings.certificate
  ? https.createServer({ cert: readFileSync(settings.certificate), key: readFileSync(settings.key) })
  : http.createServer();
await new Promise((resolve) => server.listen(settings.port, settings.address, resolve));
const issuer = `${settings.certificate ? 'https' : 'http'}://${settings.name}:${server.address().port}`;

// The default pages load fonts from the internet.
const page = (body) => `<!DOCTYPE html><html lang="en"><title>Test provider</title><body>${body}</body></html>`;
const withButton = (form, id, extra = '') => page(`${form}<button type="submit" form="${id}" ${extra}>Continue</button>`);
const LOGIN = page('<form method="post"><input name="login" aria-label="User"><button type="submit">Sign in</button></form>');

let users = settings.users;
let quirks = [];
const grants = {};
const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048, privateKeyEncoding: { format: 'jwk' } });
const provider = new Provider(issuer, {
  clients: settings.clients,
  clientAuthMethods: settings.auth_methods,
  jwks: { keys: [privateKey] },
  cookies: { keys: [randomBytes(32).toString('hex')] },
  claims: { email: ['email', 'email_verified'], profile: ['name', 'preferred_username'], groups: ['groups', 'https://example.com/roles', 'user.role'] },
  acrValues: ['mfa'],
  ...(settings.full_id_tokens && { conformIdTokenClaims: false }),
  clockTolerance: 0,
  pkce: { required: () => true },
  ttl: { IdToken: settings.token_seconds, AccessToken: settings.token_seconds, RefreshToken: settings.refresh_seconds },
  issueRefreshToken: (ctx, client) => client.grantTypeAllowed('refresh_token'),
  rotateRefreshToken: settings.rotate,
  findAccount: (ctx, sub) => users[sub] && { accountId: sub, claims: () => ({ ...users[sub], sub }) },
  renderError: (ctx, out) => { ctx.body = out; },
  features: {
    devInteractions: { enabled: false },
    claimsParameter: { enabled: true },
    rpInitiatedLogout: {
      logoutSource: (ctx, form) => { ctx.body = withButton(form, 'op.logoutForm', 'name="logout" value="yes"'); },
      postLogoutSuccessSource: (ctx) => { ctx.body = page('Signed out'); },
    },
    deviceFlow: {
      enabled: settings.device,
      userCodeInputSource: (ctx, form, out, error) => { ctx.body = error ? page('Rejected') : withButton(form, 'op.deviceInputForm'); },
      userCodeConfirmSource: (ctx, form) => { ctx.body = withButton(form, 'op.deviceConfirmForm'); },
      successSource: (ctx) => { ctx.body = page('Signed in'); },
    },
  },
});

provider.use(async (ctx, next) => {
  await next();
  if (ctx.oidc?.route === 'device_authorization' && ctx.status === 200) ctx.body.interval = 1;
  if (ctx.oidc?.route !== 'token') return;
  const name = ctx.status === 200 ? ctx.oidc.params.grant_type : ctx.body.error;
  grants[name] = (grants[name] ?? 0) + 1;
  if (name === 'refresh_token' && quirks.includes('refresh without ID token')) delete ctx.body.id_token;
  if (name === 'invalid_client' && quirks.includes('access_denied')) ctx.body = { error: 'access_denied' };
});

async function interact(request, response) {
  const { params, session } = await provider.interactionDetails(request, response);
  if (!session && request.method === 'GET') return response.setHeader('content-type', 'text/html').end(LOGIN);
  const accountId = session?.accountId ?? new URLSearchParams(await text(request)).get('login');
  if (!users[accountId]) {
    return provider.interactionFinished(request, response, { error: 'access_denied', error_description: 'unknown user' });
  }
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  if (params.claims) grant.addOIDCClaims(Object.keys(JSON.parse(params.claims).id_token));
  const login = { accountId, acr: users[accountId].acr };
  return provider.interactionFinished(request, response, { login, consent: { grantId: await grant.save() } });
}

// Cancels out the provider's decoding.
function takeCredentialsLiterally(headers) {
  if (!headers.authorization?.startsWith('Basic ')) return;
  const [id, ...secret] = atob(headers.authorization.slice('Basic '.length)).split(':');
  if (settings.literal_clients.includes(id)) headers.authorization = `Basic ${btoa(`${id}:${encodeURIComponent(secret.join(':'))}`)}`;
}

const DISCOVERY = '/.well-known/openid-configuration';
const serve = provider.callback();
server.on('request', async (request, response) => {
  takeCredentialsLiterally(request.headers);
  if (request.url.startsWith('/interaction/')) {
    await interact(request, response).catch((error) => response.writeHead(400).end(String(error)));
  } else if (request.url === '/test/state') {
    if (request.method === 'PUT') users = JSON.parse(await text(request));
    response.end(JSON.stringify(grants));
  } else if (request.url === '/test/quirks') {
    quirks = JSON.parse(await text(request));
    response.end();
  } else if (request.url === '/me' && quirks.includes('UserInfo outage')) {
    response.writeHead(503).end();
  } else if (request.url === DISCOVERY && settings.discovery_path) {
    response.writeHead(404).end();
  } else {
    if (request.url === settings.discovery_path) request.url = DISCOVERY;
    serve(request, response);
  }
});
console.log(issuer);
