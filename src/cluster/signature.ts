import { createHmac, timingSafeEqual } from 'node:crypto';

/**
 * A signature is valid if its time is within this distance of the receiver's clock. That allows for clock skew, and
 * limits replays of a request.
 */
const ageMsMax = 5 * 60_000;

/** The scheme of the header `Authorization` in which one node sends its signature to another. */
export const signatureScheme = 'Bitacora-Node';

/**
 * The signed parts of a request. The recipient is one of them, so that a recipient cannot replay the request to other
 * nodes.
 */
export interface SignedRequest {
  /** The `host:port` of the node that is asked. */
  readonly to: string;
  readonly path: string;
}

/** Signs a request. The signature proves that the sender knows CLUSTER_SECRET, without revealing the secret. */
export function signatureOf({ to, path }: SignedRequest, secret: string, atMs: number): string {
  return `${atMs}.${digestOf(`${atMs} ${to} ${path}`, secret)}`;
}

/**
 * Signs the text by which a node lists itself as a member: a heartbeat, or a znode in ZooKeeper. The signed text begins
 * with "entry", so the result can never pass as the signature of a request.
 */
export function entrySignature(entry: string, secret: string): string {
  return digestOf(`entry ${entry}`, secret);
}

export function isSigned(signature: string, secret: string, request: SignedRequest, nowMs: number): boolean {
  const atMs = Number(/^(\d{1,15})\./.exec(signature)?.[1]);
  return isSame(signature, signatureOf(request, secret, atMs)) && Math.abs(nowMs - atMs) <= ageMsMax;
}

/** Compares two signatures in constant time, so that nobody can guess one byte by byte. */
export function isSame(signature: string, expected: string): boolean {
  const a = Buffer.from(signature);
  const b = Buffer.from(expected);
  return a.length === b.length && timingSafeEqual(a, b);
}

function digestOf(text: string, secret: string): string {
  return createHmac('sha256', secret).update(text).digest('base64url');
}
