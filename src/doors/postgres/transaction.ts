import { withCommas } from '../../runtime/with-commas.ts';
import type { Settings } from '../../sql/statement.ts';
import { failure } from './messages.ts';
import { ownSettings } from './settings.ts';

/**
 * Changed settings, by name. A setting that is undefined here has the value that it had at the start of the session.
 */
type Changes = Readonly<Record<string, string | undefined>>;

/** The state that a rollback restores, taken at the start of a transaction or at a savepoint. */
interface Mark {
  readonly name?: string;
  readonly step: number;
  readonly lasting: Changes;
  readonly current: Changes;
}

const savepointsMax = 10_000;
/**
 * The approximate upper bound on the memory of one `Mark`: the settings that are saved at a savepoint or at the start
 * of a transaction.
 */
const markBytes = 4_096;

/**
 * Keeps a session's settings and savepoints. SQL writes nothing, so a transaction consists only of these and its open
 * cursors.
 */
export class Transaction {
  /**
   * The transaction's state, in the protocol's letters: I is idle, T is in a transaction, and E is in a failed
   * transaction.
   */
  status: 'I' | 'T' | 'E' = 'I';
  /**
   * A counter that rises with each savepoint and each transaction. Each portal stores the step at which it was created.
   * A rollback uses that number to close the portals that were created since the savepoint or the start of the
   * transaction.
   */
  step = 0;
  initial: Settings;
  /** The changes of settings that outlive the transaction. Changes by SET LOCAL are not among them. */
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

  /**
   * Returns the current value of a setting that the node handles itself instead of passing it to the SQL process, such
   * as `application_name` or `bitacora.consistency`.
   */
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

  /**
   * Ends the transaction. Returns the value that the counter `step` had at its start, so that the caller can find the
   * portals created since.
   */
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

  /**
   * Rolls back to the savepoint. Returns the value that the counter `step` had there, so that the caller can close the
   * portals created since.
   */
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
