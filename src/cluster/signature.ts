import { createHmac, timingSafeEqual } from 'node:crypto';

/** How far the clocks of two nodes may be apart. It also limits how long somebody who has overheard a request can repeat it. */
const ageMsMax = 5 * 60_000;

/** The scheme of the header `Authorization` in which one node sends its signature to another. */
export const signatureScheme = 'Bitacora-Node';

/** The signed parts of a request. They include the recipient, so that it cannot replay the signature to other nodes. */
export interface SignedRequest {
  /** The `host:port` of the node that is asked. */
  readonly to: string;
  readonly path: string;
}

/** Shows that the asking node knows CLUSTER_SECRET, without sending it. */
export function signatureOf({ to, path }: SignedRequest, secret: string, atMs: number): string {
  return `${atMs}.${digestOf(`${atMs} ${to} ${path}`, secret)}`;
}

/** Shows that a node has written an entry of a registry. The first word keeps it from being the signature of a request. */
export function entrySignature(entry: string, secret: string): string {
  return digestOf(`entry ${entry}`, secret);
}

export function isSigned(signature: string, secret: string, request: SignedRequest, nowMs: number): boolean {
  const atMs = Number(/^(\d{1,15})\./.exec(signature)?.[1]);
  return isSame(signature, signatureOf(request, secret, atMs)) && Math.abs(nowMs - atMs) <= ageMsMax;
}

/** Compares two signatures in constant time, so that nobody can guess one byte by byte. */
export function isSame(signature: string, expected: string): boolean {
  const [a, b] = [Buffer.from(signature), Buffer.from(expected)];
  return a.length === b.length && timingSafeEqual(a, b);
}

function digestOf(text: string, secret: string): string {
  return createHmac('sha256', secret).update(text).digest('base64url');
}
