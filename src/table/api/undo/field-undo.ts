import { unshared } from '../../../formats/documents/unshared.ts';
import { isSameJson } from '../../../formats/json/same-json.ts';
import { withoutSpace } from '../../../formats/json/text.ts';
import { type FieldSetting, ObjectFields, withFields } from '../../../formats/set-fields.ts';
import type { UndoAction } from '../../../query/past.ts';
import { pause } from '../../../runtime/clock.ts';
import { BitacoraError, hasCode, orError } from '../../../runtime/errors.ts';
import { paced } from '../../../runtime/turns.ts';
import type { RowChange } from '../../past/changes.ts';
import type { NamedChange, NamedFields } from '../../past/named-fields.ts';
import type { Past } from '../../past/read-past.ts';
import { type PastRecord, stages } from '../../past/rows.ts';
import { liveAt, winnerOf } from '../../past/states.ts';
import type { Rights } from '../../rights.ts';
import type { Written } from '../../write/after-append.ts';
import type { FieldReversion, Reversion } from '../../write/revert.ts';
import type { WriteApi } from '../writes.ts';
import { bytesOf, chunkOf, endsUndo, type FieldStep, failedStep, recordsOutside, type Step, Undo } from './undo.ts';

/** A step, and the write that it needs, if any. */
interface Judgment {
  readonly step: Step;
  readonly edit?: Pick<Reversion, 'key' | 'fields' | 'seen' | 'edited'>;
}

interface Attempt {
  readonly step: Step;
  /** The number of the row's writes whose condition has failed. */
  readonly refusals: number;
  /** Whether the row has to be judged again. */
  readonly isOpen?: boolean;
  readonly written?: Written;
}

/** This many writes of a row have a condition on its version. The later ones have one on the fields' values. */
const versionTriesMax = 2;
const triesMax = 6;
/** Another producer's record may take this long from its timestamp to the log. docs/UNDO.md states the number. */
const underWayMs = 1_000;

/** Puts back some fields of rows that are in use. See docs/adr/0062-undo-by-field.md. */
export class FieldUndo extends Undo {
  readonly #named: NamedFields;

  constructor(rights: Rights, past: Past, named: NamedFields) {
    super(rights, past);
    this.#named = named;
  }

  async stepFor(change: RowChange): Promise<Step> {
    return (await this.#judge(change)).step;
  }

  /** Reads on after each chunk. That shows why a condition has failed, and whether a write has overrun another. */
  async *write(steps: readonly Step[]): AsyncGenerator<Step, void> {
    const pace = paced();
    let open: Attempt[] = [];
    let taken = 0;
    await this.past.readOn();
    for (let isStuck = false; (taken < steps.length || open.length > 0) && !isStuck; ) {
      const progress = { done: taken - open.length, total: steps.length };
      const fresh = chunkOf(steps, taken, ({ change }) => winnerOf(change.row, stages.later));
      taken += fresh.length;
      const judged = [];
      for (const { step, refusals } of [...open, ...fresh.map((step) => ({ step, refusals: 0 }))]) {
        judged.push({ ...(await this.#judge(step.change)), refusals });
        await pace();
      }
      const attempts = await this.writeChunk(judged, progress, (api, each) => this.#attempt(api, each, each.refusals));
      open = attempts.filter(({ isOpen }) => isOpen);
      // Another producer's write concerns only its row.
      isStuck = attempts.some(({ step }) => endsUndo(step) && step.error!.code !== 'condition_unconfirmed');
      if (attempts.some(hasOtherPartitions)) await pause(this.rights.table.clock, underWayMs);
      const [reading] = await Promise.allSettled([this.past.readOn()]);
      for (const attempt of attempts) if (!attempt.isOpen) yield this.#checked(attempt, reading.status === 'fulfilled');
      if (reading.status === 'rejected' && !isStuck) throw reading.reason;
    }
    for (const { change } of [...open.map(({ step }) => step), ...steps.slice(taken)]) yield { change, action: 'left' };
  }

  async #attempt(api: WriteApi, { step, edit }: Judgment, refusals: number): Promise<Attempt> {
    if (edit === undefined) return { step, refusals };
    if (refusals === triesMax) {
      const error = new BitacoraError('condition_failed', 'The row kept changing. Run the undo again.');
      return { step: failedStep(step, error), refusals };
    }
    const reversion = refusals < versionTriesMax ? { ...edit, fields: [] } : { ...edit, edited: undefined };
    const outcome = await this.writeRow(() => api.revert(reversion, 'applied'));
    if (hasCode(outcome, 'condition_failed') || hasCode(outcome, 'key_not_found')) {
      return { step, refusals: refusals + 1, isOpen: true };
    }
    if (outcome instanceof BitacoraError) return { step: failedStep(step, outcome), refusals };
    const names = step.fields!.filter((field) => field.outcome === 'restore').map(({ name }) => name);
    this.#named.wrote(step.change.row, outcome, names);
    return { step: { ...step, writtenTo: outcome.partition }, refusals, written: outcome };
  }

  #checked({ step, refusals, written }: Attempt, hasRead: boolean): Step {
    if (written === undefined) return step;
    const { ends } = this.past;
    // A condition on the version proves by itself that the row's partition has no record in between.
    const isChecked =
      refusals < versionTriesMax ? hasRead || ends.length === 1 : hasRead && ends[written.partition]! >= written.offset;
    if (!isChecked || this.#named.isOverrun(step.change.row)) {
      const detail = 'The fields were written, but that may have overwritten a change of the same moment.';
      return failedStep(step, new BitacoraError('condition_unconfirmed', detail));
    }
    if (!this.withMove(step).isSpread) return step;
    const detail =
      'The fields were written, but that may hide a record which is still on its way to another partition.';
    const details = [detail, ...(step.error === undefined ? [] : [step.error.detail])].join(' ');
    return { ...step, action: 'unconfirmed', error: new BitacoraError('condition_unconfirmed', details) };
  }

  async #judge(change: RowChange): Promise<Judgment> {
    const { row, kind, before, after } = change;
    const named = this.#named;
    if (kind !== 'changed') return { step: { change, action: kind === 'unknown' ? 'unknown' : 'whole' } };
    const present = liveAt(winnerOf(row, stages.later), this.rights.table.clock.nowMs());
    if (present === undefined) return { step: { change, action: 'conflict', present: null } };
    const old = await named.objectOf(before);
    if (old === undefined) {
      const error = new BitacoraError('value_not_json', 'The old value has no fields. Undo the whole row.');
      return { step: { change, action: 'failed', error } };
    }
    const now = new ObjectFields(await named.objectOf(present));
    const planned = (await named.changesOf(row, before!, after!)).map((field) => fieldStepOf(field, now));
    const wanted = planned.filter(({ outcome }) => outcome === 'restore');
    if (wanted.length > 0 && !this.rights.allow('write', bytesOf(present.key))) {
      return { step: { change, action: 'denied' } };
    }
    const earlier = new ObjectFields(old);
    const reversions = wanted.map((field) => ({ ...settingOf(field, earlier, now), expected: field.present }));
    const { edit, error } = await this.#fit(present, reversions);
    const unfit = wanted.filter((_, i) => !edit?.fields.includes(reversions[i]!));
    const fields = planned.map((field): FieldStep => (unfit.includes(field) ? { ...field, outcome: 'unfit' } : field));
    return { step: { change, action: actionOf(fields), fields, error }, ...(edit && { edit }) };
  }

  /** Returns the edit with all fields that the row can take, and the reason if that leaves some out. */
  async #fit(
    present: PastRecord,
    all: readonly FieldReversion[],
  ): Promise<{ edit?: Judgment['edit']; error?: BitacoraError }> {
    const editOf = (fields: readonly FieldReversion[]) =>
      orError(() => {
        const value = withFields(this.rights.table.format.value, present, fields);
        const { key, headers = [] } = this.writeLike(present, value);
        const { partition, offset, timestampMs } = present;
        return { key, fields, seen: { partition, offset, timestampMs }, edited: { value, headers } };
      });
    const whole = all.length === 0 ? undefined : editOf(all);
    if (!(whole instanceof BitacoraError)) return { edit: whole };
    let edit: Judgment['edit'];
    const pace = paced();
    for (const field of all) {
      await pace();
      const larger = editOf([...(edit?.fields ?? []), field]);
      if (!(larger instanceof BitacoraError)) edit = larger;
    }
    return { edit, error: whole };
  }
}

function hasOtherPartitions({ step, written }: Attempt): boolean {
  return written !== undefined && recordsOutside(step, written.partition).length > 0;
}

/** `now` is the row's present object. */
function fieldStepOf({ name, before, after, isContested }: NamedChange, now: ObjectFields): FieldStep {
  const found = now.find(name);
  const field = { name, before, after, present: found && unshared(withoutSpace(found.json)) };
  if (isSameJson(field.present, before)) return { ...field, outcome: 'done' };
  return { ...field, outcome: isContested || !isSameJson(field.present, after) ? 'conflict' : 'restore' };
}

/** A name with a dot can mean a nested field and a member of that name. A row with both keeps the unchanged one. */
function settingOf({ name, before }: FieldStep, old: ObjectFields, now: ObjectFields): FieldSetting {
  const was = old.find(name);
  const is = now.find(name);
  if (is === undefined || isSameJson(old.at(is.path), is.json)) return { path: was!.path, json: before };
  const hidesOld = was !== undefined && isSameJson(now.at(was.path), before);
  return { path: is.path, json: hidesOld ? undefined : before };
}

function actionOf(fields: readonly FieldStep[]): UndoAction {
  const outcomes = new Set(fields.map(({ outcome }) => outcome));
  if (outcomes.has('restore')) return outcomes.has('conflict') || outcomes.has('unfit') ? 'partial' : 'restore';
  if (outcomes.has('unfit')) return 'failed';
  return outcomes.has('conflict') ? 'conflict' : 'done';
}
