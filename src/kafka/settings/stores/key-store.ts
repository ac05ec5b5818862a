import type { KeyObject } from 'node:crypto';

/** The contents of a file with certificates or keys, whatever its format. */
export interface KeyStore {
  /** The certificates in PEM format. */
  readonly certificates: readonly string[];
  /** Each function decrypts one key, or throws a `StoreError`. A trust store's keys are never decrypted. */
  readonly keys: ReadonlyArray<(password: string | undefined) => KeyObject>;
}

/**
 * - `password`: the password is missing or wrong.
 * - `damaged`: the file is cut off, or is not what it seems to be.
 * - `unsupported`: the file has to be converted. The message completes "the file ...".
 */
export class StoreError extends Error {
  readonly kind: 'password' | 'damaged' | 'unsupported';

  constructor(kind: StoreError['kind'], message: string = kind) {
    super(message);
    this.kind = kind;
  }
}

export function pemBlock(label: string, bytes: Buffer): string {
  return `-----BEGIN ${label}-----\n${bytes.toString('base64').replaceAll(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`;
}
