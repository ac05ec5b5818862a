import { plain, type TableFormat } from '../../formats/format.ts';
import type { Appended } from '../../kafka/log.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { BitacoraError, type ErrorCode } from '../../runtime/errors.ts';
import { addToCount } from '../../runtime/maps.ts';
import { isTracing, traced } from '../../runtime/tracing.ts';
import { type CallOutcome, type OwnerCall, topicName } from '../peers.ts';
import type { KeyWrite, Operation, OperationKeys, Outcome, OwnedWrite, WriteGroup } from '../protocol/operation.ts';
import { type HomeRecord, homeRecord, noCopies } from '../protocol/records.ts';
import type { LoadMark } from '../protocol/side-records.ts';
import { asAnswer, errorAsAnswer } from '../slices.ts';
import { Admission } from './admission.ts';
import {
  afterAppend,
  afterOne,
  type Executed,
  type Start,
  startAt,
  visible,
  type Wait,
  type WriteOutcome,
  type Written,
  writtenOf,
} from './after-append.ts';
import { Agreement } from './agreement.ts';
import { Call } from './call.ts';
import { Expiry } from './expiry.ts';
import type { OldOwner } from './old-owners.ts';
import { expireOperation, isExpiry, writeOperation } from './operations.ts';
import type { WriteParts } from './parts.ts';
import { patchOperation } from './patch.ts';
import { type Rehomed, type RehomeRequest, rehome } from './rehome.ts';
import { Restorer, type RestorerOptions } from './restorer.ts';
import { Router } from './router.ts';
import { SideTopic } from './side-topic.ts';
import { checkGroup, checkWrite, checkWrittenKey } from './write-checks.ts';

export interface WritesOptions extends WriteParts {
  readonly format?: TableFormat;
  /** Refuse all writes. */
  readonly readOnly?: boolean;
  /** false: this process never owns a partition, because no node can reach it. It writes like any other producer. */
  readonly isOwner?: boolean;
  /** Other nodes may forward these, besides writes, patches and changes of the expiry. */
  readonly operations?: readonly Operation[] | undefined;
}

/** How the owners of a table keep their agreement. */
export interface Ownership {
  /** How many partitions keys are written to. undefined: the table has no owners, and nodes use all. */
  readonly partitions: number | undefined;
  /** How many records that nodes wrote for each other this node has found in the table's topic. */
  readonly oldRecords: number;
  /** Why an owner would write such records, with the cure; undefined: it would not. */
  readonly whyOldRecords: string | undefined;
}

/** What writes need of their table. */
interface TableCalls {
  readonly read: OldOwner['read'];
  readonly keyIndex: RestorerOptions['keyIndex'];
  expire(tombstone: OwnedWrite): Promise<unknown>;
}

type Conditional = Pick<OwnedWrite, 'onlyIf' | 'keepsHeaders'>;

const unwritten: ReadonlySet<ErrorCode> = new Set([
  'log_rejected',
  'log_unavailable',
  'not_caught_up',
  'quota_exceeded',
]);

/** All writes of a table. Until its first operation they go straight to Kafka, and from then on through the owner of their partition. */
export class Writes {
  readonly #options: WritesOptions;
  readonly #operations: ReadonlyMap<string, Operation>;
  readonly admission: Admission;
  readonly #side: SideTopic;
  readonly agreement: Agreement;
  readonly #router: Router;
  readonly #expiry: Expiry;
  readonly #restorer: Restorer;
  /** Counts by key the calls that began before the table had owners, and are still under way. A write straight to Kafka would overtake them. */
  readonly #firstCalls = new Map<string, number>();
  #isRunning = false;

  constructor(options: WritesOptions, { read, keyIndex, expire }: TableCalls) {
    const { log, writeTimeoutMs: timeoutMs, readOnly = false, operations = [], clock, logger } = options;
    this.#options = options;
    this.admission = new Admission(options);
    const own = [writeOperation, expireOperation, patchOperation(options.format ?? plain)];
    this.#operations = new Map([...own, ...operations].map((each) => [each.name, each]));
    const recreates = () => this.#mayOwn;
    this.#side = new SideTopic({ log: log.beside(membersSuffix), recreates, timeoutMs, clock, logger });
    this.agreement = new Agreement(options, this.#side);
    this.#router = new Router({ ...options, agreement: this.agreement }, read);
    const { isInCharge } = this.#router;
    this.#expiry = new Expiry({ ...options, expire, isInCharge });
    this.#restorer = new Restorer({ ...options, keyIndex, isInCharge, runHere: this.#runHere.bind(this) });
    this.isReadOnly = readOnly;
  }

  /** A process that may never write looks at the side topic only if its reads rely on the homes of keys. */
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
    replica.expired = this.#mayOwn ? this.#expiry : undefined;
    replica.overruns.restorer = this.#mayOwn ? this.#restorer : undefined;
    if (this.#isRunning) this.run();
  }

  get #mayOwn(): boolean {
    return this.#options.isOwner !== false && !this.admission.isReadOnly;
  }

  /** Whether this process's writes go through owners, which check conditions. */
  get hasConditions(): boolean {
    return this.#options.isOwner !== false && this.#options.homes.agreed !== undefined;
  }

  /** What `bitacora load --topic` has last said of the topic. Rejects with `log_unavailable`. */
  async lastLoad(): Promise<LoadMark | undefined> {
    await this.#side.refresh();
    return this.#side.records.load;
  }

  /** See `Expiry.remove`. */
  async removeExpired(keys?: readonly Buffer[]): Promise<boolean> {
    return this.#mayOwn && this.#expiry.remove(keys);
  }

  /** Leaves its partitions to other nodes from now on. */
  retire(): void {
    this.#router.isRetiring = true;
  }

  stop(): Promise<void> {
    return this.#side.stop();
  }

  get ownership(): Ownership {
    const { homes } = this.#options;
    const { whyOldRecords } = this.agreement;
    return { partitions: homes.agreed?.partitions, oldRecords: homes.records.all.length, whyOldRecords };
  }

  /** Writes one record. Throws or rejects as `Log.append` does, or with `topic_unusable`. */
  write(write: OwnedWrite, wait: Wait, notAfterMs?: number): Promise<Written> {
    const deadlineMs = this.admission.begin(notAfterMs);
    checkWrite(write, this.#options);
    const held =
      this.admission.hold(deadlineMs) ??
      (this.#side.isKnown ? undefined : this.admission.released(this.#side.refresh(), deadlineMs));
    if (held !== undefined) return held.then(() => this.write(write, wait, deadlineMs));
    const home = this.admission.homeFor(write);
    const start = startAt(this.#options, home, deadlineMs, write.author);
    const needsOwner = this.#needsOwner(write);
    if (needsOwner || (this.#firstCalls.size > 0 && this.#firstCalls.has(write.key.toString('latin1')))) {
      const call = new Call(writeOperation, [write], deadlineMs, write.author);
      call.onlyFollows = !needsOwner;
      // Another node may judge the condition before it has read a write that this one has sent straight to Kafka.
      call.mayBeOvertaken =
        isExpiry(write) && write.onlyIf !== undefined && this.#router.candidates(home)[0] === 'self';
      return this.#route(call).then(
        ({ records }) => afterOne(this.#options, records[0]!, wait, start),
        needsOwner ? undefined : (error: unknown) => this.#withoutOwner(write, wait, start, error),
      );
    }
    return this.#append(write, wait, start, notAfterMs);
  }

  /** A plain write has waited behind a first condition in vain. It goes straight to Kafka if that is safe, or fails with `error`. */
  async #withoutOwner(write: OwnedWrite, wait: Wait, { deadlineMs }: Start, error: unknown): Promise<Written> {
    const { writeTimeoutMs, clock } = this.#options;
    if (!(error instanceof BitacoraError && unwritten.has(error.code)) || this.#needsOwner(write)) throw error;
    const leftMs = deadlineMs - clock.monotonicMs();
    // With less time, a sure failure would often become an unknown outcome.
    if (leftMs < writeTimeoutMs / 10 || !this.#side.isKnown || this.admission.isHeld) throw error;
    this.admission.begin();
    const home = this.admission.homeFor(write);
    return this.#append(write, wait, startAt(this.#options, home, deadlineMs, write.author), deadlineMs);
  }

  #append(write: KeyWrite, wait: Wait, start: Start, notAfterMs: number | undefined): Promise<Written> {
    const { log, clock } = this.#options;
    const record = this.#recordOf(write, start.partition, clock.nowMs());
    return log.append(record, notAfterMs).then((appended) => this.#appended(record, appended, wait, start));
  }

  /** Whether `appendEach` can make these writes now. In a trace, each write needs a span of its own. */
  canAppend(writes: readonly Conditional[]): boolean {
    if (this.#firstCalls.size > 0 || isTracing()) return false;
    return !writes.some((write) => this.#needsOwner(write)) && this.#side.isKnown && !this.admission.isHeld;
  }

  /** Like `write` for each, with one promise. A write that is an error already keeps its place among the outcomes. */
  async appendEach(writes: readonly (OwnedWrite | BitacoraError)[], wait: Wait): Promise<WriteOutcome[]> {
    const { log, memory, clock } = this.#options;
    const nowMs = clock.nowMs();
    const records: HomeRecord[] = [];
    const roomBytes = memory?.roomBytes;
    let deadlineMs: number | undefined;
    const starts = writes.map((write): Start | BitacoraError => {
      if (write instanceof BitacoraError) return write;
      try {
        deadlineMs ??= this.admission.begin();
        checkWrite(write, this.#options);
        const home = this.admission.homeFor(write, roomBytes);
        records.push(this.#recordOf(write, home, nowMs));
        return startAt(this.#options, home, deadlineMs, write.author);
      } catch (error) {
        return asAnswer(error);
      }
    });
    const appended = await log.appendEach(records);
    let at = -1;
    let isLate = false;
    const outcomes = starts.map((start) => {
      if (start instanceof BitacoraError) return start;
      at += 1;
      const outcome = appended[at]!;
      const written = outcome instanceof BitacoraError ? outcome : this.#appended(records[at]!, outcome, wait, start);
      if (!(written instanceof Promise)) return written;
      isLate = true;
      return written.catch(asAnswer);
    });
    return isLate ? Promise.all(outcomes) : (outcomes as WriteOutcome[]);
  }

  /** Makes all writes or none; no reader sees only some of them. Rejects with `partitions_differ` unless the keys belong to one partition. */
  async writeTogether(group: WriteGroup, wait: Wait): Promise<readonly Written[]> {
    this.admission.begin();
    checkGroup(group, this.#options);
    for (const write of group) this.admission.homeFor(write);
    const executed = await this.execute(writeOperation, group, wait, group[0]?.author);
    return executed.records.map((record) => writtenOf(record, executed));
  }

  /**
   * Runs the operation at the owner of its keys' partition. Throws or rejects with what it throws, with `partitions_differ`, or with
   * `condition_unconfirmed` if another producer wrote one of its keys at the same moment.
   */
  execute<Args, Result>(
    operation: Operation<Args, Result>,
    args: Args,
    wait: Wait,
    author?: string,
    notAfterMs?: number,
  ): Promise<Executed<Result>> {
    const deadlineMs = this.admission.begin(notAfterMs);
    const call = new Call(operation, args, deadlineMs, author);
    for (const key of call.keys) checkWrittenKey(key);
    const { homes, replica } = this.#options;
    const held = this.admission.hold(deadlineMs);
    if (held !== undefined) return held.then(() => this.execute(operation, args, wait, author, deadlineMs));
    const start = startAt(this.#options, homes.of(call.keys[0]!, replica.partitions!), call.deadlineMs, author);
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
    if (topic !== request.topic)
      throw new BitacoraError('topic_unusable', `This node serves ${topic}, not ${request.topic}.`);
    const calls = request.calls.map(({ name, args, author }) => {
      const operation = this.#operations.get(name);
      if (operation?.accepts(args)) return new Call(operation, args, deadlineMs, author);
      return new BitacoraError('message_unknown', 'This node has no operation with this name and these arguments.');
    });
    for (const call of calls) if (call instanceof Call) guard?.(call.declared);
    const run = (call: Call | BitacoraError): Promise<Outcome> => {
      if (call instanceof BitacoraError) throw call;
      // Clients with the right to write can send this request too, so it is checked like any write.
      for (const key of call.keys) checkWrittenKey(key);
      if (call.operation === writeOperation) checkGroup(call.args, this.#options);
      return this.#router.runForwarded(call, request);
    };
    return Promise.all(calls.map((call) => errorAsAnswer(() => run(call))));
  }

  /** Rejects with `rehome_refused` if the nodes cannot move to other homes. */
  rehome(request: RehomeRequest): Promise<Rehomed> {
    return this.admission.admit(() => rehome({ ...this.#options, agreement: this.agreement }, request));
  }

  #needsOwner({ onlyIf, keepsHeaders = false }: Conditional): boolean {
    const { homes, holders, isOwner = true } = this.#options;
    return isOwner && (holders !== undefined || homes.agreed !== undefined || onlyIf !== undefined || keepsHeaders);
  }

  #recordOf(write: KeyWrite, home: number, nowMs: number): HomeRecord {
    const { store, replica } = this.#options;
    return homeRecord(write, home, replica.partitions === 1 ? noCopies : store.copies(write.key, nowMs), nowMs);
  }

  #appended(record: HomeRecord, appended: Appended, wait: Wait, start: Start): Written | Promise<Written> {
    const { key, value, asOfMs: timestampMs = appended.timestampMs } = record;
    const { partition, offset } = appended;
    return afterOne(this.#options, { partition, offset, timestampMs, key, isDeletion: value === null }, wait, start);
  }

  /** Runs an operation that no other node knows. This node takes the partition over if it has to. */
  #runHere(operation: Operation<undefined>, partition: number): Promise<Outcome> {
    return this.admission.admit((deadlineMs) =>
      this.#router.runForwarded(new Call(operation, undefined, deadlineMs), { partition }),
    );
  }

  #route(call: Call): Promise<Outcome> {
    const outcome = isTracing()
      ? traced('CLIENT', 'write through owner', {}, async () => this.#router.run(call))
      : this.#router.run(call);
    if (this.#options.homes.agreed !== undefined || call.mayBeOvertaken) return outcome;
    for (const name of call.names) addToCount(this.#firstCalls, name, 1);
    const end = (): void => {
      for (const name of call.names) addToCount(this.#firstCalls, name, -1);
    };
    outcome.then(end, end);
    return outcome;
  }
}
