import { plain } from '../../formats/format.ts';
import { type Appended, RecordRun } from '../../kafka/log.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { pause, withDeadline } from '../../runtime/clock.ts';
import { asError, BitacoraError, type ErrorCode, hasCode, knownError, orError, orThrow } from '../../runtime/errors.ts';
import { addToCount } from '../../runtime/maps.ts';
import { startCall, traced } from '../../runtime/tracing.ts';
import { type CallOutcome, type OwnerCall, topicName } from '../peers.ts';
import {
  impossible,
  type Operation,
  type OperationKeys,
  type Outcome,
  type OwnedWrite,
  type WrittenRecord,
} from '../protocol/operation.ts';
import { type HomeRecord, homeRecord, noCopies } from '../protocol/records.ts';
import type { LoadMark } from '../protocol/side-records.ts';
import { Admission } from './admission.ts';
import {
  afterAppend,
  type Executed,
  type Start,
  startAt,
  visible,
  type Wait,
  type Written,
  writtenOf,
} from './after-append.ts';
import { Agreement, type OwnerParts } from './agreement.ts';
import { type CallSettings, OperationCall } from './call.ts';
import { DirectWrites } from './direct-writes.ts';
import { Expiry } from './expiry.ts';
import { readBackMsMax } from './operation-batch.ts';
import { expireOperation, isExpiry, writeOperation } from './operations.ts';
import { type OnEnded, reportTo } from './outcomes.ts';
import type { WriteParts } from './parts.ts';
import { patchOperation } from './patch.ts';
import { homeRunsOf } from './plain-runs.ts';
import { type Rehomed, type RehomeRequest, rehome } from './rehome.ts';
import { Restorer } from './restorer.ts';
import { revertOperation } from './revert.ts';
import { reviveOperation } from './revive.ts';
import { Router } from './router.ts';
import { lookEveryMs, SideTopic } from './side-topic.ts';
import type { Claim } from './size-limit.ts';
import { viewChangeOperation, viewInsertOperation } from './view-write.ts';
import { checkGroup, checkWrite } from './write-checks.ts';
import { checkWrittenKey } from './written-key.ts';

export interface WritesOptions extends WriteParts {
  /** If true, all writes are refused. */
  readonly readOnly?: boolean;
  /**
   * If false, this process never owns a partition, because no node can reach it. It then writes like any other
   * producer.
   */
  readonly isOwner?: boolean;
  /** The operations that other nodes may forward, besides writes, patches and changes of the expiry. */
  readonly operations?: readonly Operation[] | undefined;
}

/** A status report on a table's agreement. */
export interface Ownership {
  /**
   * The number of partitions that keys are written to. It is undefined if the table has no owners; nodes then use all
   * partitions.
   */
  readonly partitions: number | undefined;
  /** The number of old records (which earlier nodes wrote for each other) that this node has found in the topic. */
  readonly oldRecords: number;
}

/** The functions that `Writes` needs from its `Table`. */
interface TableCalls {
  readonly keyIndex: OwnerParts['keyIndex'];
  expire(tombstone: OwnedWrite): Promise<unknown>;
}

interface Caller {
  readonly wait: Wait;
  readonly onEnded: OnEnded;
}

/**
 * The deadline, the current time and the free memory for a list of writes. The writes are all sent in one synchronous
 * step, so these values are read only once.
 */
interface WriteLimits {
  readonly deadlineMs: number;
  readonly nowMs: number;
  readonly roomBytes: number | undefined;
}

const ownerSpan = 'write through owner';

const unwritten: ReadonlySet<ErrorCode> = new Set([
  'log_rejected',
  'log_unavailable',
  'not_caught_up',
  'quota_exceeded',
]);

/**
 * Makes all writes of a table. Until the table's first operation, writes go straight to Kafka. From then on, they go
 * through the owner of their partition.
 */
export class Writes {
  readonly #options: WritesOptions;
  readonly #operations: ReadonlyMap<string, Operation>;
  readonly admission: Admission;
  readonly revival: ReturnType<typeof reviveOperation>;
  readonly reversion: ReturnType<typeof revertOperation>;
  readonly viewChange: ReturnType<typeof viewChangeOperation>;
  readonly viewInsert: ReturnType<typeof viewInsertOperation>;
  readonly #side: SideTopic;
  readonly #direct = new DirectWrites();
  readonly agreement: Agreement;
  readonly #ownerParts: OwnerParts;
  readonly #router: Router;
  readonly #expiry: Expiry;
  readonly #restorer: Restorer;
  /**
   * Keeps the writes of a key in order while a table gets its first owners. A table has no owners until its first
   * operation, such as a conditional write, and plain writes go straight to Kafka. This map counts, for each key, the
   * unfinished operations and writes that were queued for an owner before the table had any. While a key is in the map,
   * its plain writes join that queue, so that they cannot overtake it.
   */
  readonly #firstCalls = new Map<string, number>();
  #isRunning = false;
  /** The last time at which this node has seen the table without owners, on the monotonic clock. */
  #ownerlessMs = Number.NEGATIVE_INFINITY;

  constructor(options: WritesOptions, { keyIndex, expire }: TableCalls) {
    const { log, writeTimeoutMs: timeoutMs, readOnly = false, operations = [], clock, logger } = options;
    this.#options = options;
    this.admission = new Admission(options);
    this.revival = reviveOperation(options);
    const { format = plain } = options;
    this.reversion = revertOperation(options, format);
    this.viewChange = viewChangeOperation(format);
    this.viewInsert = viewInsertOperation(options);
    const own = [
      writeOperation,
      expireOperation,
      patchOperation(format),
      this.reversion,
      this.revival,
      this.viewChange,
      this.viewInsert,
    ];
    this.#operations = new Map([...own, ...operations].map((each) => [each.name, each]));
    const recreates = () => this.#mayOwn;
    const onLook = (): void => {
      this.#noteOwnerless();
      if (this.#mayOwn) this.agreement.adoptOld();
    };
    this.#side = new SideTopic({ log: log.beside(membersSuffix), recreates, onLook, timeoutMs, clock, logger });
    this.agreement = new Agreement(options, this.#side);
    this.#ownerParts = { ...options, agreement: this.agreement, keyIndex };
    this.#router = new Router(this.#ownerParts, this.#direct);
    const { isInCharge } = this.#router;
    this.#expiry = new Expiry({ ...options, expire, isInCharge });
    this.#restorer = new Restorer({ ...options, keyIndex, isInCharge, runHere: this.#runHere.bind(this) });
    this.isReadOnly = readOnly;
  }

  /**
   * Starts to follow the side topic, if this process needs the agreement. A process that may own partitions always
   * needs it. Any other needs it only if the user has named a partitioner. Its look-ups then assume that each key is in
   * its home, and only the agreement shows whether a rehome has made that false.
   */
  run(): void {
    this.#isRunning = true;
    if (this.#mayOwn || this.#options.homes.isChosen) this.#side.run();
  }

  get isReadOnly(): boolean {
    return this.admission.isReadOnly;
  }

  set isReadOnly(isReadOnly: boolean) {
    const { replica } = this.#options;
    this.admission.isReadOnly = isReadOnly || replica.kind.whyReadOnly !== undefined;
    if (this.#isRunning) this.run();
  }

  get deleter(): Expiry | undefined {
    return this.#mayOwn ? this.#expiry : undefined;
  }

  get restorer(): Restorer | undefined {
    return this.#mayOwn ? this.#restorer : undefined;
  }

  get #mayOwn(): boolean {
    return this.#options.isOwner !== false && !this.admission.isReadOnly;
  }

  /** Whether this process's writes go through owners, which check conditions. */
  get hasConditions(): boolean {
    return this.#options.isOwner !== false && this.#options.homes.haveOwners;
  }

  /**
   * Returns the last record that `bitacora load --topic` wrote to the side topic, which says whether that load has only
   * started or has finished. Rejects with `log_unavailable`.
   */
  async lastLoad(): Promise<LoadMark | undefined> {
    await this.#side.refresh();
    return this.#side.records.load;
  }

  /**
   * Writes tombstones now for the expired values among `keys`, or in the whole table. Returns whether it found any.
   * Returns false if this process may not own partitions.
   */
  async removeExpired(keys?: readonly Buffer[]): Promise<boolean> {
    return this.#mayOwn && this.#expiry.remove(keys);
  }

  /**
   * Gives the table owners if it has none, and waits until the other nodes have had time to notice. Until then, their
   * plain writes go straight to Kafka, where no condition sees them in time. `key` is any key of the table.
   */
  beginOwners(key: Buffer, signal?: AbortSignal): Promise<void> | undefined {
    const { homes, clock } = this.#options;
    const settled = (): Promise<void> | undefined => {
      const leftMs = this.#ownerlessMs + 2 * lookEveryMs - clock.monotonicMs();
      return leftMs > 0 ? pause(clock, leftMs, signal) : undefined;
    };
    if (homes.haveOwners) return settled();
    this.#noteOwnerless();
    const begun = (error?: unknown): Promise<void> | undefined => {
      if (error instanceof Error && !hasCode(error, 'condition_failed')) throw error;
      this.#ownerlessMs = clock.monotonicMs();
      return settled();
    };
    return this.write({ key, value: null, onlyIf: impossible }, 'logged').then(begun, begun);
  }

  #noteOwnerless(): void {
    if (!this.#options.homes.haveOwners) this.#ownerlessMs = this.#options.clock.monotonicMs();
  }

  /** Makes this node leave its partitions to other nodes from now on. */
  retire(): void {
    this.#router.isRetiring = true;
  }

  stop(): Promise<void> {
    return this.#side.stop();
  }

  get ownership(): Ownership {
    const { homes } = this.#options;
    return { partitions: homes.agreed?.partitions, oldRecords: homes.records.all.length };
  }

  /** Writes one record. Rejects as `Log.append` does, or with `topic_unusable`. */
  write(write: OwnedWrite, wait: Wait): Promise<Written> {
    return new Promise((resolve, reject) => {
      this.submit([write], wait, (outcome) => (outcome instanceof Error ? reject(outcome) : resolve(outcome)));
    });
  }

  /**
   * Starts writes with one shared deadline. If an item of the list is an error, that write fails with it. With
   * `isAtomic`, all writes then fail. The partitions' queues batch the writes with those of other calls.
   */
  submit(
    writes: readonly (OwnedWrite | BitacoraError)[] | RecordRun,
    wait: Wait,
    onEnded: OnEnded,
    isAtomic = false,
  ): void {
    if (isAtomic) {
      reportTo(onEnded, writes.length, this.#together(writes instanceof RecordRun ? writes.toList() : writes, wait));
      return;
    }
    const caller = { wait, onEnded };
    const claim = this.hasConditions || this.isReadOnly ? undefined : this.#options.sizeLimit?.claim();
    if (writes instanceof RecordRun && claim === undefined && this.#sendRun(writes, caller)) return;
    const list = writes instanceof RecordRun ? writes.toList() : writes;
    if (claim === undefined) this.#begin(list, caller);
    else this.#beginWithin(claim, list, caller);
  }

  /**
   * Sends the records of `run` straight to Kafka as bytes. Returns false, and does nothing, if any of the writes has to
   * wait or to be checked by itself.
   */
  #sendRun(run: RecordRun, caller: Caller): boolean {
    const { admission } = this;
    if (this.#needsOwner({}) || this.#firstCalls.size > 0 || !this.#side.isKnown) return false;
    const deadlineMs = orError(() => admission.begin());
    const runs = deadlineMs instanceof Error || admission.isHeld ? undefined : homeRunsOf(run, this.#options);
    for (const { records, places } of runs ?? []) {
      const start = startAt(this.#options, records.partition, deadlineMs as number);
      this.#direct.begin(records.partition, records.length);
      this.#options.log.beginAppend(records, start.deadlineMs, (outcome, from, count) => {
        this.#direct.end(records.partition, count);
        const onEnded: OnEnded = (ended) => {
          if (places === undefined) caller.onEnded(ended, from, count);
          else for (let i = from; i < from + count; i += 1) caller.onEnded(ended, places[i]!, 1);
        };
        if (outcome instanceof Error) return onEnded(outcome, from, count);
        const { partition, offset, timestampMs } = outcome;
        const last = { partition, offset, timestampMs, key: records.keyAt(from + count - 1), isDeletion: false };
        // Only the last record is checked against the start position, so add the `count - 1` records before it.
        this.#complete(last, { ...start, position: start.position + count - 1 }, { wait: caller.wait, onEnded }, from);
      });
    }
    return runs !== undefined;
  }

  /** Applies `sizeMax` to the writes that go straight to Kafka. `OperationBatch` applies it to all others. */
  #beginWithin(claim: Claim, writes: readonly (OwnedWrite | BitacoraError)[], caller: Caller): void {
    const judged = writes.map((write) => {
      if (write instanceof BitacoraError || write.onlyIf !== undefined || write.keepsHeaders) return write;
      return claim.add([write]) ?? write;
    });
    const written: Written[] = [];
    let left = writes.length;
    const onEnded: OnEnded = (outcome, place) => {
      if (!(outcome instanceof Error)) written.push(outcome);
      left -= 1;
      if (left === 0) claim.release(written);
      caller.onEnded(outcome, place, 1);
    };
    this.#begin(judged, { wait: caller.wait, onEnded });
  }

  /**
   * Checks the writes, sends them in their order, and reports each outcome to `caller`. Sending is put off while the
   * node is checking for a swap, or has not yet read the side topic.
   */
  #begin(given: readonly (OwnedWrite | BitacoraError)[], caller: Caller, notAfterMs?: number): void {
    let writes = given;
    const refuse = (error: unknown): void => {
      for (const [place, write] of writes.entries()) {
        caller.onEnded(write instanceof BitacoraError ? write : asError(error), place, 1);
      }
    };
    let deadlineMs: number;
    try {
      deadlineMs = this.admission.begin(notAfterMs);
      writes = given.map(this.#checked);
      const held = writes.every((write) => write instanceof BitacoraError) ? undefined : this.#hold(deadlineMs);
      if (held !== undefined) {
        held.then(() => this.#begin(writes, caller, deadlineMs), refuse);
        return;
      }
    } catch (error) {
      refuse(error);
      return;
    }
    const moment = { deadlineMs, nowMs: this.#options.clock.nowMs(), roomBytes: this.#options.memory?.roomBytes };
    for (let place = 0; place < writes.length; place += 1) {
      try {
        this.#send(orThrow(writes[place]!), moment, caller, place);
      } catch (error) {
        caller.onEnded(asError(error), place, 1);
      }
    }
  }

  readonly #checked = (write: OwnedWrite | BitacoraError): OwnedWrite | BitacoraError => {
    try {
      if (!(write instanceof BitacoraError)) checkWrite(write, this.#options);
      return write;
    } catch (error) {
      return knownError(error);
    }
  };

  #hold(deadlineMs: number): Promise<void> | undefined {
    const { admission } = this;
    return (
      admission.hold(deadlineMs) ??
      (this.#side.isKnown ? undefined : admission.released(this.#side.refresh(), deadlineMs))
    );
  }

  /**
   * Sends a write through its partition's owner, or straight to Kafka if it needs no owner. The outcome goes to the
   * callback of `caller`. No promise is returned, which saves allocating one for each write.
   */
  #send(write: OwnedWrite, moment: WriteLimits, caller: Caller, place: number, mayFollow = true): void {
    const { log, store, replica, homes } = this.#options;
    const { deadlineMs, nowMs, roomBytes } = moment;
    const home = this.admission.homeFor(write, roomBytes);
    const start = startAt(this.#options, home, deadlineMs, write.author);
    const needsOwner = this.#needsOwner(write);
    if (
      !needsOwner &&
      !(mayFollow && this.#firstCalls.size > 0 && this.#firstCalls.has(write.key.toString('latin1')))
    ) {
      const record = homeRecord(
        write,
        home,
        replica.partitions === 1 ? noCopies : store.copies(write.key, nowMs),
        nowMs,
      );
      this.#direct.begin(home, 1);
      log.beginAppend(record, deadlineMs, (outcome) => {
        this.#direct.end(home, 1);
        if (outcome instanceof Error) caller.onEnded(outcome, place, 1);
        else this.#complete(writtenRecordOf(record, outcome), start, caller, place);
      });
      return;
    }
    const call = new OperationCall(writeOperation, [write], deadlineMs, write);
    call.onlyFollows = !needsOwner;
    // While a table has no owners yet, a plain write goes straight to Kafka, but normally waits for queued calls on the
    // same key. It need not wait for the conditional tombstone of an expired value, because the write makes that
    // condition false. Allow this only if this node will own the partition. Another owner might not have read the write
    // yet, and its tombstone would delete the new value.
    call.mayBeOvertaken = isExpiry(write) && write.onlyIf !== undefined && this.#router.candidates(home)[0] === 'self';
    const resolve = ({ records }: Outcome): void => this.#complete(records[0]!, start, caller, place);
    const reject = (error: unknown): void => {
      try {
        if (needsOwner || !this.#mayGoWithoutOwner(write, deadlineMs, error)) throw error;
        this.admission.begin();
        this.#send(write, { deadlineMs, nowMs: this.#options.clock.nowMs(), roomBytes: 0 }, caller, place, false);
      } catch (failure) {
        caller.onEnded(asError(failure), place, 1);
      }
    };
    if (!homes.haveOwners) this.#route(call).then(resolve, reject);
    else this.#toOwner(call, home, resolve, reject);
  }

  /** Passes a call to the router, within a span if the request is traced. */
  #toOwner(
    call: OperationCall,
    home: number,
    resolve: (outcome: Outcome) => void,
    reject: (error: unknown) => void,
  ): void {
    const span = startCall('CLIENT', ownerSpan, {});
    if (span === undefined) {
      this.#router.begin(call, home, resolve, reject);
      return;
    }
    const resolved = (outcome: Outcome): void => {
      span.end();
      resolve(outcome);
    };
    const rejected = (error: unknown): void => {
      span.end(error);
      reject(error);
    };
    span.run(() => this.#router.begin(call, home, resolved, rejected));
  }

  /**
   * Whether a write that failed while it waited for an owner may now go straight to Kafka. A table has no owners until
   * its first operation, and unconditional writes need none until then. Such a write waits for an owner only to stay
   * behind that first operation on the same key. Returns true if the write still needs no owner, the error shows that
   * nothing was written, and enough time is left.
   */
  #mayGoWithoutOwner(write: OwnedWrite, deadlineMs: number, error: unknown): boolean {
    const { writeTimeoutMs, clock } = this.#options;
    if (!(error instanceof BitacoraError && unwritten.has(error.code)) || this.#needsOwner(write)) return false;
    // Require a tenth of the write timeout to be left. With less, the write would often end with an unknown outcome,
    // which is worse for the client than a certain failure.
    return deadlineMs - clock.monotonicMs() >= writeTimeoutMs / 10 && this.#side.isKnown && !this.admission.isHeld;
  }

  /** Finishes a write that Kafka has acknowledged, and passes the outcome to the caller. */
  #complete(record: WrittenRecord, start: Start, caller: Caller, place: number): void {
    const seen = afterAppend(this.#options, [record], caller.wait, start);
    if (seen instanceof Promise) {
      seen.then(
        (visibility) => caller.onEnded(writtenOf(record, visibility), place, 1),
        (error: unknown) => caller.onEnded(asError(error), place, 1),
      );
    } else caller.onEnded(writtenOf(record, seen), place, 1);
  }

  /** Runs atomic writes as one operation, because only an owner can keep them in one batch. */
  async #together(writes: readonly (OwnedWrite | BitacoraError)[], wait: Wait): Promise<readonly Written[]> {
    const group = writes.map(orThrow<OwnedWrite>);
    this.admission.begin();
    checkGroup(group, this.#options);
    for (const write of group) this.admission.homeFor(write);
    const executed = await this.execute(writeOperation, group, wait, group[0]);
    return executed.records.map((record) => writtenOf(record, executed));
  }

  /**
   * Runs the operation at the owner of its keys' partition. Throws or rejects with the operation's own error, with
   * `partitions_differ`, or with `condition_unconfirmed` if another producer wrote one of the keys at the same moment.
   */
  execute<Args, Result>(
    operation: Operation<Args, Result>,
    args: Args,
    wait: Wait,
    settings?: CallSettings,
    notAfterMs?: number,
  ): Promise<Executed<Result>> {
    const deadlineMs = this.admission.begin(notAfterMs);
    const call = new OperationCall(operation, args, deadlineMs, settings);
    for (const key of call.keys) checkWrittenKey(key, this.#options.format);
    const { homes, replica } = this.#options;
    const held = this.admission.hold(deadlineMs);
    if (held !== undefined) return held.then(() => this.execute(operation, args, wait, settings, deadlineMs));
    const start = startAt(this.#options, homes.of(call.anchor, replica.partitions!), call.deadlineMs, call.author);
    return this.#route(call).then(({ result, records }) => {
      const seen = afterAppend(this.#options, records, wait, start);
      if (seen === visible) return { result: result as Result, records, applied: true };
      return Promise.resolve(seen).then((visibility) => ({ result: result as Result, records, ...visibility }));
    });
  }

  /** Runs the calls that another node has forwarded. `guard` throws if the sender may not use the keys. */
  async runForwarded(
    request: OwnerCall,
    guard?: (keys: OperationKeys) => void,
    notAfterMs?: number,
  ): Promise<readonly CallOutcome[]> {
    const { replica, clock } = this.#options;
    const deadlineMs = Math.min(this.admission.begin(notAfterMs), clock.monotonicMs() + request.timeoutMs);
    const held = this.admission.hold(deadlineMs);
    if (held !== undefined) return held.then(() => this.runForwarded(request, guard, deadlineMs));
    const topic = topicName(replica.topic!);
    if (topic !== request.topic) {
      throw new BitacoraError('topic_unusable', `This node serves ${topic}, not ${request.topic}.`);
    }
    const calls = request.calls.map(({ name, args, author, rows }) => {
      const operation = this.#operations.get(name);
      if (operation?.accepts(args)) return new OperationCall(operation, args, deadlineMs, { author, rows });
      return new BitacoraError('message_unknown', 'This node has no operation with this name and these arguments.');
    });
    for (const call of calls) if (call instanceof OperationCall) guard?.(call.declared);
    const schemas = this.#fetchKeySchemas(calls);
    if (schemas !== undefined) await withDeadline(schemas, readBackMsMax, clock);
    const run = async (call: OperationCall | BitacoraError): Promise<Outcome> => {
      if (call instanceof BitacoraError) throw call;
      // Check a forwarded call like any client's write. The endpoint for forwarding is meant for nodes, but any client
      // with the right to write can call it.
      for (const key of call.keys) checkWrittenKey(key, this.#options.format);
      if (call.operation === writeOperation) checkGroup(call.args, this.#options);
      return this.#router.runForwarded(call, request);
    };
    // Return a `BitacoraError` as the call's outcome. The sender would take a rejection to mean that no call has run.
    const asOutcome = (error: unknown): BitacoraError => {
      if (error instanceof BitacoraError) return error;
      throw error;
    };
    return Promise.all(calls.map((call) => run(call).catch(asOutcome)));
  }

  /**
   * Changes the agreement, so that all nodes choose homes by the topic's current number of partitions and the requested
   * partitioner. Rejects with `rehome_refused` if old records are in the way.
   */
  rehome(request: RehomeRequest): Promise<Rehomed> {
    return this.admission.admit(() => rehome(this.#ownerParts, request));
  }

  /**
   * Fetches the schemas that this node needs to find the rows of forwarded calls. Returns undefined if it has them all.
   * A key whose schema does not come is taken by its bytes.
   */
  #fetchKeySchemas(calls: readonly (OperationCall | BitacoraError)[]): Promise<unknown> | undefined {
    const values = this.#options.format?.keyValues;
    const keys = calls.flatMap((call) => (call instanceof OperationCall && call.rows !== undefined ? call.keys : []));
    const fetches = keys.flatMap((key) => values?.prepare(key) ?? []);
    return fetches.length === 0 ? undefined : Promise.allSettled(fetches);
  }

  #needsOwner({ onlyIf, keepsHeaders = false }: Pick<OwnedWrite, 'onlyIf' | 'keepsHeaders'>): boolean {
    const { homes, holders, isOwner = true } = this.#options;
    return isOwner && (holders !== undefined || homes.haveOwners || onlyIf !== undefined || keepsHeaders);
  }

  /**
   * Runs an operation at this node, which takes the partition over if it has to. It serves operations that cannot be
   * forwarded to another owner, such as the restore of an overrun.
   */
  #runHere(operation: Operation<undefined>, partition: number): Promise<Outcome> {
    return this.admission.admit((deadlineMs) =>
      this.#router.runForwarded(new OperationCall(operation, undefined, deadlineMs), { partition }),
    );
  }

  #route(call: OperationCall): Promise<Outcome> {
    const outcome = traced('CLIENT', ownerSpan, {}, () => this.#router.run(call));
    if (this.#options.homes.haveOwners || call.mayBeOvertaken) return outcome;
    for (const name of call.names) addToCount(this.#firstCalls, name, 1);
    const end = (): void => {
      for (const name of call.names) addToCount(this.#firstCalls, name, -1);
    };
    outcome.then(end, end);
    return outcome;
  }
}

function writtenRecordOf(
  { key, value, asOfMs }: HomeRecord,
  { partition, offset, timestampMs }: Appended,
): WrittenRecord {
  return { partition, offset, timestampMs: asOfMs ?? timestampMs, key, isDeletion: value === null };
}
