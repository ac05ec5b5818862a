import { type Origin, originOf } from '../../../kafka/origin.ts';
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
  /** The value of CLUSTER_SECRET, which is the signing key. */
  readonly secret: string;
  /** Identifies the topic and its Kafka cluster. It is signed too, so that a heartbeat is valid in only one topic. */
  readonly topic: string;
}

const valueLengthMax = 4_096;

/**
 * Serializes a heartbeat that will be written to `topic`. A signed one includes `read`, the position up to which the
 * node has read the topic. Readers use that position to detect a replayed heartbeat without relying on clocks.
 */
export function formatHeartbeat(
  { id, instance, socket }: Self,
  since: number | undefined,
  signed?: Signing & { readonly read: number },
  topic?: Origin,
): Buffer {
  const fields = { instance, since, socket, read: signed?.read, origin: topic && originOf(topic) };
  const signature = signed && signatureOf(id, fields, signed);
  return Buffer.from(JSON.stringify({ ...fields, signature }));
}

/**
 * Parses the record at `offset` as a heartbeat. Returns undefined for any other record, since anybody with access to
 * the topic can write anything.
 *
 * With `signing`, it also returns undefined if the signature is invalid, and `replayed` if somebody has written an old
 * heartbeat again. To detect that, a signed heartbeat says how far its sender had read the topic. A position below
 * `freshFrom` shows that the heartbeat is old. A position beyond the record's own offset is impossible in this topic,
 * so the heartbeat comes from a deleted topic of the same name.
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
      // `read` is how far the sender had read the topic. If it is below `freshFrom`, the heartbeat is old. If it is
      // beyond this record, the heartbeat was copied from a deleted topic of the same name.
      if (!((read as number) >= signing.freshFrom && (read as number) <= offset)) return 'replayed';
    }
    return { id, instance, since: since as number | undefined, offset };
  } catch {
    return undefined;
  }
}

/**
 * Signs all fields of a heartbeat except `signature`. JSON keeps the order of fields, so the sender and the reader sign
 * the same text.
 */
function signatureOf(id: string, fields: object, { secret, topic }: Signing): string {
  return entrySignature(`${topic} ${id} ${JSON.stringify(fields)}`, secret);
}
