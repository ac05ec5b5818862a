import { createPrivateKey, type KeyObject } from 'node:crypto';
import { pemStart } from '../../../runtime/options/option-files.ts';
import { type KeyStore, pemBlock, StoreError } from './key-store.ts';

/**
 * Reads PEM text, even if it has spaces or `\n` in place of its line breaks, as in a properties file. Throws a
 * `StoreError`.
 */
export function readPem(text: string): KeyStore {
  const blocks = text
    .replaceAll('\\n', '\n')
    .split(pemStart)
    .slice(1)
    .map((part) => {
      const [block, label, body] = /^([A-Z0-9 ]+)-----(.*?)-----END \1-----/s.exec(part) ?? [];
      if (label === undefined || body === undefined) throw new StoreError('damaged');
      // A key in OpenSSL's traditional format has headers that say how it is encrypted.
      return { label, pem: body.includes(':') ? pemStart + block : pemBlock(label, Buffer.from(body, 'base64')) };
    });
  const labelled = (end: string): string[] => blocks.filter(({ label }) => label.endsWith(end)).map(({ pem }) => pem);
  return {
    certificates: labelled('CERTIFICATE'),
    // Use only the first key of a file, as OpenSSL does.
    keys: labelled('PRIVATE KEY')
      .slice(0, 1)
      .map((pem) => (password) => decrypt(pem, password)),
  };
}

function decrypt(key: string, passphrase = ''): KeyObject {
  try {
    return createPrivateKey({ key, passphrase });
  } catch {
    throw new StoreError(/^-----BEGIN ENCRYPTED|^Proc-Type:/m.test(key) ? 'password' : 'damaged');
  }
}
