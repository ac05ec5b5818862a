import type { FieldOutcome, Move, UndoAction } from '../../../query/past.ts';
import { BitacoraError, errorTable } from '../../../runtime/errors.ts';
import type { RowChange } from '../../past/changes.ts';
import type { FieldChange } from '../../past/differences.ts';
import { type Past, replaced } from '../../past/read-past.ts';
import { type PastRecord, stages } from '../../past/rows.ts';
import { winnerOf } from '../../past/states.ts';
import { keptHeaders } from '../../protocol/records.ts';
import type { Rights } from '../../rights.ts';
import { errorAsAnswer, inSlices, sliceEnd } from '../../slices.ts';
import type { Written } from '../../write/after-append.ts';
import { checkWrite, isContentType } from '../../write/write-checks.ts';
import { type OnWritten, WriteApi } from '../writes.ts';

export interface FieldStep extends FieldChange {
  readonly outcome: FieldOutcome;
  /** The JSON that the field has now. */
  readonly present: string | undefined;
}

export interface Step {
  readonly change: RowChange;
  readonly action: UndoAction;
  /** For a row that somebody else has written: its value now, or null if it has none. */
  readonly present?: PastRecord | null;
  /** In an undo by field, these replace the fields of `change`. */
  readonly fields?: readonly FieldStep[] | undefined;
  /** Says why the write has failed or is unconfirmed, or why a field is left out. */
  readonly error?: BitacoraError | undefined;
  /** The partition of the undo's record, once that is written. */
  readonly writtenTo?: number;
  readonly move?: Move | undefined;
  /** Whether the row has a record outside the partition to which the undo writes it. */
  readonly isSpread?: boolean;
}

/** A deletion moves nothing, because it writes a tombstone to every partition in which the row has a value. */
const movingActions: readonly UndoAction[] = ['restore', 'partial', 'unconfirmed'];
const chunkRowsMax = 1_000;
const chunkBytesMax = 4 * 1024 * 1024;
/** The estimated memory of a step in a queue, a field and an error, without the fields' texts. */
const overheadBytes = { step: 600, field: 150, error: 2_000 } as const;

/** Decides what puts each row back, and writes that in chunks. A subclass works on whole rows, or on some fields. */
export abstract class Undo {
  /** The number of rows whose writes have begun, and are not known to have failed. */
  rowsWritten = 0;
  protected readonly rights: Rights;
  protected readonly past: Past;
  /** The offsets of the records that the undo has written, by partition. `to` is not among them. */
  readonly #written = new Map<number, { from: number; to: number; count: number }>();

  /** `past` must have been traced. */
  constructor(rights: Rights, past: Past) {
    this.rights = rights;
    this.past = past;
  }

  abstract stepFor(change: RowChange): Step | Promise<Step>;

  /**
   * Writes the steps, and yields each with its outcome. After an error that concerns the table, the rest is `left`. The
   * table must have owners.
   */
  abstract write(steps: readonly Step[]): AsyncGenerator<Step, void>;

  /** Adds the move of a row that the range has written in another partition than the undo does. See ADR 57. */
  withMove(step: Step): Step {
    const { table } = this.rights;
    const { row, before } = step.change;
    if (this.past.ends.length === 1 || before === undefined || !movingActions.includes(step.action)) return step;
    const last = winnerOf(row, stages.later);
    const { key } = last?.isTombstone === false ? last : before;
    const to = step.writtenTo ?? table.homeOf(table.keys.anchorOf(bytesOf(key)));
    const undone = row.lanes.flatMap(({ records }) => records[stages.within] ?? []);
    const left = undone.find(({ partition, isHidden }) => partition !== to && !isHidden);
    const isSpread = recordsOutside(step, to).some(({ isHidden }) => !isHidden);
    return { ...step, isSpread, ...(left && { move: { from: left.partition, to } }) };
  }

  /** The range in which the written records lie, and whether it has other records too. */
  get written(): { readonly since: number[]; readonly until: number[]; readonly hasOthers: boolean } {
    const { ends } = this.past;
    return {
      since: ends.map((end, partition) => this.#written.get(partition)?.from ?? end),
      until: ends.map((end, partition) => this.#written.get(partition)?.to ?? end),
      hasOthers: [...this.#written.values()].some(({ from, to, count }) => to - from > count),
    };
  }

  readonly #noteWritten: OnWritten = ({ partition, offset }) => {
    const { from = offset, to = offset, count = 0 } = this.#written.get(partition) ?? {};
    this.#written.set(partition, { from: Math.min(from, offset), to: Math.max(to, offset + 1), count: count + 1 });
  };

  /** Reports the progress, and runs `write` for all items at once, with the rights that the client has now. */
  protected async writeChunk<Item, Outcome>(
    chunk: readonly Item[],
    progress: { readonly done: number; readonly total: number },
    write: (api: WriteApi, item: Item) => Promise<Outcome>,
  ): Promise<Outcome[]> {
    await this.past.reader.tick({ stage: 'writing', ...progress });
    if (this.rights.table.replica.topic?.topicId !== this.past.topic.topicId) throw replaced();
    const api = new WriteApi(this.rights.renew(), undefined, this.#noteWritten);
    const begun = await inSlices(chunk, async (item) => {
      const outcome = write(api, item);
      // The caller gets the rejection once all writes of the chunk have begun.
      outcome.catch(() => {});
      return { outcome };
    });
    return Promise.all(begun.map(({ outcome }) => outcome));
  }

  /** Runs the write of one row, and notes its outcome. */
  protected async writeRow(send: () => Promise<Written>): Promise<Written | BitacoraError> {
    this.rowsWritten += 1;
    const outcome = await errorAsAnswer(send);
    if (!(outcome instanceof BitacoraError)) this.#noteWritten(outcome);
    else if (!mayBeWritten(outcome)) this.rowsWritten -= 1;
    return outcome;
  }

  /** Returns the write that repeats a record, perhaps with another value. Throws if nodes write no such record. */
  protected writeLike({ key, latin1, contentType, expiresAtMs, headers = [] }: PastRecord, value = bytesOf(latin1)) {
    const old = headers.map(([name, text]) => [name, text === null ? null : bytesOf(text)] as const);
    const kept = keptHeaders(old, { recordsAuthors: true });
    const write = { key: bytesOf(key), value, contentType, expiresAtMs, headers: kept };
    checkWrite(write, this.rights.table);
    if (isContentType(contentType)) return write;
    const detail = 'The record has a content type that nodes do not write. Use a Kafka client.';
    throw new BitacoraError('parameter_invalid', detail);
  }
}

/** In another partition, a record that arrives after the undo's loses to it if its timestamp is earlier. */
export function recordsOutside({ change }: Step, partition: number): PastRecord[] {
  const records = change.row.lanes.flatMap((lane) => lane.records);
  return records.flatMap((record) => (record && record.partition !== partition ? record : []));
}

export function bytesOf(latin1: string): Buffer {
  return Buffer.from(latin1, 'latin1');
}

/** Estimates the memory that a step takes besides its row's records. */
export function stepBytesOf({ fields = [], error }: Step): number {
  let bytes = overheadBytes.step + (error === undefined ? 0 : overheadBytes.error);
  for (const { name, before = '', after = '', present = '' } of fields) {
    bytes += overheadBytes.field + name.length + before.length + after.length + present.length;
  }
  return bytes;
}

/** Returns the steps from the index `from` on that are written together. `recordOf` gives a write's size. */
export function chunkOf(
  steps: readonly Step[],
  from: number,
  recordOf: (step: Step) => PastRecord | undefined,
): Step[] {
  const sizeOf = (step: Step): number => chunkBytesMax / chunkRowsMax + (recordOf(step)?.latin1.length ?? 0);
  return steps.slice(from, sliceEnd(steps, sizeOf, from, chunkBytesMax));
}

/** Returns the outcome of a step whose write has ended with an error. */
export function failedStep({ change }: Step, error: BitacoraError): Step {
  return { change, action: mayBeWritten(error) ? 'unconfirmed' : 'failed', error };
}

function mayBeWritten({ code }: BitacoraError): boolean {
  return code === 'write_outcome_unknown' || code === 'condition_unconfirmed';
}

/** Whether a step's error concerns the whole table. */
export function endsUndo({ error }: Step): boolean {
  return error !== undefined && errorTable[error.code].status >= 500;
}
