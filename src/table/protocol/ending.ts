import type { RecordHeaders, RecordSlices } from '../../kafka/log.ts';
import { timeHeaders } from '../../store/expiry.ts';
import type { Version } from './operation.ts';

/**
 * The name of a header on the tombstone of an expired value. The header identifies the record that expired. See
 * docs/adr/0040-expiry.md.
 */
export const endingHeader = 'bitacora-ends';

export interface Ending {
  /** The id of the topic that the offsets refer to. It is undefined if Kafka has no topic ids. */
  readonly topicId: string | undefined;
  /**
   * The producer id of the owner that wrote the tombstone. A record that was copied from elsewhere has another producer
   * id.
   */
  readonly producerId: number;
  readonly ended: Version;
  /**
   * The offset up to which the owner had read the tombstone's partition when it made the tombstone. It did not know the
   * records from this offset on.
   */
  readonly readTo: number;
  /**
   * Whether the tombstone that has this header is directly followed by a value for the same key, written in the same
   * batch. That is so when a node restores an overrun.
   */
  readonly isFollowed: boolean;
}

const version1 = /^1 (\S{1,64}) (\d{1,19}) (\d{1,9}) (\d{1,15}) (\d{1,15}) ([01])$/;

export function formatEnding({ topicId = '-', producerId, ended, readTo, isFollowed }: Ending): string {
  return `1 ${topicId} ${producerId} ${ended.partition} ${ended.offset} ${readTo} ${Number(isFollowed)}`;
}

/**
 * Parses the header `bitacora-ends`, which an owner puts on the tombstone of an expired value to name the expired
 * record. Returns undefined if the header is missing, malformed or of another version. It also returns undefined if the
 * tombstone was copied from another topic or by another producer, because the offsets in the header are then
 * meaningless.
 */
export function readEnding(
  headers: RecordHeaders,
  topicId: string | undefined,
  batch: Pick<RecordSlices, 'producerId'>,
): Ending | undefined {
  const text = headers.get(endingHeader)?.toString('latin1');
  // Accept `bitacora-ends` only if the tombstone also has the header with an expiry time. Earlier releases let clients
  // set `bitacora-ends` themselves, but never on a tombstone with an expiry time.
  const fields = text !== undefined && headers.has(timeHeaders.expiresAt) ? version1.exec(text) : null;
  if (fields === null || fields[1] !== (topicId ?? '-')) return undefined;
  const producerId = Number(fields[2]);
  if (producerId !== (batch.producerId ?? producerId)) return undefined;
  const ended = { partition: Number(fields[3]), offset: Number(fields[4]) };
  return { topicId, producerId, ended, readTo: Number(fields[5]), isFollowed: fields[6] === '1' };
}
