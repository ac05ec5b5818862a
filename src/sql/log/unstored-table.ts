import { partsOf } from '../copy/batch-parts.ts';
import { windowNotice } from '../copy/copy.ts';
import { bufferOf, RowReader, recordColumnNames } from '../copy/row-reader.ts';
import type { Snapshots } from '../copy/snapshots.ts';
import type { Notice } from '../notice.ts';
import type { LogReply } from './answers.ts';
import { allTime, type Coverage } from './coverage.ts';
import { LogTable, type LogTableOptions } from './log-table.ts';
import type { Wanted } from './wanted.ts';

/** Says that the statement has to begin again, with its topics in the node's memory. */
export class NeedsStore extends Error {}

/**
 * A topic of which the node's memory has no record. Its columns begin as those of its first records. They must end as
 * those that memory would have given, so the reader has to see all records from --since on, even if the statement wants
 * only some. See docs/adr/0068-one-statement-fills-no-store.md.
 */
export class UnstoredTable extends LogTable {
  readonly #options: LogTableOptions;
  readonly #coverage: Coverage;
  /** The table that has read all records for their types, if the statement's own read could not. */
  #survey: LogTable | undefined;

  private constructor(options: LogTableOptions, coverage: Coverage) {
    super(options);
    this.#options = options;
    this.#coverage = coverage;
  }

  static async open(
    name: string,
    coverage: Coverage,
    snapshots: Snapshots,
    ask: LogTableOptions['ask'],
  ): Promise<UnstoredTable> {
    const { facts, ends } = coverage.unstored!;
    const batch = await ask<LogReply>({ kind: 'first', table: name });
    if ('trouble' in batch || batch.rows.ids.length === 0) throw new NeedsStore();
    const first = new RowReader(facts);
    const bytes = bufferOf(batch.rows);
    for (const part of partsOf(batch.rows, batch.vectors)) {
      if (typeof part === 'number') first.read(batch.rows, bytes, part, -1);
      else first.readRun(batch.vectors!, part, -1);
    }
    first.endBatch();
    // The first records come again, and must not count twice.
    const reader = first.fork();
    reader.forgetRows();
    const storedNames = reader.columns.map(({ storedName }) => storedName);
    const table = { ...reader.shapeOf(name, []), storedNames, relation: 'unread' };
    const fork = { reader, table, unfilledFields: [], positions: ends, snapshots };
    return new UnstoredTable({ fork, range: coverage.range, isPinned: false, counts: undefined, ask }, coverage);
  }

  get isSurveyed(): boolean {
    return this.#survey !== undefined;
  }

  get #windowNotice(): Notice | undefined {
    const { completeSinceMs, isCutByAge } = this.#coverage;
    return isCutByAge ? windowNotice(this.inMemory.name, new Date(completeSinceMs).toISOString(), true) : undefined;
  }

  override get gapNotices(): Notice[] {
    return (this.#survey?.gapNotices ?? super.gapNotices).concat(this.#windowNotice ?? []);
  }

  /** Reads the wanted rows, or else first the types of all records. The caller reads again until the table `serves`. */
  override async read(want: () => Wanted): Promise<void> {
    const wanted = want();
    const { fitsMemory } = this.#coverage.unstored!;
    if (!this.isSurveyed && this.#skipsRecords(wanted)) return this.survey(wanted);
    // Memory would jump to the newest records.
    if (wanted.page?.isNewestFirst && !fitsMemory) throw new NeedsStore();
    await super.read(want);
    if (this.gaps.length > 0 && fitsMemory) throw new NeedsStore();
  }

  /** Reads all records for their types. Without `wanted`, the statement may name any column. */
  async survey(wanted?: Wanted): Promise<void> {
    if (!this.#coverage.unstored!.fitsMemory) throw new NeedsStore();
    const { fork, range = allTime } = this.#options;
    const survey = new LogTable({ ...this.#options, range: { ...allTime, sinceMs: range.sinceMs } });
    // Keys and headers are decoded only for a read that wants one of their columns.
    const ofRecord = fork.reader.columns.flatMap(({ name, storedName }) =>
      recordColumnNames.includes(name) && (wanted?.storedNames.has(storedName) ?? true) ? storedName : [],
    );
    const noRows: Wanted = {
      storedNames: new Set(ofRecord.slice(0, 1)),
      paths: [],
      range: allTime,
      places: undefined,
      filter: 'false',
      term: { kind: 'or', parts: [] },
      page: undefined,
      signature: '',
    };
    try {
      while (!survey.serves(noRows)) await survey.read(() => noRows);
    } finally {
      await survey.drop();
    }
    if (survey.gaps.length > 0) throw new NeedsStore();
    this.#survey = survey;
  }

  #skipsRecords({ range, places, page }: Wanted): boolean {
    const { sinceMs, untilMs } = this.#options.range ?? allTime;
    const isBounded = range.sinceMs > sinceMs || Math.min(range.untilMs, untilMs) < allTime.untilMs;
    return isBounded || places !== undefined || page?.order === '';
  }
}
