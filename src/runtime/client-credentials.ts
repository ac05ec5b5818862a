import type { Clock } from './clock.ts';
import { sendRequest } from './http-request.ts';
import { jwtExpiryMs, type Token, TokenError, TokenSource, tokenBytesMax } from './token-source.ts';

/** An OAuth client. The fields are read at each request, so they may be getters. */
export interface ClientCredentials {
  readonly tokenUrl: string;
  /** The client's id. */
  readonly username: string;
  /** The client's secret. */
  readonly password: string;
  /** The scopes to ask for, separated by spaces. */
  readonly scope?: string | undefined;
  /** Certificates in PEM format to trust at `tokenUrl` instead of those that Node.js trusts. */
  readonly tokenCa?: string | undefined;
}

interface Answer {
  readonly status: number;
  readonly fields: Readonly<Record<string, unknown>>;
}

/**
 * The size limit of a response. It allows for several tokens, because a response may have others besides the access
 * token.
 */
const responseBytesMax = 4 * tokenBytesMax;
const unstatedLifetimeMs = 5 * 60_000;
/** The error codes of RFC 6749, section 5.2. No other text of a response is shown, because it may quote the request. */
const errorCodes: readonly unknown[] = [
  'invalid_request',
  'invalid_client',
  'invalid_grant',
  'unauthorized_client',
  'unsupported_grant_type',
  'invalid_scope',
  'access_denied',
];

/** Returns a source of tokens that uses OAuth's client credentials grant (RFC 6749, section 4.4). */
export function clientCredentialsTokens(client: ClientCredentials, clock: Clock): TokenSource {
  // Messages name the URL without its query, which may contain a secret.
  const { origin, pathname } = new URL(client.tokenUrl);
  return new TokenSource(`${origin}${pathname}`, (signal) => requestToken(client, clock, signal), clock);
}

async function requestToken(client: ClientCredentials, clock: Clock, signal: AbortSignal): Promise<Token> {
  const { username, password } = client;
  const askedAtMs = clock.nowMs();
  const encoded = `${encodeURIComponent(username)}:${encodeURIComponent(password)}`;
  const literal = `${username}:${password}`;
  let answer = await post(client, encoded, signal);
  // The RFC requires the id and the secret to be URL-encoded. Some servers do not decode them, so retry without the
  // encoding.
  if (isRefusal(answer) && literal !== encoded) answer = await post(client, literal, signal);
  const { access_token: value, expires_in: seconds, error } = answer.fields;
  if (answer.status !== 200) {
    const code = errorCodes.includes(error) ? ` (${error})` : '';
    const advice = isRefusal(answer) ? '; check the id, the secret and the scope of the client' : '';
    throw new TokenError(`it returned status ${answer.status}${code}${advice}`, { isRefusal: isRefusal(answer) });
  }
  if (typeof value !== 'string') throw new TokenError('its response is not JSON with an access_token');
  // Some servers send the number as a string.
  const lifetimeMs = Number.parseFloat(String(seconds)) * 1_000;
  if (Number.isFinite(lifetimeMs)) return { value, expiresAtMs: askedAtMs + lifetimeMs };
  return Number.isFinite(jwtExpiryMs(value)) ? { value } : { value, expiresAtMs: askedAtMs + unstatedLifetimeMs };
}

function isRefusal({ status }: Answer): boolean {
  return status === 400 || status === 401 || status === 403;
}

async function post(client: ClientCredentials, auth: string, signal: AbortSignal): Promise<Answer> {
  const { tokenUrl, scope, tokenCa: ca } = client;
  const form = new URLSearchParams({ grant_type: 'client_credentials', ...(scope && { scope }) });
  const headers = { accept: 'application/json', 'content-type': 'application/x-www-form-urlencoded' };
  const options = { method: 'POST', agent: false, auth, headers, signal, ...(ca && { ca }) };
  const { status, body } = await sendRequest(tokenUrl, { ...options, body: form.toString(), responseBytesMax });
  if (body === undefined) throw new TokenError(`its response has more than ${responseBytesMax} bytes`);
  return { status, fields: fieldsOf(body.toString('utf8')) };
}

function fieldsOf(body: string): Answer['fields'] {
  try {
    return JSON.parse(body) ?? {};
  } catch {
    // Drop the parser's error, because its message would quote the body, which may contain a token.
    return {};
  }
}
