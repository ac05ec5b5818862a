import { randomBytes } from 'node:crypto';
import { KafkaError } from '../../../src/kafka/protocol/errors.ts';
import {
  isSameSecret,
  type ScramHash,
  scramDigest,
  scramIterationsMin,
  scramKeys,
  scramMac,
  scramXor,
  unescapedName,
} from '../../../src/kafka/protocol/scram.ts';

const refused = (): KafkaError => new KafkaError('SASL_AUTHENTICATION_FAILED', 'wrong user or password');

/**
 * The server's side of one login by SCRAM (RFC 5802): it answers each message of the client, and refuses a wrong
 * password.
 */
export function scramServer(
  hash: ScramHash,
  passwords: ReadonlyMap<string, string>,
): (message: Buffer) => Promise<string> {
  const salt = randomBytes(16);
  let first: { user: string; nonce: string; messages: string } | undefined;
  return async (message) => {
    const text = message.toString('utf8');
    if (first === undefined) {
      const [, clientFirst = '', name = '', clientNonce = ''] = /^n,,(n=([^,]+),r=([^,]+))$/.exec(text) ?? [];
      const nonce = clientNonce + randomBytes(18).toString('base64url');
      const serverFirst = `r=${nonce},s=${salt.toString('base64')},i=${scramIterationsMin}`;
      first = { user: unescapedName(name) ?? '', nonce, messages: `${clientFirst},${serverFirst}` };
      return serverFirst;
    }
    const [, withoutProof = '', nonce, proof = ''] = /^(c=biws,r=([^,]+)),p=([A-Za-z0-9+/=]+)$/.exec(text) ?? [];
    const password = passwords.get(first.user);
    if (nonce !== first.nonce || password === undefined) throw refused();
    const { storedKey, serverKey } = await scramKeys(hash, { password, salt, iterations: scramIterationsMin });
    const authMessage = `${first.messages},${withoutProof}`;
    const clientKey = scramXor(Buffer.from(proof, 'base64'), scramMac(hash, storedKey, authMessage));
    if (!isSameSecret(scramDigest(hash, clientKey), storedKey)) throw refused();
    return `v=${scramMac(hash, serverKey, authMessage).toString('base64')}`;
  };
}
