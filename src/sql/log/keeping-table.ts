import type { LogState } from '../../table/api/log-state.ts';
import type { LogBatch } from '../../table/api/table-api.ts';
import type { CopiedTable } from '../copy/shape.ts';
import { StoredRows } from '../copy/stored-rows.ts';
import { ColumnHistory } from './column-history.ts';
import {
  chosenFrom,
  hasRowsFor,
  hasSameRecords,
  hasTypesFor,
  type KeptRead,
  stillHolds,
  surplusOf,
} from './kept-read.ts';
import type { KeptReads } from './kept-reads.ts';
import { failInSql, LogFailure, LogTable, type LogTableOptions } from './log-table.ts';
import type { Wanted } from './wanted.ts';

/** A table that takes its rows from a kept read if it can, and otherwise leaves its own read to later statements. */
export class KeepingTable extends LogTable {
  readonly #options: LogTableOptions;
  readonly #reads: KeptReads;
  readonly #settings: string;
  /** The history goes on through repeated reads, if they see the same places and members. */
  #history: { readonly key: string; readonly columns: ColumnHistory } | undefined;
  /** The kept read with whose columns the statement is planned. */
  #reused: KeptRead | undefined;
  /** The statement's rows, once `KeptReads` owns them. */
  #pinned: { readonly relation: string; readonly bytes: number; release(): Promise<void> } | undefined;
  /** Says by which signature the rows of `#reused` were chosen, and which columns were left out. */
  #choice: string | undefined;

  constructor(options: LogTableOptions, reads: KeptReads, settings: string) {
    super(options);
    this.#options = options;
    this.#reads = reads;
    this.#settings = settings;
  }

  override get table(): CopiedTable {
    const table = super.table;
    const paths = this.#reused?.wanted.paths.filter(({ onlyChooses }) => !onlyChooses);
    return { ...table, paths, relation: this.#pinned?.relation ?? table.relation };
  }

  override get bytes(): number {
    return this.#pinned?.bytes ?? super.bytes;
  }

  override serves(wanted: Wanted): boolean {
    if (this.#reused === undefined) return super.serves(wanted);
    const choice = `${wanted.signature} ${surplusOf(this.#reused, wanted)}`;
    return choice === this.#choice && hasRowsFor(this.#reused, this.scopeOf(wanted), wanted);
  }

  override async read(want: () => Wanted): Promise<void> {
    const table = this.inMemory.name;
    await this.drop();
    // The node refuses this to a client without the right to the log.
    const state = await this.#options.ask<LogState | undefined>({ kind: 'state', table });
    await this.#reads.drop((read) => read.table === table && !stillHolds(read, state));
    if (state === undefined) return super.read(want);
    const kept = this.#find(want, state);
    if (kept === undefined) return this.#readAnew(want, state);
    return this.#reads.lend(kept, () => this.#reuse(kept, want, state));
  }

  override async drop(): Promise<void> {
    this.#reused = undefined;
    await super.drop();
    await this.#unpin();
  }

  async #unpin(): Promise<void> {
    const pinned = this.#pinned;
    this.#pinned = undefined;
    await pinned?.release();
  }

  #find(want: () => Wanted, state: LogState): KeptRead | undefined {
    const { reader, ends } = this;
    const scope = this.scopeOf(want());
    return this.#reads.of(this.inMemory.name).find((kept) => {
      if (kept.settings !== this.#settings || !stillHolds(kept, state)) return false;
      if (kept.ends.length !== ends.length || kept.ends.some((end, i) => end > ends[i]!)) return false;
      if (this.#options.counts !== undefined && !hasSameRecords(kept.scope, scope)) return false;
      if (!hasTypesFor(kept, scope, reader.digest)) return false;
      this.reader = kept.reader;
      this.#reused = kept;
      try {
        return hasRowsFor(kept, scope, want());
      } finally {
        this.reader = reader;
        this.#reused = undefined;
      }
    });
  }

  async #readAnew(want: () => Wanted, state: LogState): Promise<void> {
    const scope = this.scopeOf(want());
    const key = `${scope.places} ${scope.needsRecord}`;
    if (this.#history?.key !== key || this.#history.columns.last !== this.reader.digest) {
      this.#history = { key, columns: new ColumnHistory(this.reader.digest) };
    }
    const history = this.#history.columns;
    // The range of --since moves with the time, so a later statement needs each row's timestamp.
    const added = scope.flagRange === undefined || want().storedNames.has('_timestamp') ? [] : ['_timestamp'];
    if (added.length > 0) this.#reads.noteSpending();
    const wantMore = (): Wanted => {
      const wanted = want();
      return { ...wanted, storedNames: new Set([...wanted.storedNames, ...added]) };
    };
    // The first records may give the columns that a kept read has. The caller then reads again, and finds that one.
    const givesUp = (batch: LogBatch): boolean =>
      history.add(this.reader.digest, batch) && this.stored !== undefined && this.#find(want, state) !== undefined;
    const found = await this.fill(wantMore, scope, { givesUp });
    if (found === undefined) return;
    await this.checkCount(found);
    const { stored, reader, ends, undecoded } = this;
    // Rare fields share a column by their frequency, which a digest does not show.
    if (stored === undefined || this.gaps.length > 0 || reader.hasTooManyFields) return;
    const wanted = wantMore();
    this.#history = undefined;
    await this.#keep({
      table: this.inMemory.name,
      version: state.version,
      settings: this.#settings,
      scope,
      starts: found.starts,
      ends,
      // A page that is not full has all matches.
      wanted: wanted.page && stored.insertedCount < wanted.page.count ? { ...wanted, page: undefined } : wanted,
      stored,
      reader: reader.clone(),
      history,
      recordCount: found.count,
      undecoded,
    });
  }

  /** Adds the new records to a kept read. If they change a column or leave a gap, the caller has to read again. */
  async #reuse(kept: KeptRead, want: () => Wanted, { topicId, starts }: LogState): Promise<void> {
    const { reader } = this;
    this.reader = kept.reader.clone();
    const givesUp = (): boolean => this.reader.digest !== kept.history.last;
    const found = await this.fill(() => kept.wanted, kept.scope, { givesUp, resumed: { ...kept, topicId } }).catch(
      (error: unknown) => {
        // The statement's own read may be narrower, and stay within the limits.
        if (!(error instanceof LogFailure)) throw error;
      },
    );
    if (found === undefined || this.stored === undefined || this.gaps.length > 0) {
      this.reader = reader;
      return this.drop();
    }
    const recordCount = kept.recordCount + found.count;
    const longer = { ...kept, ends: this.ends, reader: this.reader.clone(), undecoded: this.undecoded, recordCount };
    this.#reused = longer;
    const wanted = want();
    const scope = this.scopeOf(wanted);
    this.undecoded = longer.undecoded.within(scope.range);
    await this.#keep(longer);
    // New records that cannot be decoded may lie outside the statement's scope.
    if (!hasTypesFor(longer, scope, reader.digest)) {
      this.reader = reader;
      return this.drop();
    }
    await this.#choose(longer, wanted);
    await this.checkCount({
      ...found,
      count: recordCount,
      deletedOffsets: starts.reduce((sum, each) => sum + each, 0),
    });
  }

  /** Copies the wanted rows and columns, so that the others can give way while the statement's result is open. */
  async #choose(kept: KeptRead, wanted: Wanted): Promise<void> {
    const surplus = surplusOf(kept, wanted);
    this.stored = new StoredRows(this.#options.fork.snapshots);
    await this.stored.copy(chosenFrom(this.#pinned!.relation, this.scopeOf(wanted), wanted, surplus)).catch(failInSql);
    for (const name of surplus) this.skipped.add(name);
    this.#choice = `${wanted.signature} ${surplus}`;
    await this.#unpin();
  }

  #keep(read: KeptRead): Promise<void> {
    const { relation } = read.stored;
    this.#pinned = { relation, bytes: this.bytes, release: this.#options.fork.snapshots.pin(relation) };
    this.stored = undefined;
    return this.#reads.add(read);
  }
}
