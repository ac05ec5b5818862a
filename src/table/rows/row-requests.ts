import type { TableFormat } from '../../formats/format.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { rankMs } from '../../store/copies.ts';
import type { Spelled } from '../index/key-index.ts';
import type { Consistency } from '../peers.ts';
import type { Condition, OwnedWrite } from '../write/operation.ts';
import type { Wait } from '../write/writes.ts';
import type { KeyFinder, Purpose, Row } from './key-finder.ts';

// Reads and writes of keys that are given as text, through the methods of a table that take bytes and check the client's rights.

export interface RowTable {
  readonly format: TableFormat;
  readonly keys: KeyFinder | undefined;
  delete(key: Buffer, options: { readonly wait: Wait; readonly onlyIf: Condition | undefined }): Promise<unknown>;
}

/** A key as text, in the format of the table, or as its exact bytes. */
export type GivenKey = { readonly text: Buffer } | { readonly bytes: Buffer };

export interface RowWrite extends Omit<OwnedWrite, 'key' | 'beatsMs'> {
  readonly key: GivenKey;
}

/** The bytes to read, and what is left to wait for. */
export interface ReadKeys {
  readonly keys: readonly Buffer[];
  readonly consistency: Consistency;
}

const local: Consistency = { level: 'local' };
const linearizable: Consistency = { level: 'linearizable' };
/** No key has this version, so the owner only tells which one it has. */
const impossible: Condition = { partition: 0, offset: Number.MAX_SAFE_INTEGER };
const noSpellings: readonly Spelled[] = [];
const attemptsMax = 8;

/** Returns at once for one key in memory. */
export function keysToRead(
  table: RowTable,
  given: readonly GivenKey[],
  consistency: Consistency,
): ReadKeys | Promise<ReadKeys> {
  const [only] = given;
  if (given.length === 1 && 'text' in only! && (table.keys === undefined || consistency.level === 'local')) {
    const key =
      table.keys === undefined ? table.format.key.bytesOf(only.text, 'text') : table.keys.recall(only.text)?.key;
    if (Buffer.isBuffer(key)) return { keys: [key], consistency };
    if (key !== undefined) return key.then((bytes) => ({ keys: [bytes], consistency }));
  }
  return rowsOf(table, given, 'read', consistency).then((rows) => {
    const positions = new Map<number, number>();
    const isFound = consistency.level === 'linearizable' && rows.every(({ spellings }) => spellings.length > 0);
    for (const { spellings } of isFound ? rows : []) {
      const { partition, offset } = spellings[0]!.copy;
      positions.set(partition, Math.max(offset + 1, positions.get(partition) ?? 0));
    }
    // The search has asked Kafka already.
    return { keys: rows.map(({ key }) => key), consistency: isFound ? { level: 'session', positions } : consistency };
  });
}

/**
 * Finds the bytes for the writes, and has `make` write them, all or none. A deletion covers all spellings of its key. `isNew` false:
 * the writes only change what is there.
 */
export function writeRows<T>(
  table: RowTable,
  writes: readonly RowWrite[],
  options: { readonly wait: Wait; readonly isNew?: boolean },
  make: (writes: readonly OwnedWrite[]) => Promise<T>,
): Promise<T> {
  const [only] = writes;
  const isPlain = writes.length === 1 && table.format.isPlain && 'text' in only!.key;
  return isPlain
    ? make([ownedWrite(only!, { key: (only!.key as { text: Buffer }).text, spellings: [] })])
    : findAndWrite(table, writes, options, make);
}

async function findAndWrite<T>(
  table: RowTable,
  writes: readonly RowWrite[],
  { wait, isNew = true }: { readonly wait: Wait; readonly isNew?: boolean },
  make: (writes: readonly OwnedWrite[]) => Promise<T>,
): Promise<T> {
  const purpose = purposeOf(writes, isNew);
  const given = writes.map(({ key }) => key);
  let rows = await rowsOf(table, given, purpose, local);
  for (let attempt = 1; ; attempt += 1) {
    let result: T;
    try {
      // A tombstone that came after the new value would hide it.
      for (const { spellings } of rows) if (!spellings[0]?.copy.isLive) await bury(table, spellings, purpose, wait);
      result = await make(writes.map((write, i) => ownedWrite(write, rows[i]!)));
    } catch (error) {
      const isDoubtful = hasCode(error, 'condition_failed') || (!isNew && hasCode(error, 'key_not_found'));
      if (!isDoubtful || rows.every(({ spellings }) => spellings.length === 0)) throw error;
      const isGone = (error as BitacoraError).current === undefined && rows.some(({ isAstray }) => isAstray);
      const before = rows;
      rows = await rowsOf(table, given, purpose, linearizable);
      const hasMoved = rows.some(
        ({ key, isAstray }, i) => !key.equals(before[i]!.key) || isAstray !== before[i]!.isAstray,
      );
      if (!hasMoved && !(isGone && attempt === 1)) throw error;
      if (attempt < attemptsMax) continue;
      throw new BitacoraError('log_unavailable', 'The key keeps changing its bytes. Nothing was written. Try again.');
    }
    for (const [i, { spellings }] of rows.entries()) {
      if (writes[i]!.value !== null || !spellings[0]?.copy.isLive) continue;
      await bury(table, spellings.slice(1), purpose, wait).catch(notAllDeleted);
    }
    return result;
  }
}

/** For writes that succeed or fail each by itself: the same write with the bytes of its key. `needsCare`: use `writeRows` for it. */
export async function findWrites(
  table: RowTable,
  writes: readonly RowWrite[],
): Promise<readonly { readonly write: OwnedWrite; readonly needsCare: boolean }[]> {
  if (table.format.isPlain) {
    return writes.map((write) => {
      const key = 'text' in write.key ? write.key.text : write.key.bytes;
      return { write: ownedWrite(write, { key, spellings: noSpellings }), needsCare: false };
    });
  }
  const given = writes.map(({ key }) => key);
  const rows = await rowsOf(table, given, purposeOf(writes, true), local);
  return rows.map((row, i) => ({
    write: ownedWrite(writes[i]!, row),
    needsCare: row.isAstray === true || row.spellings.length > 1,
  }));
}

function purposeOf(writes: readonly RowWrite[], isNew: boolean): Purpose {
  if (writes.some(({ onlyIf }) => onlyIf !== undefined)) return 'condition';
  return isNew && writes.every(({ value }) => value !== null) ? 'put' : 'change';
}

async function rowsOf(
  { keys, format }: RowTable,
  given: readonly GivenKey[],
  purpose: Purpose,
  consistency: Consistency,
): Promise<readonly Row[]> {
  const texts = given.flatMap((key) => ('text' in key ? [key.text] : []));
  const rows = await (keys === undefined || texts.length === 0
    ? Promise.all(texts.map(async (text) => ({ key: await format.key.bytesOf(text, 'text'), spellings: [] })))
    : keys.find(texts, purpose, consistency));
  const found = rows.values();
  return given.map((key) => ('text' in key ? found.next().value! : { key: key.bytes, spellings: [] }));
}

/** Names each field, because a spread is slow. */
function ownedWrite(write: RowWrite, { key, spellings, isAstray }: Row): OwnedWrite {
  const { value, expiresAtMs, contentType, headers, keepsHeaders } = write;
  const onlyIf = isAstray ? (write.onlyIf === 'absent' ? impossible : (write.onlyIf ?? 'present')) : write.onlyIf;
  const others = spellings.filter((each) => !each.key.equals(key));
  const beatsMs = others.length === 0 ? undefined : Math.max(...others.map(({ copy }) => rankMs(copy.timestampMs)));
  return { key, value, expiresAtMs, contentType, headers, keepsHeaders, onlyIf, beatsMs };
}

/** Deletes the spellings that still have a value. Where conditions are used, it writes nothing if another node was faster. */
async function bury(table: RowTable, spellings: readonly Spelled[], purpose: Purpose, wait: Wait): Promise<void> {
  const isOwned = purpose === 'condition' || table.keys?.isAgreed;
  for (const { key, copy } of spellings) {
    if (!copy.isLive) continue;
    await table.delete(key, { wait, onlyIf: isOwned ? copy : undefined }).catch((error: unknown) => {
      if (!hasCode(error, 'condition_failed')) throw error;
    });
  }
}

function notAllDeleted(cause: unknown): never {
  const detail = 'The key is deleted, but perhaps not its older spellings, which may come back. Delete it again.';
  throw new BitacoraError('write_outcome_unknown', detail, { cause });
}

function hasCode(error: unknown, code: BitacoraError['code']): boolean {
  return error instanceof BitacoraError && error.code === code;
}
