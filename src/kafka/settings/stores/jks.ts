import { createHash, createPrivateKey, type KeyObject } from 'node:crypto';
import { encodeText } from '../../../runtime/text-file.ts';
import { Der } from './der.ts';
import { type KeyStore, pemBlock, StoreError } from './key-store.ts';

const version = 2;
const entryTags = { key: 1, certificate: 2 } as const;
const digestBytes = 20;
const dateBytes = 8;
/**
 * A fixed text that is part of a JKS checksum. Java hashes the password, then this text, and then the file's content.
 */
const checksumWords = Buffer.from('Mighty Aphrodite');

/**
 * Reads Java's own format of key stores. Without a password, the file's checksum is not verified, as in Java. Throws a
 * `StoreError`.
 */
export function readJks(bytes: Buffer, password: string | undefined): KeyStore {
  let at = 4;
  const take = (length: number): Buffer => {
    at += length;
    if (at > bytes.length) throw new StoreError('damaged');
    return bytes.subarray(at - length, at);
  };
  const number = (): number => take(4).readUInt32BE();
  const skipText = (): void => void take(take(2).readUInt16BE());
  if (number() !== version) throw new StoreError('unsupported', 'has an unknown version of JKS');
  const certificates: string[] = [];
  const keys: Buffer[] = [];
  for (let entries = number(); entries > 0; entries -= 1) {
    const tag = number();
    skipText();
    take(dateBytes);
    if (tag === entryTags.key) keys.push(take(number()));
    else if (tag !== entryTags.certificate) throw new StoreError('damaged');
    for (let chain = tag === entryTags.key ? number() : 1; chain > 0; chain -= 1) {
      skipText();
      certificates.push(pemBlock('CERTIFICATE', take(number())));
    }
  }
  const content = bytes.subarray(0, at);
  const checksum = take(digestBytes);
  if (password !== undefined && !digest(password, checksumWords, content).equals(checksum)) {
    throw new StoreError('password');
  }
  return { certificates, keys: keys.map((key) => (keyPassword) => decrypt(key, keyPassword)) };
}

/**
 * Decrypts a private key of a JKS store. The encrypted bytes have three parts: a salt, the masked key, and a digest
 * that verifies the password. The key is masked by XOR with a chain of digests that starts from the salt.
 */
function decrypt(entry: Buffer, password = ''): KeyObject {
  const { bytes } = new Der(entry).at(1);
  const key = Buffer.from(bytes.subarray(digestBytes, -digestBytes));
  let mask = bytes.subarray(0, digestBytes);
  for (let at = 0; at < key.length; at += 1) {
    if (at % digestBytes === 0) mask = digest(password, mask);
    key[at] = key[at]! ^ mask[at % digestBytes]!;
  }
  if (!digest(password, key).equals(bytes.subarray(-digestBytes))) throw new StoreError('password');
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' });
}

function digest(password: string, ...parts: readonly Buffer[]): Buffer {
  return createHash('sha1')
    .update(Buffer.concat([encodeText(password, 'utf-16be'), ...parts]))
    .digest();
}
