import { plain, type TableFormat } from '../../formats/format.ts';
import type { Appended, Log } from '../../kafka/log.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { type Clock, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, type ErrorCode } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { expectWrite } from '../../runtime/long-work.ts';
import { isTracing, traced } from '../../runtime/tracing.ts';
import { rankMs } from '../../store/copies.ts';
import type { KeyCopy, Store } from '../../store/store.ts';
import type { Homes } from '../homes.ts';
import { checkTakesWrites } from '../kind.ts';
import { type CallOutcome, type OwnerCall, type Peers, topicName } from '../peers.ts';
import { checkTopic } from '../read/consistent-reads.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { MemoryBudget } from '../replica/memory-budget.ts';
import type { Replica } from '../replica/replica.ts';
import type { Holders } from '../shard/holders.ts';
import type { Shard } from '../shard/shard.ts';
import { asAnswer, errorAsAnswer } from '../slices.ts';
import { Agreement } from './agreement.ts';
import { Call } from './call.ts';
import { Expiry } from './expiry.ts';
import { FirstCalls } from './first-calls.ts';
import type { OldOwner } from './old-owners.ts';
import type {
  KeyWrite,
  Operation,
  OperationKeys,
  Outcome,
  OwnedWrite,
  WriteGroup,
  WrittenRecord,
} from './operation.ts';
import { expireOperation, isExpiry, writeOperation } from './operations.ts';
import { patchOperation } from './patch.ts';
import { type Authorship, type HomeRecord, headersOf, homeRecord } from './records.ts';
import { type Rehomed, type RehomeRequest, rehome } from './rehome.ts';
import { Restorer, type RestorerOptions } from './restorer.ts';
import { Router } from './router.ts';
import type { LoadMark } from './side-records.ts';
import { SideTopic } from './side-topic.ts';
import { checkGroup, checkValueSize, checkWrite, checkWrittenKey } from './write-checks.ts';

export interface WritesOptions extends Authorship {
  readonly topic: string;
  readonly format?: TableFormat;
  /** Refuse all writes. */
  readonly readOnly?: boolean;
  /** Why writes are refused for now; undefined: they are not. */
  readonly refuseWrites?: (() => BitacoraError | undefined) | undefined;
  /** What writes have to wait for until `refuseWrites` can tell; undefined: nothing. They fail if it rejects. */
  readonly holdWrites?: (() => Promise<void> | undefined) | undefined;
  /** false: this process never owns a partition, because no node can reach it. It writes like any other producer. */
  readonly isOwner?: boolean;
  /** What other nodes may forward, besides writes, patches and changes of the expiry. */
  readonly operations?: readonly Operation[] | undefined;
  readonly log: Log;
  readonly store: Store;
  readonly replica: Replica;
  readonly homes: Homes;
  /** Other nodes that hold the same topic. */
  readonly peers?: Peers | undefined;
  /** undefined: this node keeps the whole table. */
  readonly holders?: Holders | undefined;
  readonly shard?: Shard | undefined;
  /** Shared with other tables. Absent: memory is not limited. */
  readonly memory?: MemoryBudget | undefined;
  readonly valueBytesMax: number;
  /** Includes the wait until this node has applied the write. */
  readonly writeTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** `applied`: resolve when this node's own reads see the write. `logged`: when Kafka has it. */
export type Wait = 'applied' | 'logged';

interface Visibility {
  /** Whether this node's own reads see the write already. */
  readonly applied: boolean;
  /** If `applied` is false for longer: why, as text for users. */
  readonly reason?: string;
}

export interface Written extends Visibility {
  readonly key: Buffer;
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
}

/** What has become of one write among several. */
export type WriteOutcome = Written | BitacoraError;

export type Executed<Result> = Outcome<Result> & Visibility;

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

/** How things stood when a write began. */
interface Start {
  readonly deadlineMs: number;
  readonly topic: Replica['topic'];
  readonly partition: number;
  readonly position: number;
  readonly author: string | undefined;
}

const visible: Visibility = { applied: true };
const inOtherTopic: Visibility = {
  applied: false,
  reason: 'the topic has fewer records than the node has read, so the node is checking it',
};
const unwritten: ReadonlySet<ErrorCode> = new Set([
  'log_rejected',
  'log_unavailable',
  'not_caught_up',
  'quota_exceeded',
]);
const noCopies: readonly KeyCopy[] = [];

/** All writes of a table. Until its first operation they go straight to Kafka, and from then on through the owner of their partition. */
export class Writes {
  readonly #options: WritesOptions;
  readonly #operations: ReadonlyMap<string, Operation>;
  readonly #side: SideTopic;
  readonly #agreement: Agreement;
  readonly #router: Router;
  readonly #expiry: Expiry;
  readonly #restorer: Restorer;
  readonly #firstCalls = new FirstCalls();
  #isReadOnly = false;
  #isRunning = false;

  constructor(options: WritesOptions, { read, keyIndex, expire }: TableCalls) {
    const { log, store, replica, homes, peers, holders, readOnly = false, operations = [], clock, logger } = options;
    this.#options = options;
    const own = [writeOperation, expireOperation, patchOperation(options.format ?? plain)];
    this.#operations = new Map([...own, ...operations].map((each) => [each.name, each]));
    const recreates = () => this.#mayOwn;
    const timeoutMs = options.writeTimeoutMs;
    this.#side = new SideTopic({ log: log.beside(membersSuffix), recreates, timeoutMs, clock, logger });
    this.#agreement = new Agreement({ ...options, side: this.#side });
    const isInCharge = (key: Buffer, partition: number): boolean => {
      // A node that keeps the key's home may not keep the partition that has the value.
      const seenIn = holders === undefined ? homes.of(key, replica.partitions ?? 1) : partition;
      return replica.staleMs === undefined && !this.#router.isRetiring && this.#router.candidates(seenIn)[0] === 'self';
    };
    this.#expiry = new Expiry({ store, peers, expire, isInCharge, clock });
    this.#restorer = new Restorer({ ...options, keyIndex, isInCharge, runHere: this.#runHere.bind(this) });
    this.#router = new Router({
      ...{ ...options, peers, holders, read, agreement: this.#agreement },
      checkValue: (write) => this.#checkValue(write),
    });
    this.isReadOnly = readOnly;
  }

  /** A process that may never write looks at the side topic only if its reads rely on the homes of keys. */
  run(): void {
    this.#isRunning = true;
    if (this.#mayOwn || this.#options.homes.isChosen) this.#side.run();
  }

  get isReadOnly(): boolean {
    return this.#isReadOnly;
  }

  set isReadOnly(isReadOnly: boolean) {
    const { replica } = this.#options;
    this.#isReadOnly = isReadOnly || replica.kind.whyReadOnly !== undefined;
    replica.expired = this.#mayOwn ? this.#expiry : undefined;
    replica.overruns.restorer = this.#mayOwn ? this.#restorer : undefined;
    if (this.#isRunning) this.run();
  }

  get #mayOwn(): boolean {
    return this.#options.isOwner !== false && !this.#isReadOnly;
  }

  /** Whether this process's writes go through owners, which check conditions. */
  get hasConditions(): boolean {
    return this.#options.isOwner !== false && this.#options.homes.agreed !== undefined;
  }

  /** Throws unless the table takes writes. */
  checkWritable(): void {
    this.#begin();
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
    const { whyOldRecords } = this.#agreement;
    return { partitions: homes.agreed?.partitions, oldRecords: homes.records.all.length, whyOldRecords };
  }

  get spelling(): Buffer | undefined {
    return this.#agreement.spelling;
  }

  agreeOnSpelling(example: Buffer): Promise<void> {
    this.#begin();
    return this.#agreement.agreeOnSpelling(example);
  }

  ownerOf(partition: number): string | undefined {
    return this.#agreement.ownerOf(partition)?.node;
  }

  /** Writes one record. Throws or rejects as `Log.append` does, or with `topic_unusable`. */
  write(write: OwnedWrite, wait: Wait, notAfterMs?: number): Promise<Written> {
    const { log, replica, homes, clock } = this.#options;
    const deadlineMs = this.#begin(notAfterMs);
    checkWrite(write, this.#options);
    const held = this.#options.holdWrites?.() ?? (this.#side.isKnown ? undefined : this.#side.refresh());
    if (held !== undefined) return this.#released(held, deadlineMs).then(() => this.write(write, wait, deadlineMs));
    const home = homes.of(write.key, replica.partitions!);
    this.#checkHere(write, home);
    const start = this.#startAt(home, deadlineMs, write.author);
    const needsOwner = this.#needsOwner(write);
    if (needsOwner || this.#firstCalls.has(write.key)) {
      const call = new Call(writeOperation, [write], deadlineMs, write.author);
      call.onlyFollows = !needsOwner;
      // Another node may judge the condition before it has read a write that this one has sent straight to Kafka.
      call.mayBeOvertaken =
        isExpiry(write) && write.onlyIf !== undefined && this.#router.candidates(home)[0] === 'self';
      return this.#route(call).then(
        ({ records }) => this.#written(records[0]!, wait, start),
        needsOwner ? undefined : (error: unknown) => this.#withoutOwner(write, wait, start, error),
      );
    }
    const record = this.#recordOf(write, home, clock.nowMs());
    return log.append(record, notAfterMs).then((appended) => this.#appended(record, appended, wait, start));
  }

  /** A plain write has waited behind a first condition in vain. It goes straight to Kafka if that is safe, or fails with `error`. */
  async #withoutOwner(write: OwnedWrite, wait: Wait, { deadlineMs }: Start, error: unknown): Promise<Written> {
    const { log, replica, homes, writeTimeoutMs, clock } = this.#options;
    if (!(error instanceof BitacoraError && unwritten.has(error.code)) || this.#needsOwner(write)) throw error;
    const leftMs = deadlineMs - clock.monotonicMs();
    // With less time, a sure failure would often become an unknown outcome.
    if (leftMs < writeTimeoutMs / 10 || this.#isHeld()) throw error;
    this.#begin();
    const home = homes.of(write.key, replica.partitions!);
    this.#checkHere(write, home);
    const start = this.#startAt(home, deadlineMs, write.author);
    const record = this.#recordOf(write, home, clock.nowMs());
    return this.#appended(record, await log.append(record, deadlineMs), wait, start);
  }

  /** Whether `appendEach` can make these writes now. In a trace, each write needs a span of its own. */
  canAppend(writes: readonly Conditional[]): boolean {
    if (!this.#firstCalls.isEmpty || isTracing()) return false;
    return !writes.some((write) => this.#needsOwner(write)) && !this.#isHeld();
  }

  /** Whether a write would have to wait before it may go to Kafka. */
  #isHeld(): boolean {
    if (!this.#side.isKnown) return true;
    const held = this.#options.holdWrites?.();
    // Each write reports that failure itself.
    held?.catch(() => {});
    return held !== undefined;
  }

  /** Like `write` for each, with one promise. A write that is an error already keeps its place among the outcomes. */
  async appendEach(writes: readonly (OwnedWrite | BitacoraError)[], wait: Wait): Promise<WriteOutcome[]> {
    const { log, replica, homes, memory, clock } = this.#options;
    const nowMs = clock.nowMs();
    const records: HomeRecord[] = [];
    const roomBytes = memory?.roomBytes;
    let deadlineMs: number | undefined;
    const starts = writes.map((write): Start | BitacoraError => {
      if (write instanceof BitacoraError) return write;
      try {
        deadlineMs ??= this.#begin();
        checkWrite(write, this.#options);
        const home = homes.of(write.key, replica.partitions!);
        this.#checkHere(write, home, roomBytes);
        records.push(this.#recordOf(write, home, nowMs));
        return this.#startAt(home, deadlineMs, write.author);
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
    const { replica, homes } = this.#options;
    this.#begin();
    checkGroup(group, this.#options);
    for (const write of group) this.#checkHere(write, homes.of(write.key, replica.partitions!));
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
    const deadlineMs = this.#begin(notAfterMs);
    const call = new Call(operation, args, deadlineMs, author);
    for (const key of call.keys) checkWrittenKey(key);
    const { homes, replica, holdWrites } = this.#options;
    const held = holdWrites?.();
    if (held !== undefined)
      return this.#released(held, deadlineMs).then(() => this.execute(operation, args, wait, author, deadlineMs));
    const start = this.#startAt(homes.of(call.keys[0]!, replica.partitions!), call.deadlineMs, author);
    return this.#route(call).then(({ result, records }) => {
      const seen = this.#afterAppend(records, wait, start);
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
    const deadlineMs = Math.min(this.#begin(notAfterMs), clock.monotonicMs() + request.timeoutMs);
    const held = this.#options.holdWrites?.();
    if (held !== undefined)
      return this.#released(held, deadlineMs).then(() => this.runForwarded(request, guard, deadlineMs));
    const topic = topicName(replica.topic!);
    if (topic !== request.topic) {
      throw new BitacoraError('topic_unusable', `This node serves ${topic}, not ${request.topic}.`);
    }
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
  async rehome(request: RehomeRequest): Promise<Rehomed> {
    const deadlineMs = this.#begin();
    const held = this.#options.holdWrites?.();
    if (held !== undefined) await this.#released(held, deadlineMs);
    this.#begin();
    return rehome({ ...this.#options, agreement: this.#agreement }, request);
  }

  /** Resolves when the hold on a write ends, or rejects shortly before its deadline. With less time, a sure failure would often become an unknown outcome. */
  async #released(held: Promise<void>, deadlineMs: number): Promise<void> {
    const { clock } = this.#options;
    const waitMs = 0.9 * (deadlineMs - clock.monotonicMs());
    const ended = held.then(() => true);
    // After a pause of the process, the end of the hold may be noticed before the timer.
    if ((await withDeadline(ended, Math.max(0, waitMs), clock)) && clock.monotonicMs() < deadlineMs) return;
    const detail =
      'The node did not learn in time from Kafka what other nodes have done. Nothing was written. Try again later.';
    throw new BitacoraError('log_unavailable', detail);
  }

  /** Throws unless the table takes writes. Returns the deadline of one that begins now. A write that was held keeps its own, `notAfterMs`. */
  #begin(notAfterMs?: number): number {
    const { refuseWrites, replica, clock, writeTimeoutMs } = this.#options;
    checkTakesWrites(replica.kind);
    const refused = refuseWrites?.();
    if (refused !== undefined) throw refused;
    if (this.#isReadOnly) {
      throw new BitacoraError('read_only', 'This node takes no writes (READ_ONLY=true). Write to another one.');
    }
    const { refusal } = replica;
    if (refusal !== undefined) throw new BitacoraError('topic_unusable', `The node refuses writes: ${refusal}.`);
    checkTopic(replica);
    expectWrite(writeTimeoutMs);
    return notAfterMs ?? clock.monotonicMs() + writeTimeoutMs;
  }

  /** Throws if this node cannot make the write now, whoever owns its partition. `roomBytes` are known to be free. */
  #checkHere({ key, value }: KeyWrite, home: number, roomBytes = 0): void {
    const { replica, holders, memory } = this.#options;
    if (value !== null && key.length + value.length > roomBytes && (holders?.holds(home) ?? true))
      memory?.requireRoom(key.length + value.length);
    if (value === null && replica.partitions! > 1 && !replica.hasCaughtUp) {
      throw notCaughtUp('It may not know yet in which partitions the key has to be deleted.');
    }
  }

  #needsOwner({ onlyIf, keepsHeaders = false }: Conditional): boolean {
    const { homes, holders, isOwner = true } = this.#options;
    return isOwner && (holders !== undefined || homes.agreed !== undefined || onlyIf !== undefined || keepsHeaders);
  }

  #recordOf(write: KeyWrite, home: number, nowMs: number): HomeRecord {
    const { store, replica } = this.#options;
    return homeRecord(write, home, replica.partitions === 1 ? noCopies : store.copies(write.key, nowMs), nowMs);
  }

  #appended(
    { key, value, asOfMs }: HomeRecord,
    appended: Appended,
    wait: Wait,
    start: Start,
  ): Written | Promise<Written> {
    const { partition, offset } = appended;
    const timestampMs = asOfMs ?? appended.timestampMs;
    return this.#written({ partition, offset, timestampMs, key, isDeletion: value === null }, wait, start);
  }

  #checkValue(write: KeyWrite): void {
    const { valueBytesMax, memory } = this.#options;
    checkValueSize(write, valueBytesMax);
    if (write.value !== null) memory?.requireRoom(write.key.length + write.value.length);
  }

  /** Runs an operation that no other node knows. This node takes the partition over if it has to. */
  async #runHere(operation: Operation<undefined>, partition: number): Promise<Outcome> {
    const deadlineMs = this.#begin();
    const held = this.#options.holdWrites?.();
    if (held !== undefined) await this.#released(held, deadlineMs);
    return this.#router.runForwarded(new Call(operation, undefined, this.#begin(deadlineMs)), { partition });
  }

  #route(call: Call): Promise<Outcome> {
    const outcome = isTracing()
      ? traced('CLIENT', 'write through owner', {}, async () => this.#router.run(call))
      : this.#router.run(call);
    if (this.#options.homes.agreed === undefined && !call.mayBeOvertaken) this.#firstCalls.add(call.keys, outcome);
    return outcome;
  }

  #startAt(partition: number, deadlineMs: number, author: string | undefined): Start {
    const { replica } = this.#options;
    return { deadlineMs, topic: replica.topic, partition, position: replica.position(partition), author };
  }

  #written(record: WrittenRecord, wait: Wait, start: Start): Written | Promise<Written> {
    const seen = this.#afterAppend([record], wait, start);
    return seen instanceof Promise ? seen.then((visibility) => writtenOf(record, visibility)) : writtenOf(record, seen);
  }

  /** Returns a promise only if something is left to do. Most records are applied when Kafka acknowledges them. */
  #afterAppend(records: readonly WrittenRecord[], wait: Wait, start: Start): Visibility | Promise<Visibility> {
    const { replica, holders } = this.#options;
    const last = records.at(-1);
    if (last === undefined) return visible;
    // The node had read this offset before, so the topic was recreated or truncated.
    if (last.partition === start.partition && last.offset < start.position && replica.topic === start.topic) {
      replica.look();
      return inOtherTopic;
    }
    const isApplied = (holders?.holds(last.partition) ?? true) && replica.position(last.partition) > last.offset;
    const isClean = replica.partitions === 1 || !records.some(({ isDeletion }) => isDeletion);
    return isApplied && isClean ? visible : this.#awaitApplied(records, wait, start);
  }

  /** The write has succeeded, whatever happens here. */
  async #awaitApplied(
    records: readonly WrittenRecord[],
    wait: Wait,
    { deadlineMs, author }: Start,
  ): Promise<Visibility> {
    const { replica, holders, clock } = this.#options;
    const { partition, offset } = records.at(-1)!;
    const leftMs = Math.max(0, deadlineMs - clock.monotonicMs());
    const isHere = holders?.holds(partition) ?? true;
    let applied = isHere && replica.position(partition) > offset;
    const reason = applied ? undefined : replica.blockedBy(partition);
    if (!isHere) applied = wait === 'applied' && (await holders!.reaches(partition, offset + 1, leftMs));
    else if (!applied && reason === undefined && wait === 'applied' && replica.isCaughtUp(partition)) {
      applied = await replica.reaches(partition, offset + 1, leftMs);
    }
    // This comes last: the node may have read newer records of the key by now.
    for (const record of records) if (record.isDeletion) await this.#cleanUp(record, author);
    return reason === undefined ? { applied } : { applied, reason };
  }

  /**
   * Deletes the older records of a key in other partitions than its home, which would come back when Kafka drops the tombstone there. Each of
   * these tombstones is dated like the record that it replaces, so that it hides nothing else.
   */
  async #cleanUp(
    { key, partition: home, timestampMs: deletedAtMs }: WrittenRecord,
    author: string | undefined,
  ): Promise<void> {
    const { log, store, replica, holders, clock } = this.#options;
    if (replica.partitions === 1) return;
    const [elsewhere = []] = (await holders?.elsewhere([key]).catch(notAllDeleted)) ?? [];
    const live = [...store.copies(key, clock.nowMs()), ...elsewhere].filter(
      (copy) => copy.isLive && copy.partition !== home && rankMs(copy.timestampMs) < deletedAtMs,
    );
    const outcomes = await Promise.allSettled(
      live.map(({ partition, timestampMs }) => {
        const headers = headersOf({ author }, Math.max(0, rankMs(timestampMs)));
        return log.append({ partition, key, value: null, timestampMs: clock.nowMs(), headers });
      }),
    );
    for (const outcome of outcomes) if (outcome.status === 'rejected') notAllDeleted(outcome.reason);
  }
}

export function writtenOf(record: WrittenRecord, { applied, reason }: Visibility): Written {
  const { key, partition, offset, timestampMs } = record;
  if (reason === undefined) return { key, partition, offset, timestampMs, applied };
  return { key, partition, offset, timestampMs, applied, reason };
}

function notAllDeleted(cause: unknown): never {
  const detail =
    'The key is deleted, but perhaps not its older records in other partitions, which may come back. Delete it again.';
  throw new BitacoraError('write_outcome_unknown', detail, { cause });
}
