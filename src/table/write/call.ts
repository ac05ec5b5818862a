import type { Composer, QueuedWrite } from '../../kafka/log.ts';
import type { BitacoraError } from '../../runtime/errors.ts';
import type { KeyCopy, StoredValue } from '../../store/store.ts';
import type { NamedCall, Operation, OperationKeys, Outcome, RowTerms, WrittenRecord } from '../protocol/operation.ts';
import type { ShownTicket } from '../protocol/tickets.ts';

/** The estimated bytes that a record needs for its lengths, deltas and headers. */
const frameBytes = 64;
const noRecords: readonly WrittenRecord[] = [];

/**
 * A callback that gets the outcome of a call, possibly before the method that began the call returns. It must not
 * throw.
 */
export type Resolve = (outcome: Outcome) => void;
/**
 * A callback that gets the error of a call, possibly before the method that began the call returns. It must not throw.
 */
export type Reject = (error: unknown) => void;

/** The members of a call that its operation's arguments do not have. */
export type CallSettings = Pick<NamedCall, 'author' | 'rows'>;

/** An operation with its arguments, on its way to the owner. */
export class OperationCall {
  readonly operation: Operation;
  readonly args: never;
  readonly declared: OperationKeys;
  /** All keys that the operation has declared. The keys that it writes come first. */
  readonly keys: readonly Buffer[];
  /** The approximate size of the arguments, in bytes. */
  readonly bytes: number;
  /** The deadline on the monotonic clock. A ticket may shorten it. */
  deadlineMs: number;
  /**
   * The ticket that came with a forwarded call. It is null if the sender has none yet and asks for one, and undefined
   * if the call needs none.
   */
  ticket: ShownTicket | null | undefined;
  /**
   * The `beatsMs` of the operation's arguments, if they have one: the latest timestamp among the spellings of the
   * call's keys. The call's records must be dated later, so that they win over all those spellings.
   */
  readonly beatsMs: number | undefined;
  readonly author: string | undefined;
  readonly rows: RowTerms | undefined;
  /**
   * True for a plain write that needs no owner, and is queued only to keep its order. A table gets owners with its
   * first operation, such as a conditional write. While that operation waits for an owner, a later write of the same
   * key must not overtake it by going straight to Kafka.
   */
  onlyFollows = false;
  /**
   * True if later writes of the key may go ahead of this call. That is safe for the conditional tombstone of an expired
   * value, because a later write makes its condition false.
   */
  mayBeOvertaken = false;
  #names: readonly string[] | undefined;

  constructor(operation: Operation, args: unknown, deadlineMs: number, settings?: CallSettings) {
    this.author = settings?.author;
    this.rows = settings?.rows;
    this.operation = operation;
    this.args = args as never;
    this.declared = operation.keys(this.args);
    const { reads, writes } = this.declared;
    this.keys = reads.length === 0 || reads === writes ? writes : [...writes, ...reads];
    this.bytes = (operation.bytesOf?.(this.args) ?? bytesIn(args)) + this.keys.length * frameBytes;
    this.deadlineMs = deadlineMs;
    const beatsMs = (args as { readonly beatsMs?: number } | null | undefined)?.beatsMs;
    this.beatsMs = Number.isSafeInteger(beatsMs) ? beatsMs : undefined;
  }

  /** The bytes whose home is the call's partition. */
  get anchor(): Buffer {
    return this.rows?.anchor ?? this.keys[0]!;
  }

  /** The keys, with one character for each byte. Most plain writes never need them. */
  get names(): readonly string[] {
    this.#names ??= this.keys.map((key) => key.toString('latin1'));
    return this.#names;
  }

  /**
   * Lets the operation fetch what it needs to read the values, such as schemas. Returns undefined if there is nothing
   * to wait for.
   */
  prepare(values: readonly (StoredValue | undefined)[]): Promise<unknown> | undefined {
    const waits = values.flatMap((found) => (found && this.operation.prepare?.(found)) ?? []);
    return waits.length === 0 ? undefined : Promise.all(waits);
  }
}

function bytesIn(data: unknown): number {
  if (typeof data === 'string' || data instanceof Uint8Array) return data.length;
  if (typeof data !== 'object' || data === null) return 0;
  let bytes = 0;
  if (Array.isArray(data)) for (const item of data) bytes += bytesIn(item);
  else for (const name in data) bytes += bytesIn((data as Record<string, unknown>)[name]);
  return bytes;
}

/** A call in the queue of a partition that this node owns, or will take over. */
export class QueuedCall implements QueuedWrite {
  readonly composer: Composer;
  readonly call: OperationCall;
  readonly bytes: number;
  readonly deadlineMs: number;
  state: QueuedWrite['state'] = 'queued';
  /**
   * The agreement under which the job's keys were assigned to this partition. The job is refused if the owner's
   * agreement is another one.
   */
  readonly terms: object | undefined;
  /** With SHARD, this has the copies of each key of the call in the partitions that this node does not keep. */
  readonly elsewhere: readonly (readonly KeyCopy[])[] | undefined;
  readonly isBlind: boolean;
  // The following fields hold the outcome of running this call's operation. They are overwritten if the operation runs
  // again, as when it did not fit into a batch.
  result: unknown;
  refusal: BitacoraError | undefined;
  /** The job's records are the `count` records of the batch from the index `first` on. */
  first = 0;
  count = 0;
  /**
   * Whether the job's operation has read a key whose value comes from an earlier write in the same batch, which Kafka
   * has not acknowledged yet.
   */
  hasReadPending = false;
  /**
   * If the call has row terms, this has the name of each key's row. An item is undefined if the key cannot be decoded.
   */
  rowNames: readonly (string | undefined)[] | undefined;
  records = noRecords;
  readonly #resolve: Resolve;
  readonly #reject: Reject;

  constructor(
    composer: Composer,
    call: OperationCall,
    { terms, elsewhere }: Pick<QueuedCall, 'terms' | 'elsewhere'>,
    resolve: Resolve,
    reject: Reject,
  ) {
    this.composer = composer;
    this.call = call;
    this.bytes = call.bytes;
    this.deadlineMs = call.deadlineMs;
    this.terms = terms;
    this.elsewhere = elsewhere;
    this.isBlind = call.operation.isBlind?.(call.args) ?? false;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  /** Whether the job must wait until the node knows all spellings of its rows. A token's rights depend on them too. */
  get needsSpellings(): boolean {
    const { rows } = this.call;
    return rows !== undefined && (!this.isBlind || rows.writable !== undefined);
  }

  settle(error?: BitacoraError): void {
    if (error === undefined) this.#resolve({ result: this.result, records: this.records });
    else this.#reject(error);
  }
}
