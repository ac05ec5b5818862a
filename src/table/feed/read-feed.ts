import { awaitSchema } from '../../formats/documents/documents.ts';
import { orThrow } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import { endMsOf } from '../../store/expiry.ts';
import type { ScanPage, StoredValue } from '../../store/store.ts';
import { local, timed } from '../consistency.ts';
import { isKeyLength } from '../key-limits.ts';
import { keysMeantEverywhere } from '../keys/shown-keys.ts';
import { pageEntriesMax } from '../read/scan.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';
import type { PartCall, PartReplies } from './held-feeds.ts';
import { batchBytesMax } from './limits.ts';
import { BatchWriter, type RowBatch, type RowWriter } from './row-batch.ts';
import { RowDecoder, shownKey } from './row-decoder.ts';
import type { FeedPoint } from './row-feed.ts';

type Entries = ScanPage['entries'];

/** How far the holders had read when a statement began. */
export interface Reached {
  readonly positions: ReadonlyMap<number, number>;
  /** A text that stays the same as long as no row changes. It is undefined if a holder cannot tell whether any has. */
  readonly mark: string | undefined;
}

export interface ReadFeedOptions {
  readonly table: Table;
  readonly view: View;
  /** The keys whose rows the feed sends. If it is undefined, the feed scans the whole table. */
  readonly keys: readonly Buffer[] | undefined;
  /** Returns the positions that a scan must include for the latest statement. */
  reached(): Reached;
}

/**
 * Answers the calls of a feed by ordinary reads of a divided table. It serves rows whose latest record no single node
 * knows, such as those of stray keys. It tracks no changes, so after any write it sends all rows again. A row's id is
 * its index in the pass.
 */
export class ReadFeed {
  readonly #options: ReadFeedOptions;
  /** The number of rows that the current pass has sent, and the key after which it continues. */
  #pass: { count: number; after?: Buffer | undefined } = { count: 0 };
  /** The positions at which the latest scan began. `serial` is its last batch, and is set when the scan has ended. */
  #scanned: Reached & { serial?: number | undefined } = { positions: new Map(), mark: undefined };
  /** One more than the highest row id that any pass has sent. */
  #idEnd = 0;
  /** The number of rows in the scan's next page. It adapts to the rows' size, so that a page fills about one batch. */
  #limit = 32;

  constructor(options: ReadFeedOptions) {
    this.#options = options;
  }

  async answer(call: PartCall): Promise<PartReplies[PartCall['kind']]> {
    if (call.kind === 'pull') return this.#pull(call.received, call.beginsPass);
    if (call.kind === 'find') return { rows: await this.#rows(await this.#withKey(call.text)), moment: this.#now() };
    if (call.kind === 'first') {
      const { entries } = await this.#page(undefined);
      return { rows: await this.#rows(entries.slice(0, call.count)), moment: this.#now() };
    }
    return call.kind === 'repeat' ? undefined : { unchanged: this.#unchanged() };
  }

  async #pull(received: number, beginsPass: boolean): Promise<PartReplies['pull']> {
    if (beginsPass) {
      this.#pass = { count: 0 };
      this.#scanned = { ...this.#options.reached() };
    }
    const { entries, after } = await this.#page(this.#pass.after);
    const rows = await this.#rows(entries, this.#pass.count);
    const count = this.#pass.count + rows.ids.length;
    this.#pass = { count, after };
    this.#idEnd = Math.max(this.#idEnd, count);
    if (after === undefined && this.#options.keys === undefined) this.#scanned.serial = received + 1;
    const removedIds = Array.from({ length: after === undefined ? this.#idEnd - count : 0 }, (_, i) => count + i);
    return { serial: received + 1, rows, vectors: undefined, removedIds, moment: after ? undefined : this.#now() };
  }

  #unchanged(): PartReplies['unchanged']['unchanged'] {
    const { mark, serial } = this.#scanned;
    const isCurrent = mark !== undefined && mark === this.#options.reached().mark;
    return serial !== undefined && isCurrent ? { serial, moment: this.#now() } : undefined;
  }

  async #page(after: Buffer | undefined): Promise<ScanPage> {
    const { table, keys } = this.#options;
    if (keys !== undefined) return { entries: await this.#read(keys), after: undefined };
    const scan = await table.scan({ level: 'session', positions: this.#scanned.positions }, 'rows');
    const range = { after, limit: this.#limit };
    await scan.fetch(range);
    const page = scan.page(range);
    const bytes = page.entries.reduce((sum, [, { latin1 }]) => sum + latin1.length, 1);
    this.#limit = Math.max(
      1,
      Math.min(pageEntriesMax, 4 * range.limit, Math.floor((range.limit * batchBytesMax) / bytes)),
    );
    return page;
  }

  /**
   * Returns the rows whose key is shown as `text` in responses. If a key has several spellings, only the newest counts.
   */
  async #withKey(text: string): Promise<Entries> {
    const { table, keys: listed } = this.#options;
    const keys =
      listed?.filter(({ length }) => isKeyLength(length, table.format)) ??
      (await keysMeantEverywhere(table.keys, text, timed(local, table)));
    const names = [...new Set(keys.map((key) => key.toString('latin1')))];
    const meant = names.filter((name) => shownKey(table.format, name) === text);
    return this.#read(meant.map((name) => Buffer.from(name, 'latin1')));
  }

  async #read(keys: readonly Buffer[]): Promise<Entries> {
    const { table } = this.#options;
    const readings = await table.readMany(keys, timed(local, table), Number.POSITIVE_INFINITY);
    return readings.flatMap((reading, i) => {
      const { found } = orThrow(reading);
      return found === undefined ? [] : [[keys[i]!, found] as const];
    });
  }

  async #rows(entries: Entries, firstId = 0): Promise<RowBatch> {
    const writer = new BatchWriter(new RowDecoder(this.#options.table.format, this.#options.view));
    const pace = paced();
    for (const [key, found] of entries.filter(([each]) => this.#options.view.hasKey(each))) {
      await addRead(writer, firstId + writer.rowCount, key, found, this.#options.table.store.maxAgeMs);
      await pace();
    }
    return writer.batch;
  }

  #now(): FeedPoint {
    const { table } = this.#options;
    const positions = Array.from({ length: table.replica.partitions ?? 0 }, (_, at) => table.position(at));
    return { positions, nowMs: table.clock.nowMs() };
  }
}

/** Adds a row that a read has returned to the writer. It fetches the row's schema first if that is missing. */
export async function addRead(
  writer: RowWriter,
  id: number,
  key: Buffer,
  found: StoredValue,
  maxAgeMs: number | undefined,
): Promise<void> {
  const { value: bytes, partition, offset, timestampMs } = found;
  const place = { chunk: { bytes }, valueStart: 0, valueEnd: bytes.length, partition, offset, timestampMs };
  const row = { ...place, keyText: key.toString('latin1'), droppableAtMs: endMsOf(found, maxAgeMs) };
  const add = (): ReturnType<RowWriter['add']> => writer.add(id, row, found.contentType);
  for (let added = add(); typeof added === 'object'; added = add()) await awaitSchema(...added);
}
