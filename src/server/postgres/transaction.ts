import { withCommas } from '../../runtime/with-commas.ts';
import type { Settings } from '../../sql/statement.ts';
import { failure } from './messages.ts';
import { ownSettings } from './settings.ts';

/** A setting that is undefined here has its value from the start of the session. */
type Changes = Readonly<Record<string, string | undefined>>;

/** Holds what a rollback to the start of a transaction, or to a savepoint, brings back. */
interface Mark {
  readonly name?: string;
  readonly step: number;
  readonly lasting: Changes;
  readonly current: Changes;
}

const savepointsMax = 10_000;
/** A mark takes at most about this much memory, with the values of its settings. */
const markBytes = 4_096;

/** Keeps a session's settings and savepoints. Nothing is written, so they and the open cursors are all that a transaction has. */
export class Transaction {
  /** The protocol names the states by these letters: idle, in a transaction, and in one that has failed. */
  status: 'I' | 'T' | 'E' = 'I';
  /** Rises with each savepoint and each transaction. A rollback closes the portals that were made at its step or later. */
  step = 0;
  initial: Settings;
  /** These changes outlive the transaction, unlike those of SET LOCAL. */
  #lasting: Changes = {};
  #current: Changes = {};
  #marks: Mark[] = [{ step: 0, lasting: {}, current: {} }];

  constructor(initial: Settings) {
    this.initial = initial;
  }

  get heldBytes(): number {
    return this.#marks.length * markBytes;
  }

  get settings(): Settings {
    const changed = Object.entries(this.#current).filter(([, value]) => value !== undefined);
    return { ...this.initial, ...(Object.fromEntries(changed) as Settings) };
  }

  /** Returns the value of one of `ownSettings`. */
  own(name: string): string {
    const given = this.#current[name] ?? this.initial[name];
    return given ?? (name === 'transaction_isolation' ? this.own(`default_${name}`) : ownSettings.get(name)!.initial);
  }

  set(name: string, value: string | undefined, isLocal: boolean): void {
    if (value === undefined && !(name in this.#current)) return;
    this.#current = { ...this.#current, [name]: value };
    if (!isLocal && !name.startsWith('transaction_')) this.#lasting = { ...this.#lasting, [name]: value };
  }

  resetAll(): void {
    this.#lasting = {};
    this.#current = {};
  }

  /** Returns the step at which the transaction began. */
  end(outcome: 'commit' | 'rollback'): number {
    const first = this.#marks[0]!;
    if (outcome === 'rollback') this.#lasting = first.lasting;
    this.#current = this.#lasting;
    this.status = 'I';
    this.#marks = [this.#mark()];
    return first.step;
  }

  savepoint(name: string): void {
    if (this.#marks.length > savepointsMax) {
      throw failure(
        '54000',
        `A transaction may have ${withCommas(savepointsMax)} savepoints.`,
        'Release some of them.',
      );
    }
    this.#marks.push({ ...this.#mark(), name });
  }

  release(name: string): void {
    this.#marks.length = this.#find(name);
  }

  /** Returns the step of the savepoint. */
  rollbackTo(name: string): number {
    this.#marks.length = this.#find(name) + 1;
    const { step, lasting, current } = this.#marks.at(-1)!;
    this.#lasting = lasting;
    this.#current = current;
    this.status = 'T';
    return step;
  }

  #mark(): Mark {
    this.step += 1;
    return { step: this.step, lasting: this.#lasting, current: this.#current };
  }

  #find(name: string): number {
    const index = this.#marks.findLastIndex((mark) => mark.name === name);
    if (index < 0) throw failure('3B001', `savepoint "${name}" does not exist`);
    return index;
  }
}
