import { randomBytes } from 'node:crypto';
import { WireClientError } from '../connection/client-error.ts';
import type { PasswordLogin } from '../options.ts';
import {
  escapedName,
  gs2Header,
  isSameSecret,
  type ScramHash,
  scramIterationsMin,
  scramKeys,
  scramMac,
  scramNonceBytes,
  scramXor,
} from '../protocol/scram.ts';
import type { SaslMechanism, SaslSend } from './mechanism.ts';

/**
 * The most SCRAM iterations that a broker may ask for. Many more would keep this process busy. OWASP recommends
 * 600,000.
 */
const iterationsMax = 1_000_000;

/** Returns the SCRAM mechanism of RFC 5802. The broker has to prove that it knows the password too. */
export function scram(hash: ScramHash, login: PasswordLogin): SaslMechanism {
  return { name: `SCRAM-SHA-${hash.slice('sha'.length)}`, authenticate: (send) => exchange(hash, login, send) };
}

async function exchange(hash: ScramHash, { username, password }: PasswordLogin, send: SaslSend): Promise<void> {
  const clientNonce = randomBytes(scramNonceBytes).toString('base64url');
  const clientFirst = `n=${escapedName(username)},r=${clientNonce}`;
  const serverFirst = (await send(Buffer.from(gs2Header + clientFirst))).toString('utf8');
  const { nonce, salt, iterations } = challenge(serverFirst, clientNonce);
  const { clientKey, storedKey, serverKey } = await scramKeys(hash, { password, salt, iterations });
  const withoutProof = `c=${Buffer.from(gs2Header).toString('base64')},r=${nonce}`;
  const authMessage = `${clientFirst},${serverFirst},${withoutProof}`;
  const proof = scramXor(clientKey, scramMac(hash, storedKey, authMessage)).toString('base64');
  const serverFinal = (await send(Buffer.from(`${withoutProof},p=${proof}`))).toString('utf8');
  const [, signature = ''] = /^v=([A-Za-z0-9+/=]+)(?:,.*)?$/s.exec(serverFinal) ?? [];
  if (!isSameSecret(Buffer.from(signature, 'base64'), scramMac(hash, serverKey, authMessage))) {
    throw refused('the broker did not prove that it knows the password; it may be an impostor');
  }
}

function challenge(serverFirst: string, clientNonce: string): { nonce: string; salt: Buffer; iterations: number } {
  const [, nonce = '', salt = '', count = ''] =
    /^r=([\x21-\x2b\x2d-\x7e]+),s=([A-Za-z0-9+/=]+),i=([1-9][0-9]{0,9})(?:,.*)?$/s.exec(serverFirst) ?? [];
  if (!nonce.startsWith(clientNonce) || nonce.length === clientNonce.length) {
    throw refused('the broker sent a malformed SCRAM message');
  }
  const iterations = Number(count);
  if (iterations < scramIterationsMin || iterations > iterationsMax) {
    throw refused(
      `the broker asks for ${iterations} SCRAM iterations; ${scramIterationsMin} to ${iterationsMax} are allowed`,
    );
  }
  return { nonce, salt: Buffer.from(salt, 'base64'), iterations };
}

const refused = (message: string): WireClientError => new WireClientError('login-refused', message);
