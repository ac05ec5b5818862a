import type { UndoAction } from '../../../query/past.ts';
import { BitacoraError, hasCode, orError } from '../../../runtime/errors.ts';
import { hasExpired } from '../../../store/expiry.ts';
import { isSameValue, type RowChange } from '../../past/changes.ts';
import type { Past } from '../../past/read-past.ts';
import { stages } from '../../past/rows.ts';
import { liveAt, winnerOf } from '../../past/states.ts';
import type { Rights } from '../../rights.ts';
import type { Written } from '../../write/after-append.ts';
import type { WriteApi } from '../writes.ts';
import { chunkOf, endsUndo, failedStep, type Step, Undo } from './undo.ts';

/** Puts whole rows back, each on the condition that nobody has written it since the read. */
export class RowUndo extends Undo {
  readonly #deletesAdded: boolean;
  readonly #nowMs: number;

  constructor(rights: Rights, past: Past, deletesAdded: boolean) {
    super(rights, past);
    this.#deletesAdded = deletesAdded;
    this.#nowMs = rights.table.clock.nowMs();
  }

  stepFor(change: RowChange): Step {
    const action = this.#actionFor(change);
    if (action === 'touched') {
      return { change, action, present: liveAt(winnerOf(change.row, stages.later), this.#nowMs) ?? null };
    }
    const write = action === 'restore' ? orError(() => this.writeLike(change.earlier.record!)) : undefined;
    return write instanceof BitacoraError ? { change, action: 'failed', error: write } : { change, action };
  }

  #actionFor({ row, kind, earlier: { record } }: RowChange): UndoAction {
    const old = liveAt(record, this.#nowMs);
    const hasOldExpired = old === undefined && record?.isTombstone === false;
    const last = winnerOf(row, stages.later);
    const present = liveAt(last, this.#nowMs);
    const mayWrite = this.rights.allow('write', Buffer.from((present ?? record ?? row).key, 'latin1'));
    if (kind !== 'unknown' && !hasOldExpired && isSameValue(old, present)) return 'done';
    // The client's own deletion also writes tombstones for hidden spellings, so those do not count.
    if (row.isTouched || (last?.isHidden && !last.isSelectedDeletion)) return 'touched';
    if (kind === 'unknown') return 'unknown';
    if (hasOldExpired) return 'expired';
    if (!mayWrite || record?.isHidden) return 'denied';
    if (old !== undefined) return 'restore';
    return record !== undefined || this.#deletesAdded ? 'delete' : 'added';
  }

  async *write(steps: readonly Step[]): AsyncGenerator<Step, void> {
    let done = 0;
    for (let isStuck = false; done < steps.length && !isStuck; ) {
      const chunk = chunkOf(steps, done, ({ change }) => change.earlier.record);
      const progress = { done, total: steps.length };
      const outcomes = await this.writeChunk(chunk, progress, (api, step) => this.#writeStep(api, step));
      done += chunk.length;
      isStuck = outcomes.some(endsUndo);
      yield* outcomes;
    }
    for (const { change } of steps.slice(done)) yield { change, action: 'left' };
  }

  async #writeStep(api: WriteApi, step: Step): Promise<Step> {
    const { change, action } = step;
    if (action === 'restore' && hasExpired(change.earlier.record!.expiresAtMs, this.rights.table.clock.nowMs())) {
      return { change, action: 'expired' };
    }
    const outcome = await this.writeRow(() => this.#send(api, step));
    if (hasCode(outcome, 'condition_failed')) return this.#refused(step);
    if (outcome instanceof BitacoraError) return failedStep(step, outcome);
    return { ...step, writtenTo: outcome.partition };
  }

  #send(api: WriteApi, { change: { row, earlier }, action }: Step): Promise<Written> {
    const present = liveAt(winnerOf(row, stages.later), this.#nowMs);
    const key = Buffer.from((present ?? earlier.record!).key, 'latin1');
    const onlyIf = present && { partition: present.partition, offset: present.offset };
    if (action === 'delete') return api.one({ key, value: null, onlyIf }, 'applied');
    const write = { ...this.writeLike(earlier.record!), key };
    return onlyIf === undefined
      ? api.revive({ ...write, quietFrom: this.past.ends }, 'applied')
      : api.one({ ...write, onlyIf }, 'applied');
  }

  /** Returns the outcome of a step whose condition was false. An expiry does that as well as another writer. */
  #refused({ change }: Step): Step {
    const last = winnerOf(change.row, stages.later);
    if (last?.isTombstone !== false || liveAt(last, this.rights.table.clock.nowMs())) {
      return { change, action: 'touched' };
    }
    const error = new BitacoraError('condition_failed', 'The present value has just expired. Run the undo again.');
    return { change, action: 'failed', error };
  }
}
