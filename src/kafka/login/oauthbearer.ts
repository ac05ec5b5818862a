import { readFile, stat } from 'node:fs/promises';
import { clientCredentialsTokens } from '../../runtime/client-credentials.ts';
import type { Clock } from '../../runtime/clock.ts';
import { decodeLoosely } from '../../runtime/text-file.ts';
import { TokenError, TokenSource, tokenBytesMax } from '../../runtime/token-source.ts';
import { WireClientError } from '../connection/client-error.ts';
import type { OAuthLogin, SaslExtensions } from '../options.ts';
import type { SaslMechanism, SaslSend } from './mechanism.ts';

const separator = '\x01';
const refusalCharactersMax = 500;

/** Returns the OAUTHBEARER mechanism of RFC 7628, with Kafka's extensions (KIP-342). */
export function oauthBearer(login: OAuthLogin, clock: Clock): SaslMechanism {
  return bearerMechanism(tokensOf(login, clock), login.extensions);
}

export function bearerMechanism(tokens: TokenSource, extensions: SaslExtensions = {}): SaslMechanism {
  const pairs = Object.entries(extensions).map(([name, value]) => `${name}=${value}`);
  let hasLoggedIn = false;
  // Once a login has worked, the settings are right. A later refusal counts as temporary, because the next token may be
  // accepted.
  const refusalKind = () => (hasLoggedIn ? 'unreachable' : 'login-refused');
  return {
    name: 'OAUTHBEARER',
    keepFresh: (logger) => tokens.keepFresh(logger),
    authenticate: async (send) => {
      const token = await tokens.get().catch((cause: TokenError) => {
        throw new WireClientError(cause.isRefusal ? refusalKind() : 'unreachable', cause.message, { cause });
      });
      const message = ['n,,', `auth=Bearer ${token}`, ...pairs, '', ''].join(separator);
      const refusal = await refusalOf(Buffer.from(message), send);
      if (refusal === undefined) {
        hasLoggedIn = true;
        return;
      }
      tokens.refused(token);
      const reason = refusal.replaceAll(token, '(hidden)').slice(0, refusalCharactersMax);
      throw new WireClientError(refusalKind(), `the token was refused: ${reason}`);
    },
  };
}

/** Sends the message. Returns the broker's reason for refusing it, or undefined if the broker accepts it. */
async function refusalOf(message: Buffer, send: SaslSend): Promise<string | undefined> {
  try {
    const answer = await send(message);
    if (answer.length === 0) return undefined;
    // A non-empty answer is a refusal. RFC 7628 requires the client to acknowledge it, after which the broker fails the
    // login.
    await send(Buffer.from(separator)).catch(() => undefined);
    return answer.toString('utf8');
  } catch (error) {
    if (error instanceof WireClientError && error.kind === 'login-refused') return error.message;
    throw error;
  }
}

function tokensOf(login: OAuthLogin, clock: Clock): TokenSource {
  if ('tokenUrl' in login && login.tokenUrl) return clientCredentialsTokens(login, clock);
  if ('token' in login && login.token) return new TokenSource('the token function', login.token, clock);
  const { tokenFile } = login as { readonly tokenFile: string };
  return new TokenSource(tokenFile, () => readToken(tokenFile), clock);
}

async function readToken(path: string): Promise<string> {
  const file = await stat(path);
  if (!file.isFile() || file.size > tokenBytesMax) {
    throw new TokenError(`expected a file of at most ${tokenBytesMax} bytes`);
  }
  return decodeLoosely(await readFile(path)).trim();
}
