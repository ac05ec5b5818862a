import { createDecipheriv, createHash, createHmac, createPrivateKey, type KeyObject, pbkdf2Sync } from 'node:crypto';
import { encodeText } from '../../../runtime/text-file.ts';
import { Der } from './der.ts';
import { type KeyStore, pemBlock, StoreError } from './key-store.ts';

/*
 * Parses PKCS12 files (RFC 7292). The TLS option `pfx` of Node.js cannot be used instead. It refuses a trust store,
 * which has no key, and it would trust the certificate authorities in a key store.
 */

const pkcs = '1.2.840.113549.1';
const oids = {
  data: `${pkcs}.7.1`,
  encryptedData: `${pkcs}.7.6`,
  keyBag: `${pkcs}.12.10.1.1`,
  encryptedKeyBag: `${pkcs}.12.10.1.2`,
  certificateBag: `${pkcs}.12.10.1.3`,
  tripleDes: `${pkcs}.12.1.3`,
  pbes2: `${pkcs}.5.13`,
  pbkdf2: `${pkcs}.5.12`,
} as const;
/** The names of hashes, by the object identifiers of their digests and of their HMACs. */
const hashes: Readonly<Record<string, string>> = {
  '1.3.14.3.2.26': 'sha1',
  '2.16.840.1.101.3.4.2.1': 'sha256',
  '2.16.840.1.101.3.4.2.2': 'sha384',
  '2.16.840.1.101.3.4.2.3': 'sha512',
  '1.2.840.113549.2.7': 'sha1',
  '1.2.840.113549.2.9': 'sha256',
  '1.2.840.113549.2.10': 'sha384',
  '1.2.840.113549.2.11': 'sha512',
};
const ciphers: Readonly<Record<string, readonly [name: string, keyBytes: number]>> = {
  '2.16.840.1.101.3.4.1.2': ['aes-128-cbc', 16],
  '2.16.840.1.101.3.4.1.22': ['aes-192-cbc', 24],
  '2.16.840.1.101.3.4.1.42': ['aes-256-cbc', 32],
  '1.2.840.113549.3.7': ['des-ede3-cbc', 24],
};
const purposes = { key: 1, iv: 2, mac: 3 } as const;
const sequenceTag = 0x30;
/**
 * The most iterations of password hashing that a file may ask for. Many more would keep this process busy. keytool uses
 * 10,000.
 */
const iterationsMax = 1_000_000;

/** Reads a PKCS12 store. Without a password, the file's checksum is not verified, as in Java. Throws a `StoreError`. */
export function readPkcs12(bytes: Buffer, password: string | undefined): KeyStore {
  const file = new Der(bytes);
  const content = file.at(1, 1, 0).bytes;
  const mac = file.children[2];
  if (mac !== undefined && password !== undefined) verify(content, mac, password);
  const bags = new Der(content).children.flatMap((part) => {
    if (part.at(0).oid === oids.data) return new Der(part.at(1, 0).bytes).children;
    if (part.at(0).oid !== oids.encryptedData) throw unsupported();
    const encrypted = part.at(1, 0, 1);
    return decrypt(encrypted.at(1), encrypted.at(2).bytes, password).children;
  });
  const contents = (oid: string): Der[] => bags.filter((bag) => bag.at(0).oid === oid).map((bag) => bag.at(1, 0));
  return {
    certificates: contents(oids.certificateBag).map((bag) => pemBlock('CERTIFICATE', bag.at(1, 0).bytes)),
    keys: [
      ...contents(oids.keyBag).map((key) => () => privateKey(key)),
      ...contents(oids.encryptedKeyBag).map(
        (key) => (keyPassword: string | undefined) => privateKey(decrypt(key.at(0), key.at(1).bytes, keyPassword)),
      ),
    ],
  };
}

function privateKey({ encoded }: Der): KeyObject {
  return createPrivateKey({ key: encoded, format: 'der', type: 'pkcs8' });
}

function verify(content: Buffer, mac: Der, password: string): void {
  const hash = known(hashes, mac.at(0, 0, 0).oid);
  const iterations = mac.children.length > 2 ? iterationsOf(mac.at(2)) : 1;
  const key = derive(hash, purposes.mac, { password, salt: mac.at(1).bytes, iterations });
  if (!createHmac(hash, key).update(content).digest().equals(mac.at(0, 1).bytes)) throw new StoreError('password');
}

function decrypt(algorithm: Der, bytes: Buffer, password = ''): Der {
  const decipher = createDecipheriv(...cipherOf(algorithm, password));
  try {
    const plain = Buffer.concat([decipher.update(bytes), decipher.final()]);
    const value = new Der(plain);
    // Check the content too, because one in 256 wrong passwords gives a valid padding.
    if (value.tag === sequenceTag && value.encoded.length === plain.length) return value;
  } catch {
    // Decrypting has failed with invalid padding or content. That means a wrong password, so fall through to the error
    // that says so.
  }
  throw new StoreError('password');
}

function cipherOf(algorithm: Der, password: string): [name: string, key: Buffer, iv: Buffer] {
  const { oid } = algorithm.at(0);
  if (oid === oids.tripleDes) {
    const secret = { password, salt: algorithm.at(1, 0).bytes, iterations: iterationsOf(algorithm.at(1, 1)) };
    return ['des-ede3-cbc', derive('sha1', purposes.key, secret, 24), derive('sha1', purposes.iv, secret, 8)];
  }
  if (oid !== oids.pbes2 || algorithm.at(1, 0, 0).oid !== oids.pbkdf2) throw unsupported();
  const derivation = algorithm.at(1, 0, 1);
  const hmac = derivation.children.slice(2).find(({ tag }) => tag === sequenceTag);
  const hash = hmac === undefined ? 'sha1' : known(hashes, hmac.at(0).oid);
  const [name, keyBytes] = known(ciphers, algorithm.at(1, 1, 0).oid);
  const key = pbkdf2Sync(password, derivation.at(0).bytes, iterationsOf(derivation.at(1)), keyBytes, hash);
  return [name, key, algorithm.at(1, 1, 1).bytes];
}

interface Secret {
  readonly password: string;
  readonly salt: Buffer;
  readonly iterations: number;
}

/**
 * Derives a key from a password (RFC 7292, appendix B.2). Returns `length` bytes, or by default as many as the hash
 * has.
 */
function derive(hash: string, purpose: number, { password, salt, iterations }: Secret, length?: number): Buffer {
  const blockBytes = hash === 'sha1' || hash === 'sha256' ? 64 : 128;
  const repeated = (bytes: Buffer): Buffer => Buffer.alloc(Math.ceil(bytes.length / blockBytes) * blockBytes, bytes);
  const input = Buffer.concat([repeated(salt), repeated(encodeText(`${password}\0`, 'utf-16be'))]);
  let output = Buffer.alloc(0);
  do {
    let digest: Buffer = Buffer.concat([Buffer.alloc(blockBytes, purpose), input]);
    for (let round = 0; round < iterations; round += 1) digest = createHash(hash).update(digest).digest();
    output = Buffer.concat([output, digest]);
    // Treat each block of the input as a big-endian number, and add the repeated digest plus 1 to it.
    const addend = repeated(digest);
    for (let start = 0; start < input.length; start += blockBytes) {
      for (let at = blockBytes - 1, carry = 1; at >= 0; at -= 1, carry >>= 8) {
        carry += input[start + at]! + addend[at]!;
        input[start + at] = carry & 0xff;
      }
    }
  } while (output.length < (length ?? 0));
  return output.subarray(0, length);
}

function iterationsOf({ integer }: Der): number {
  if (integer <= iterationsMax) return integer;
  throw new StoreError('unsupported', `hashes its password more than ${iterationsMax} times`);
}

function known<T>(table: Readonly<Record<string, T>>, oid: string): T {
  const found = table[oid];
  if (found === undefined) throw unsupported();
  return found;
}

function unsupported(): StoreError {
  return new StoreError('unsupported', 'uses an algorithm that is not supported, such as RC2');
}
