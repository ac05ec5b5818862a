import { BitacoraError } from '../../runtime/errors.ts';
import { bestOf } from '../../store/copies.ts';
import type { KeyCopy, StoredValue } from '../../store/store.ts';
import { type HolderAnswer, type HolderQuestion, type HolderSubject, heldKeysMax, type Reading } from '../peers.ts';
import { sliceEnd } from '../slices.ts';
import { ValueRoom } from './value-room.ts';

/**
 * Sends a request to one holder. `what` has the members that are specific to the request, such as keys or a range. The
 * function adds the topic, the partitions and the consistency.
 */
export type Send = (what: HolderSubject & Partial<HolderQuestion>) => Promise<HolderAnswer | BitacoraError | undefined>;

/** One node's copies of some keys. */
export interface AnsweredKeys {
  /** The copies of each key, in order. A key whose value did not fit has `answer_too_large` instead. */
  readonly copies: readonly (readonly KeyCopy[] | BitacoraError)[];
  /** The node's last answer, with its positions. It is undefined if there were no keys. */
  readonly last: HolderAnswer | undefined;
  /** Whether the copies may show a part of an atomic batch. */
  readonly mayBeTorn: boolean;
}

/** The most bytes of keys in one request to another node. */
export const questionBytesMax = 512 * 1024;

/**
 * Asks one node for its copies of the keys. One request shows one moment, so it sends as few as the limits allow. It
 * asks for no values if `valueBytesMax` is 0, and for no further keys once the values exceed that limit.
 */
export async function askForKeys(
  send: Send,
  keys: readonly Buffer[],
  valueBytesMax: number,
): Promise<AnsweredKeys | BitacoraError | undefined> {
  const copies: (readonly KeyCopy[] | BitacoraError)[] = [];
  const room = new ValueRoom(valueBytesMax);
  const limit = keys.length > 1 && valueBytesMax > 0 && Number.isFinite(valueBytesMax) && { valueBytesMax };
  let refusal: BitacoraError | undefined;
  let last: HolderAnswer | undefined;
  let mayBeTorn = false;
  while (copies.length < keys.length && refusal === undefined) {
    const from = copies.length;
    const end = Math.min(
      from + heldKeysMax,
      sliceEnd(keys, ({ length }) => length, from, questionBytesMax),
    );
    const answer = await send({ kind: 'keys', keys: keys.slice(from, end), withValues: valueBytesMax > 0, ...limit });
    if (answer === undefined || answer instanceof BitacoraError) return answer;
    const hasMoved = last?.positions.some((position, i) => position !== answer.positions[i]) ?? false;
    mayBeTorn ||= hasMoved || answer.mayBeTorn === true;
    last = answer;
    for (const each of answer.copies) {
      copies.push(each);
      for (const { found } of each) refusal ??= room.take(found?.latin1.length ?? 0);
    }
  }
  while (copies.length < keys.length) copies.push(refusal!);
  return { copies, last, mayBeTorn };
}

/** Returns the partition and the value of the copy that counts. A key without a copy is absent from `home`. */
export function latestAmong(copies: readonly KeyCopy[], home: number): Pick<Reading, 'partition' | 'found'> {
  const best = bestOf(copies);
  return { partition: best?.partition ?? home, found: best?.found ?? (best?.isLive ? withoutValue(best) : undefined) };
}

/** Returns a stored value that has the record's partition, offset and timestamp, but no bytes. */
export function withoutValue({
  partition,
  offset,
  timestampMs,
}: Pick<KeyCopy, 'partition' | 'offset' | 'timestampMs'>): StoredValue {
  const value = Buffer.alloc(0);
  return { partition, offset, timestampMs, expiresAtMs: undefined, contentType: undefined, value, latin1: '' };
}
