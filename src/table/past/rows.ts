import type { Bytes } from '../../formats/format.ts';
import type { KeyValues } from '../../formats/key-values.ts';
import { excessiveHeaders, type RecordHeaders, type RecordSlices } from '../../kafka/log.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { inMiB } from '../../runtime/size-text.ts';
import { paced } from '../../runtime/turns.ts';
import type { Copy } from '../../store/copies.ts';
import type { Store } from '../../store/store.ts';
import { type KeyRules, keyBytesMax, takesEmptyKey } from '../key-limits.ts';
import { isReserved } from '../protocol/old-records.ts';
import { authorIn, type KeyRecord, recordAt } from '../protocol/records.ts';
import type { View } from '../view.ts';

/** A record as it is kept while the past is read. Its texts have one character for each byte. */
export interface PastRecord extends Copy, Bytes {
  readonly key: string;
  /** Whether the spelling lies outside the client's view. For that client, the record is a tombstone. */
  readonly isHidden: boolean;
  /** Whether the record is a real tombstone, of the selected writers and in the range. */
  readonly isSelectedDeletion?: boolean;
  readonly expiresAtMs: number | undefined;
  readonly author: string | undefined;
  /** Only a record that an undo may repeat has its headers. */
  readonly headers: readonly (readonly [name: string, value: string | null])[] | undefined;
}

/** The two cuts divide the log into these stages. */
export const stages = { before: 0, within: 1, later: 2 } as const;
export type Stage = (typeof stages)[keyof typeof stages];

/** The records of one spelling in one partition. Kafka compacts each lane by itself. */
export interface Lane {
  readonly key: string;
  readonly partition: number;
  /** The last record of each stage. */
  readonly records: (PastRecord | undefined)[];
}

export interface PastRow {
  /** The spelling by which the row was selected. */
  readonly key: string;
  /** The lowest partition that has a selected record. */
  readonly partition: number;
  readonly lanes: Lane[];
  /** The authors of the selected records. */
  readonly authors: string[];
  /** Whether a selected record has been found. */
  isWritten: boolean;
  /** Whether a record in the range has a value. */
  hasValueWithin: boolean;
  /** Whether the row has a record that is not selected, in the range or later. An expiry's tombstone does not count. */
  isTouched: boolean;
}

/** Says whose records in the range count. A header without a value matches any value. */
export interface Writers {
  readonly author?: string | undefined;
  readonly headers?: readonly { readonly name: string; readonly value?: string | undefined }[] | undefined;
}

export function choosesWriters({ author, headers = [] }: Writers): boolean {
  return author !== undefined || headers.length > 0;
}

/** Sees more of the rows' records than the last one of each stage. */
export interface RecordFollower {
  readonly bytes: number;
  follows(stage: Stage): boolean;
  /** Gets each record of a followed stage that the client may see. */
  note(row: PastRow, stage: Stage, record: KeyRecord, isSelected: boolean): Promise<void>;
  endBatch(): void;
  /** Whether the row's further records need not be kept. */
  isClosed(row: PastRow): boolean;
}

export interface RowsParts {
  readonly follower?: RecordFollower | undefined;
  readonly store: Pick<Store, 'hashOf'>;
  readonly format: KeyRules;
  /** This is set if a row may have several spellings. */
  readonly values: KeyValues | undefined;
  readonly view: View;
  readonly writers: Writers;
  readonly bytesMax: number;
}

/** The estimated memory of a row, a lane with its record, and a header, without their texts. */
const overheadBytes = { row: 300, record: 250, header: 100 } as const;
const authorsMax = 20;

/** Keeps the records that decide the states of some rows, so that memory does not grow with the table. */
export class PastRows {
  readonly all = new Map<string, PastRow>();
  #bytes = 0;
  readonly #parts: RowsParts;
  readonly #keyBytesMin: number;
  /** The hashes of the rows' keys, by which most records are passed over without making a string. */
  readonly #hashes = new Set<number>();
  readonly #pace = paced();

  constructor(parts: RowsParts) {
    this.#parts = parts;
    this.#keyBytesMin = takesEmptyKey(parts.format) ? 0 : 1;
  }

  get bytes(): number {
    return this.#bytes + (this.#parts.follower?.bytes ?? 0);
  }

  /** Returns the rows in an order that does not depend on which partition was read first. */
  inOrder(): PastRow[] {
    return [...this.all.values()].sort((a, b) => a.partition - b.partition);
  }

  /** Throws `past_too_large` if the rows need too much memory. */
  checkSize(): void {
    if (this.bytes <= this.#parts.bytesMax) return;
    const detail = `The changed rows need more than ${inMiB(this.#parts.bytesMax)} MiB of memory. Choose a shorter time, an author or a header, or take one prefix after the other. A filter saves no memory.`;
    throw new BitacoraError('past_too_large', detail);
  }

  /** Adds the key's row, unless the memory is used up. */
  async add(key: Buffer, partition = 0): Promise<void> {
    const { store, values, bytesMax } = this.#parts;
    if (this.bytes > bytesMax) return;
    const latin1 = key.toString('latin1');
    const name = values === undefined ? latin1 : await this.#spelledName(key);
    const known = this.all.get(name);
    if (known !== undefined && known.partition <= partition) return;
    this.all.delete(name);
    this.all.set(name, {
      key: latin1,
      partition,
      lanes: [],
      authors: [],
      isWritten: false,
      hasValueWithin: false,
      isTouched: false,
    });
    this.#hashes.add(store.hashOf(key, 0, key.length));
    if (known === undefined) this.#bytes += overheadBytes.row + name.length + key.length;
  }

  /** Returns the key of a record that the table applies, or undefined if it skips the record. */
  keyAt({ buffer, keyStarts, keyLengths, headers }: RecordSlices, i: number): Buffer | undefined {
    const length = keyLengths[i]!;
    const start = keyStarts[i]!;
    if (length < this.#keyBytesMin || length > keyBytesMax || headers?.get(i) === excessiveHeaders) return undefined;
    return isReserved(buffer, start, start + length) ? undefined : buffer.subarray(start, start + length);
  }

  isByWriters(headers: RecordHeaders | undefined): boolean {
    const { author, headers: wanted = [] } = this.#parts.writers;
    if (author !== undefined && authorIn(headers) !== author) return false;
    return wanted.every(({ name, value }) =>
      [...(headers?.list ?? headers ?? [])].some(
        ([own, bytes]) => own === name && (value === undefined || bytes?.toString() === value),
      ),
    );
  }

  /** Keeps the records of the added rows among those from the index `from` up to `to`. */
  async take(stage: Stage, slices: RecordSlices, from: number, to: number): Promise<void> {
    const { store, values, view, follower } = this.#parts;
    const { buffer, keyStarts, keyLengths } = slices;
    if (this.all.size === 0) return;
    for (let i = to - 1; i >= from; i -= 1) {
      if (keyLengths[i]! < 0 || keyLengths[i]! > keyBytesMax) continue;
      const start = keyStarts[i]!;
      if (values === undefined && !this.#hashes.has(store.hashOf(buffer, start, start + keyLengths[i]!))) continue;
      const key = this.keyAt(slices, i);
      if (key === undefined) continue;
      const name = values === undefined ? key.toString('latin1') : this.#spelledName(key);
      const row = this.all.get(typeof name === 'string' ? name : await name);
      if (row === undefined) continue;
      if (!follower?.isClosed(row)) this.#keep(row, stage, key, slices, i);
      if (!follower?.follows(stage) || !view.hasKey(key)) continue;
      await this.#pace();
      await follower.note(row, stage, recordAt(slices, i), this.isByWriters(slices.headers?.get(i)));
    }
  }

  /** Returns a text that all spellings of the key share. Rejects with `schema_unavailable`. */
  #spelledName(key: Buffer): string | Promise<string> {
    const values = this.#parts.values!;
    const waiting = values.prepare(key) ?? this.#pace();
    const named = (): string => {
      const name = values.rowNameOf(key);
      if (name !== null) return name === undefined ? `b${key.toString('latin1')}` : `v${name}`;
      throw new BitacoraError(
        'schema_unavailable',
        'The registry has not returned the schema of a key. Try again later.',
      );
    };
    return waiting === undefined ? named() : waiting.then(named);
  }

  #keep(row: PastRow, stage: Stage, key: Buffer, slices: RecordSlices, i: number): void {
    const { partition } = slices;
    const headers = slices.headers?.get(i);
    const isSeen = this.#parts.view.hasKey(key);
    const hasValue = slices.valueLengths[i]! >= 0;
    if (stage === stages.within && isSeen && this.isByWriters(headers)) {
      const author = authorIn(headers);
      // A patch keeps the headers of the value that it changes. So only an author shows that two records with the same
      // header come from the same writer.
      const isSameWriter = author !== undefined && row.authors.includes(author);
      if (this.#parts.writers.headers?.length && row.isWritten && !isSameWriter) row.isTouched = true;
      row.isWritten = true;
      if (author !== undefined && row.authors.length < authorsMax && !row.authors.includes(author)) {
        row.authors.push(author);
        this.#bytes += overheadBytes.header + author.length;
      }
    } else if (stage !== stages.before && isSeen && !row.isTouched) {
      row.isTouched = hasValue || recordAt(slices, i).expiresAtMs === undefined;
    }
    row.hasValueWithin ||= stage === stages.within && isSeen && hasValue;
    const latin1 = key.toString('latin1');
    let lane = row.lanes.find((each) => each.partition === partition && each.key === latin1);
    if (lane === undefined) {
      lane = { key: latin1, partition, records: [undefined, undefined, undefined] };
      row.lanes.push(lane);
    }
    const known = lane.records[stage];
    if (known !== undefined && known.offset >= slices.offsets[i]!) return;
    const { offset, timestampMs, value, contentType, expiresAtMs, author } = recordAt(slices, i);
    // An undo by field keeps the headers of the present record, and any other those of the old one.
    const isByField = this.#parts.follower?.follows(stages.later) ?? false;
    const isRestorable = (stage === stages.before) !== isByField && isSeen && headers !== undefined;
    const record: PastRecord = {
      partition,
      offset,
      timestampMs,
      key: lane.key,
      isHidden: !isSeen,
      isSelectedDeletion: !hasValue && stage === stages.within && this.isByWriters(headers),
      isTombstone: value === null || !isSeen,
      latin1: (isSeen && value?.toString('latin1')) || '',
      contentType,
      expiresAtMs,
      author,
      headers: isRestorable
        ? Array.from(headers.list ?? headers, ([name, bytes]) => [name, bytes?.toString('latin1') ?? null] as const)
        : undefined,
    };
    lane.records[stage] = record;
    this.#bytes += bytesOf(record) - (known === undefined ? 0 : bytesOf(known));
  }
}

function bytesOf({ key, latin1, contentType = '', author = '', headers = [] }: PastRecord): number {
  const headerBytes = headers.reduce(
    (sum, [name, value]) => sum + overheadBytes.header + name.length + (value?.length ?? 0),
    0,
  );
  return overheadBytes.record + key.length + latin1.length + contentType.length + author.length + headerBytes;
}
