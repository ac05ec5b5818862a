// Logs in by authorization code with PKCE. The tokens stay in this tab.
import * as oauth from 'oauth4webapi';
import settings from './settings.js';

const issuer = new URL(settings.issuer);
const client = { client_id: 'page' };
const home = `${location.origin}/`;
// Only a provider on this machine may do without TLS.
const options = { [oauth.allowInsecureRequests]: issuer.hostname === 'localhost' };
const server = await oauth.processDiscoveryResponse(issuer, await oauth.discoveryRequest(issuer, options));

const load = (name) => JSON.parse(sessionStorage.getItem(name));
const save = (name, value) => sessionStorage.setItem(name, JSON.stringify(value));
let renewal;

/** Resolves with the user's claims. If nobody is logged in, it leaves the page for the provider. */
export async function logIn() {
  const answer = new URLSearchParams(location.search);
  if (answer.has('state')) await finishLogin(answer);
  const user = load('user') ?? (await beginLogin());
  // After a logout, the back button must not bring back a page that still has the rows and the token.
  addEventListener('pageshow', () => {
    if (load('user')?.sub !== user.sub) location.reload();
  });
  return user;
}

/** The web client calls this for each request. Calls that find the token about to expire share one renewal. */
export async function currentToken() {
  if (load('tokens')?.renewAtMs <= Date.now()) {
    renewal ??= renew().finally(() => {
      renewal = undefined;
    });
    await renewal;
  }
  return load('tokens')?.access_token;
}

async function renew() {
  const tokens = load('tokens');
  const response = await oauth.refreshTokenGrantRequest(server, client, oauth.None(), tokens.refresh_token, options);
  // The provider has ended the session.
  if (response.status === 400) return beginLogin();
  saveTokens({ ...tokens, ...(await oauth.processRefreshTokenResponse(server, client, response)) });
}

function saveTokens(tokens) {
  save('tokens', { ...tokens, renewAtMs: Date.now() + (tokens.expires_in - 10) * 1000 });
}

export function logOut() {
  sessionStorage.clear();
  leaveFor(server.end_session_endpoint, { post_logout_redirect_uri: home });
}

async function beginLogin() {
  const state = oauth.generateRandomState();
  const verifier = oauth.generateRandomCodeVerifier();
  sessionStorage.clear();
  save('attempt', { state, verifier, page: location.href });
  leaveFor(server.authorization_endpoint, {
    response_type: 'code',
    scope: 'openid profile',
    redirect_uri: home,
    state,
    code_challenge: await oauth.calculatePKCECodeChallenge(verifier),
    code_challenge_method: 'S256',
  });
  // Nothing more happens on this page.
  return new Promise(() => {});
}

async function finishLogin(answer) {
  const attempt = load('attempt');
  sessionStorage.removeItem('attempt');
  history.replaceState(null, '', attempt?.page ?? home);
  if (attempt === null) return;
  const code = oauth.validateAuthResponse(server, client, answer, attempt.state);
  const sent = oauth.authorizationCodeGrantRequest(server, client, oauth.None(), code, home, attempt.verifier, options);
  const tokens = await oauth.processAuthorizationCodeResponse(server, client, await sent);
  saveTokens(tokens);
  save('user', oauth.getValidatedIdTokenClaims(tokens));
}

function leaveFor(endpoint, parameters) {
  const url = new URL(endpoint);
  for (const [name, value] of Object.entries({ ...client, ...parameters })) url.searchParams.set(name, value);
  location.replace(url);
}
