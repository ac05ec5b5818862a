import { canonicalHostPort } from '../../../runtime/host-port.ts';
import { entrySignature, isSame } from '../../signature.ts';
import type { Self } from '../membership.ts';

/** A node's last sign of life: the record under the node's id in the members' topic. */
export interface Heartbeat {
  readonly id: string;
  readonly instance: string;
  /** The offset of this instance's first heartbeat. The first heartbeat itself has undefined here. */
  readonly since: number | undefined;
  readonly offset: number;
}

/** How heartbeats of one topic are signed. */
export interface Signing {
  /** CLUSTER_SECRET. */
  readonly secret: string;
  /** Names topic and cluster, so that a heartbeat counts in one topic only. */
  readonly topic: string;
}

const valueLengthMax = 4_096;

/** `read` is the position up to which the node has read the topic. It tells, without clocks, that a signed heartbeat is not an old one. */
export function formatHeartbeat(
  { id, instance, socket }: Self,
  since: number | undefined,
  signed?: Signing & { readonly read: number },
): Buffer {
  const fields = { instance, since, socket, read: signed?.read };
  const signature = signed && signatureOf(id, fields, signed);
  return Buffer.from(JSON.stringify({ ...fields, signature }));
}

/**
 * Returns undefined if the record is not a heartbeat, since anybody with access to the topic can write anything. With `signing`, it also returns
 * undefined unless the signature is valid, and `replayed` if the signer had not read the topic up to `freshFrom`.
 */
export function parseHeartbeat(
  key: string,
  value: string,
  offset: number,
  signing?: Signing & { readonly freshFrom: number },
): Heartbeat | 'replayed' | undefined {
  const id = canonicalHostPort(key);
  if (id === undefined || value.length > valueLengthMax) return undefined;
  try {
    const { signature, ...fields } = (JSON.parse(value) ?? {}) as Record<string, unknown>;
    const { instance, since, read } = fields;
    if (typeof instance !== 'string' || instance === '') return undefined;
    if (since !== undefined && (!Number.isSafeInteger(since) || (since as number) < 0)) return undefined;
    if (signing !== undefined) {
      if (typeof signature !== 'string' || !isSame(signature, signatureOf(id, fields, signing))) return undefined;
      // A position that the topic had not reached is from a topic that was deleted.
      if (!((read as number) >= signing.freshFrom && (read as number) <= offset)) return 'replayed';
    }
    return { id, instance, since: since as number | undefined, offset };
  } catch {
    return undefined;
  }
}

/** Everything in the heartbeat but the signature itself is signed. JSON keeps the order of the fields. */
function signatureOf(id: string, fields: object, { secret, topic }: Signing): string {
  return entrySignature(`${topic} ${id} ${JSON.stringify(fields)}`, secret);
}
