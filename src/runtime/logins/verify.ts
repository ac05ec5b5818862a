import type { Login } from '../access.ts';
import { type Claims, claimOf, isClaimValue } from '../claims.ts';
import type { Clock } from '../clock.ts';
import { BitacoraError } from '../errors.ts';
import { onDemand } from '../on-demand.ts';
import { withCommas } from '../with-commas.ts';
import type { IssuerKeys } from './keys.ts';
import type { IssuerSettings } from './settings.ts';

/** The size limit of a JWT. All protocols of a node accept a token of this size. */
export const jwtBytesMax = 16 * 1024;
/** The tolerance for an issuer whose clock is ahead: a token's `nbf` and `iat` may be this far in the future. */
const skewMs = 60_000;
/** Only asymmetric algorithms are allowed. With a symmetric one, everybody who knows a public key could sign. */
const algorithms = [
  ...['RS', 'PS', 'ES'].flatMap((kind) => [256, 384, 512].map((bits) => kind + bits)),
  'EdDSA',
  'Ed25519',
];

const loadJose = onDemand(() => import('jose'));

export interface Issuer extends IssuerSettings {
  readonly keys: IssuerKeys;
}

export interface Signed {
  readonly login: Login;
  readonly keys: IssuerKeys;
  /** The name in `keys.all` of the key that has signed the token. */
  readonly signer: string;
}

/**
 * Verifies a JWT. Rejects with `login_required` or `issuer_unavailable`, and never quotes the token. If `mayWait` is
 * false, it uses only the keys that are already known, and does not wait for a fetch.
 */
export async function verifyJwt(
  jwt: string,
  issuers: readonly Issuer[],
  clock: Clock,
  mayWait: boolean,
): Promise<Signed> {
  if (jwt.length > jwtBytesMax) throw invalidToken(`A JWT may have up to ${withCommas(jwtBytesMax)} bytes.`);
  const jose = await loadJose();
  let header: { readonly alg?: string; readonly kid?: string };
  let claims: Claims;
  try {
    header = jose.decodeProtectedHeader(jwt);
    claims = jose.decodeJwt(jwt);
  } catch {
    throw invalidToken('It is not a signed JWT.');
  }
  // Refuse "crit", because it can enable the extension "b64". The signature would then cover other claims than those
  // that were decoded here.
  if (!algorithms.includes(header.alg!) || 'crit' in header) {
    throw invalidToken(`A JWT must have no "crit", and be signed with one of ${algorithms.join(', ')}.`);
  }
  const issuer = issuers.find(({ url }) => url === claims.iss);
  if (issuer === undefined) {
    const cause = `The token names the issuer ${quoted(claims.iss)}.`;
    throw invalidToken('Its claim "iss" is not the url of an issuer of this node.', cause);
  }
  // Check the claims before the signature, so that expired tokens and those of other applications do not make the node
  // fetch the issuer's keys.
  const login = loginOf(claims, issuer, clock.nowMs());
  const { keys } = issuer;
  const tried = new Set<string>();
  const findSigner = async (): Promise<string | undefined> => {
    for (const [name, key] of keys.all) {
      if (tried.has(name) || (key.kid !== undefined && header.kid !== undefined && key.kid !== header.kid)) continue;
      tried.add(name);
      if (await jose.compactVerify(jwt, key as object, { algorithms }).catch(() => false)) return name;
    }
    return undefined;
  };
  const isKnown = header.kid !== undefined && [...keys.all.values()].some(({ kid }) => kid === header.kid);
  // Decide whether the token may be signed with a key that the issuer published after the node last fetched its keys.
  // Only a recently issued token can be. The margin allows for an issuer whose clock is behind.
  const mayBeNew = !isKnown && Number(claims.iat ?? Number.POSITIVE_INFINITY) * 1_000 > clock.nowMs() - 2 * skewMs;
  let signer = await findSigner();
  // Wait for a fetch in progress. If that does not find the key, fetch again, because it may have begun before the
  // issuer published the key.
  if (mayWait) signer ??= (await keys.fetched?.then(findSigner)) ?? (await keys.lookForNew(mayBeNew).then(findSigner));
  if (signer !== undefined) return { login, keys, signer };
  if (isKnown || (mayWait && !keys.hasFailed)) throw invalidToken('No key of its issuer has signed it.');
  const detail = mayWait
    ? `The node cannot read the keys of issuer "${issuer.name}", and its log says why. Try again.`
    : `Too many requests wait for the keys of issuer "${issuer.name}". Try again.`;
  throw new BitacoraError('issuer_unavailable', detail);
}

function loginOf(claims: Claims, { name, audience, audienceClaim = 'aud' }: IssuerSettings, nowMs: number): Login {
  const { aud, exp, nbf = 0, iat = 0, sub } = claims;
  // A token with "aud" is judged by it, or a token that the same client got for another API would log in.
  const claim = aud === undefined ? audienceClaim : 'aud';
  const found = claimOf(claims, claim);
  if (![audience].flat().some((each) => [found].flat().includes(each))) {
    const cause = `The node expects the audience ${quoted(audience)}, and the token has ${quoted(found)}.`;
    throw invalidToken(`Its claim "${claim}" lacks the audience that this node has for issuer "${name}".`, cause);
  }
  if (![exp, nbf, iat].every(Number.isFinite)) {
    throw invalidToken('It needs the claim "exp". That claim, "nbf" and "iat" must be numbers.');
  }
  // The claim "sub" must be short and printable, because it is copied into log lines, errors and the headers of
  // records.
  if (typeof sub !== 'string' || !/^[^\p{Cc}\p{Cs}]+$/u.test(sub) || Buffer.byteLength(sub) > 255) {
    throw invalidToken('Its claim "sub" must be a printable text of 1 to 255 bytes.');
  }
  const expiresAtMs = (exp as number) * 1_000;
  if (nowMs >= expiresAtMs) throw expiredToken();
  if (Math.max(nbf as number, iat as number) * 1_000 > nowMs + skewMs) {
    throw invalidToken('Its time has not come yet. Check the clocks of the node and the issuer.');
  }
  return { issuer: name, claims, expiresAtMs };
}

/** Quotes a claim for the log. It truncates the claim, because anybody can send a token with claims of any length. */
function quoted(claim: unknown): string {
  const texts = [claim].flat().filter(isClaimValue);
  return texts.length === 0 ? 'none' : JSON.stringify(texts.join(', ').slice(0, 120));
}

/** Returns the error for an invalid token. The client sees `reason`, while `cause` appears only in the log. */
export function invalidToken(reason: string, cause?: string): BitacoraError {
  return new BitacoraError('login_required', `The token is not valid. ${reason}`, { cause, facts: { reason } });
}

export function expiredToken(): BitacoraError {
  return new BitacoraError('login_required', 'The token has expired. Log in with a new one.');
}
