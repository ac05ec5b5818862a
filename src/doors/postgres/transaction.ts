import { withCommas } from '../../runtime/with-commas.ts';
import { Pins } from '../../sql/service.ts';
import type { Settings } from '../../sql/statement.ts';
import { failure } from './messages.ts';
import { ownSettings, sharedOf } from './settings.ts';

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

/** The values of all settings at one time. */
interface Values {
  /** The settings that the client has given at the start or changed since. */
  readonly given: Settings;
  /** The part of `given` that goes to the SQL process with a statement. */
  readonly shared: Settings;
  /** The value of each setting that the node handles itself. */
  readonly own: Settings;
}

const isolation = 'transaction_isolation';
const repeatable = 'repeatable read';
const savepointsMax = 10_000;
/**
 * The approximate upper bound on the memory of one `Mark`: the settings that are saved at a savepoint or at the start
 * of a transaction.
 */
const markBytes = 4_096;

/**
 * Keeps a session's settings and savepoints. SQL writes nothing, so a transaction consists only of these, its open
 * cursors, and the tables that REPEATABLE READ has pinned.
 */
export class SessionTransaction {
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
  #hasQueried = false;
  #pins: Pins | undefined;
  /** Caches `values`, with the objects from which they were made. */
  #values: (Values & { initial: Settings; current: Changes; atStart: Changes }) | undefined;

  constructor(initial: Settings) {
    this.initial = initial;
  }

  get heldBytes(): number {
    return this.#marks.length * markBytes;
  }

  /** Returns the same objects until a setting changes. */
  get values(): Values {
    const { initial } = this;
    const current = this.#current;
    const atStart = this.#marks[0]!.lasting;
    const known = this.#values;
    if (known?.current === current && known.initial === initial && known.atStart === atStart) return known;
    const changed = Object.entries(current).filter(([, value]) => value !== undefined);
    const given = { ...initial, ...(Object.fromEntries(changed) as Settings) };
    const own = Object.fromEntries(
      [...ownSettings.keys()].map((name) => [name, current[name] ?? this.#unchanged(name)]),
    );
    this.#values = { given, shared: sharedOf(given), own, initial, current, atStart };
    return this.#values;
  }

  /**
   * Returns the current value of a setting that the node handles itself instead of passing it to the SQL process, such
   * as `application_name` or `bitacora.consistency`.
   */
  own(name: string): string {
    return this.values.own[name]!;
  }

  /**
   * Notes that the transaction runs a query, which fixes its isolation level. Returns its pins, if that level has any.
   */
  beginQuery(): Pins | undefined {
    this.#hasQueried = true;
    if (this.own(isolation) === repeatable) this.#pins ??= new Pins();
    return this.#pins;
  }

  set(name: string, value: string | undefined, isLocal: boolean): void {
    const isFixed = name === isolation && (this.#hasQueried || this.#marks.length > 1);
    if (isFixed && ((value ?? this.#unchanged(name)) === repeatable) !== (this.own(name) === repeatable)) {
      throw failure('25001', 'SET TRANSACTION ISOLATION LEVEL must be called before any query or savepoint');
    }
    if (value === undefined && !(name in this.#current)) return;
    this.#current = { ...this.#current, [name]: value };
    if (!isLocal && !isMode(name)) this.#lasting = { ...this.#lasting, [name]: value };
  }

  resetAll(): void {
    this.#lasting = {};
    this.#current = this.#modes;
  }

  /**
   * Ends the transaction. Returns the value that the counter `step` had at its start, so that the caller can find the
   * portals created since. With `isChained`, a new transaction with the same modes begins.
   */
  end(outcome: 'commit' | 'rollback', isChained: boolean): number {
    const first = this.#marks[0]!;
    const modes = isChained && { ...this.#modes, [isolation]: this.own(isolation) };
    this.#pins?.close();
    this.#pins = undefined;
    this.#hasQueried = false;
    if (outcome === 'rollback') this.#lasting = first.lasting;
    this.#current = modes ? { ...this.#lasting, ...modes } : this.#lasting;
    this.status = isChained ? 'T' : 'I';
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

  get #modes(): Changes {
    return Object.fromEntries(Object.entries(this.#current).filter(([name]) => isMode(name)));
  }

  /** Returns the value of an own setting without changes. The default isolation level counts as it was at the start. */
  #unchanged(name: string): string {
    const { initial } = this;
    const byDefault =
      name === isolation ? (this.#marks[0]!.lasting[`default_${name}`] ?? initial[`default_${name}`]) : undefined;
    return initial[name] ?? byDefault ?? ownSettings.get(name)!.initial;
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

/** Returns whether a setting is a mode of one transaction, such as its isolation level. */
function isMode(name: string): boolean {
  return name === isolation || name === 'transaction_read_only';
}
