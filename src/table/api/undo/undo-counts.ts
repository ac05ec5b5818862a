import { type PastNote, type UndoAction, type UndoSummary, undoActions } from '../../../query/past.ts';
import { overlap } from '../../../query/write-rule.ts';
import { counted } from '../../../runtime/with-commas.ts';
import type { RowDifferences } from '../../past/changes.ts';
import type { FieldChange } from '../../past/differences.ts';
import { choosesWriters, type Writers } from '../../past/rows.ts';
import { Tallies } from '../../past/tallies.ts';
import type { Table } from '../../table.ts';
import { bytesOf, type Step } from './undo.ts';

const settled: readonly UndoAction[] = ['restore', 'delete', 'done'];
/** A row's fields beyond this many do not count for the advice. */
const fieldsMax = 100;
const samplesMax = 1_000;

/** Counts the steps of an undo, and finds the fields by which the rows that it leaves alone could be repaired. */
export class UndoCounts {
  readonly #actions = Object.fromEntries(undoActions.map((action) => [action, 0])) as Record<UndoAction, number>;
  readonly #table: Table;
  readonly #changes: RowDifferences;
  /** These count the fields of touched rows that still have the range's value, and those that were changed since. */
  readonly #repairable = new Tallies();
  readonly #changedSince = new Tallies();
  /** The fields that the chosen writers have changed in rows that nobody else has written. */
  readonly #ofWriters = new Tallies();
  #samplesLeft: number;
  #staying = 0;
  #unfit = 0;
  #moving = 0;
  #spread = 0;

  constructor(table: Table, changes: RowDifferences, writers: Writers) {
    this.#samplesLeft = choosesWriters(writers) && changes.narrowing.named === undefined ? samplesMax : 0;
    this.#table = table;
    this.#changes = changes;
  }

  get summary(): Pick<UndoSummary, 'actions' | 'staying' | 'unfit' | 'moving' | 'repairFields'> {
    const knowsWriters = this.#ofWriters.mostFrequent.length > 0;
    // A field that others change more often is in ordinary use. If the counts are equal, only the field
    // that the range has changed in most rows is suggested.
    const main = this.#changes.fields[0]?.name;
    const fields = this.#repairable.mostFrequent
      .filter(({ name, rows }) => rows + Number(name === main) > this.#changedSince.rowsOf(name))
      .filter(({ name }) => !knowsWriters || this.#ofWriters.rowsOf(name) > 0)
      .map(({ name }) => name);
    const outermost = fields.filter((name) => !fields.some((other) => name.startsWith(`${other}.`)));
    const repairFields = outermost.length > 0 ? outermost : undefined;
    return { actions: this.#actions, staying: this.#staying, unfit: this.#unfit, moving: this.#moving, repairFields };
  }

  get notes(): PastNote[] {
    if (this.#spread === 0) return [];
    const message =
      `Another producer has written ${counted(this.#spread, 'row')} to another partition than nodes do. ` +
      'Between partitions the later timestamp wins, so a record that this producer has made before the undo and delivers after it has no effect. ' +
      'Pause that producer and let it send all its records first, or read the history of these rows afterwards.';
    return [...this.#moveNotes, { code: 'late_records', message }];
  }

  get #moveNotes(): PastNote[] {
    if (this.#moving === 0) return [];
    const message =
      `The undo moves ${counted(this.#moving, 'row')} to another partition, because nodes write each key where their partitioner puts it. ` +
      'Nodes then show the repair, but a program that restores its state by partition, as Faust and Kafka Streams do, keeps the bad values and may write them again. ' +
      'If such a program owns the topic, repair the rows through it, or stop it and write the repaired values to their former partitions with a Kafka client.';
    return [{ code: 'rows_move', message }];
  }

  async add(step: Step): Promise<void> {
    const { action, change, error } = step;
    this.#actions[action] += 1;
    if (step.move !== undefined) this.#moving += 1;
    if (step.isSpread) this.#spread += 1;
    if (action === 'partial' && error !== undefined) this.#unfit += 1;
    if (action === 'restore' && this.#samplesLeft > 0) {
      this.#samplesLeft -= 1;
      for (const { name } of (await this.#changes.withFields(change)).fields) this.#ofWriters.count(name);
    }
    if (settled.includes(action) || change.isRewritten) return;
    if (action === 'unconfirmed' && step.fields?.every(({ outcome }) => ['restore', 'done'].includes(outcome))) return;
    if (action !== 'touched' || (await this.#noteTouched(step))) this.#staying += 1;
  }

  /** Returns false if the row has the old values of all fields that the range has changed. */
  async #noteTouched({ change: { before, after }, present: read }: Step): Promise<boolean> {
    if (before === undefined || after === undefined) return true;
    // The log was not read up to a write that has come during the undo.
    const present = read === undefined ? await this.#table.stored(bytesOf(after.key)).catch(() => undefined) : read;
    const changed = await this.#changes.fieldsOf(before, after);
    const since = present && (await this.#changes.fieldsOf(after, present));
    if (!changed?.length || !since) return true;
    const has = (fields: readonly FieldChange[], name: string): boolean =>
      fields.some((field) => overlap(field.name, name));
    const remaining = (await this.#changes.fieldsOf(before, present!)) ?? changed;
    for (const { name } of since.slice(0, fieldsMax)) if (has(remaining, name)) this.#changedSince.count(name);
    for (const { name } of changed.slice(0, fieldsMax)) if (!has(since, name)) this.#repairable.count(name);
    return changed.length > fieldsMax || changed.some(({ name }) => has(remaining, name));
  }
}
