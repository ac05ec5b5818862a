import { BitacoraError } from '../../runtime/errors.ts';
import { resultBytesMax } from '../../table/protocol/operation.ts';
import type { Operation, OperationKeys, Transaction } from '../../table/table.ts';
import { checkGroup } from '../../table/write/write-checks.ts';
import { fits, keysOf, type Request } from './command.ts';
import { applyRequest, dataCommands } from './data/data-commands.ts';
import { wrongType } from './data/hash-record.ts';
import type { Item } from './data/item.ts';
import { distinct, Keyspace, type Limits, Refusal, tooSlow, valuesBytesMax } from './data/keyspace.ts';
import { overflow } from './data/numbers.ts';
import { add } from './data/strings.ts';
import { evalCommands, prefixedEvalCommands } from './lua/eval.ts';
import { bytesIn, ErrorReply, encodeReply, type Reply, type Version } from './resp.ts';

// This file defines the operations for Redis commands that depend on a key's current value. Nodes forward such commands
// to the owner of the key's partition. Any node may be that owner, so even a node without a Redis port must have these
// operations.

interface Keyed {
  readonly key: Buffer;
}

/** The state of a key at the time of WATCH. */
export interface Watched extends Keyed {
  readonly partition: number;
  /** The offset of the key's value, or undefined if it had no value. */
  readonly offset: number | undefined;
  /**
   * The next offset that the node had to read in the key's partition at the time of WATCH. Records from this offset on
   * are newer than the WATCH.
   */
  readonly position: number;
}

export interface Run {
  readonly commands: readonly (readonly [name: string, args: readonly Buffer[]])[];
  readonly watched: readonly Watched[];
  readonly version: Version;
}

const runnable = new Map([
  ...dataCommands,
  ...[...evalCommands, ...prefixedEvalCommands].map((command) => [command.name, command] as const),
]);

/**
 * Returns the operation that runs a list of commands as one transaction. Its result is the list of replies, encoded for
 * the client. If a watched key has changed, the operation runs no command and its result is null.
 */
export function runOperationOf(limits?: Limits): Operation<Run, readonly Buffer[] | null> {
  return {
    name: 'redis.run',
    keys: declaredBy,
    keepsHeaders: () => true,
    accepts: isRun,
    run(transaction, run) {
      if (run.watched.some((watched) => hasChanged(transaction, watched))) return null;
      return within(transaction, allOf(declaredBy(run)), (keys) => applyAll(keys, run), limits);
    },
  };
}

function isRun(args: unknown): boolean {
  const { commands, watched, version } = (args ?? {}) as Run;
  const isCommand = (each: Run['commands'][number]): boolean => {
    const [name, list] = Array.isArray(each) ? each : [];
    const command = runnable.get(name!);
    return command !== undefined && Array.isArray(list) && list.every(Buffer.isBuffer) && fits(command, list);
  };
  if (!Array.isArray(commands) || !commands.every(isCommand) || (version !== 2 && version !== 3)) return false;
  return Array.isArray(watched) && watched.every(isKeyed) && allOf(declaredBy(args as Run)).length > 0;
}

function applyAll(keys: Keyspace, run: Run): Buffer[] {
  const apply = applier(keys, run.commands.length);
  const isLate = run.commands.length > 1 ? timeLimit(keys) : undefined;
  return requestsOf(run).map((request, i) => {
    if (i > 0 && isLate!()) throw tooSlow('transaction', keys.msMax);
    // Copy each reply at once. A reply may be a short slice of a large string, and would keep that whole string in
    // memory.
    return Buffer.from(encodeReply(apply(request), run.version), 'latin1');
  });
}

interface Addition extends Keyed {
  readonly amount: bigint;
}

/** Runs INCR and its variants. A pipelined INCR takes two thirds more processor time through `redis.run`. */
export const addOperation: Operation<Addition, bigint | 'not_integer' | 'overflow' | 'wrong_type'> = {
  name: 'redis.add',
  keys: readAndWritten,
  keepsHeaders: () => true,
  accepts: (args) => isKeyed(args) && typeof args.amount === 'bigint',
  run(transaction, { key, amount }) {
    try {
      return within(transaction, [key], (keys) => add(keys, key, amount));
    } catch (error) {
      if (!(error instanceof ErrorReply)) throw error;
      if (error === wrongType) return 'wrong_type';
      return error === overflow ? 'overflow' : 'not_integer';
    }
  },
};

export function redisOperations(limits?: Limits): readonly Operation[] {
  return [runOperationOf(limits), addOperation];
}

/**
 * Returns a function that applies one command and returns its reply. `count` is the number of commands that will be
 * applied. The function throws a `Refusal` once the total size of the replies exceeds the limit.
 */
export function applier(keys: Keyspace, count: number): (request: Request) => Reply {
  let bytes = 0;
  return (request) => {
    const reply = applyRequest(keys, request);
    bytes += bytesIn(reply);
    // The replies together may have up to `resultBytesMax` bytes. A lone reply with a single value is exempt, because
    // VALUE_BYTES_MAX may allow one value to be larger than that.
    const isOneValue = count === 1 && !(reply instanceof Map) && !(Array.isArray(reply) && reply.length > 1);
    if (bytes <= resultBytesMax || isOneValue) return reply;
    throw new Refusal(`The reply has more than ${resultBytesMax} bytes: ask for less.`);
  };
}

export function refused({ message }: Refusal): BitacoraError {
  return new BitacoraError('parameter_invalid', `${message} Nothing was written.`);
}

/**
 * Returns a function that tells whether the transaction has exceeded its time limit. Both the elapsed time and the CPU
 * time must exceed it. On a busy machine, the elapsed time alone would abort ordinary transactions.
 */
function timeLimit(keys: Keyspace): () => boolean {
  const endMs = performance.now() + keys.msMax;
  const before = process.cpuUsage();
  return () => {
    // If the transaction contains a script, its first script has set a later deadline in `keys.endMs`. That deadline
    // then applies to the whole transaction.
    if (performance.now() <= (keys.endMs ?? endMs)) return false;
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1_000 > keys.msMax;
  };
}

/** Runs `work` on a `Keyspace` of the declared keys, and then writes its changes to the transaction. */
function within<Result>(
  transaction: Transaction,
  declared: readonly Buffer[],
  work: (keys: Keyspace) => Result,
  limits?: Limits,
): Result {
  try {
    const keys = new Keyspace(declared, readerOf(transaction, declared), transaction.nowMs, limits);
    keys.deletesAbsent = transaction.hasMaxAge === true;
    const result = work(keys);
    const { writes } = keys;
    if (writes.length > 1) checkGroup(writes, { valueBytesMax: Number.POSITIVE_INFINITY });
    for (const write of writes) transaction.write(write);
    return result;
  } catch (error) {
    throw error instanceof Refusal ? refused(error) : error;
  }
}

/**
 * Returns a function that reads a key of the transaction. With more than two keys, the bytes of a value are copied only
 * when they are used, because all values together may not fit into memory, and DEL needs none. The copies are cached,
 * and dropped when they take too much memory. Copying a value again is safe, because the table does not change while a
 * transaction runs.
 */
function readerOf(transaction: Transaction, declared: readonly Buffer[]): (key: Buffer) => Item | undefined {
  if (declared.length <= 2) return (key) => transaction.get(key);
  const copies = new Map<Buffer, string>();
  let bytes = 0;
  const copy = (key: Buffer): string => {
    if (bytes > valuesBytesMax) {
      copies.clear();
      bytes = 0;
    }
    const { latin1 } = transaction.get(key)!;
    copies.set(key, latin1);
    bytes += latin1.length;
    return latin1;
  };
  return (key) => {
    const found = transaction.get(key, false);
    if (found === undefined) return undefined;
    return {
      expiresAtMs: found.expiresAtMs,
      contentType: found.contentType,
      get latin1(): string {
        return copies.get(key) ?? copy(key);
      },
    };
  };
}

function requestsOf({ commands }: Run): Request[] {
  return commands.map(([name, args]) => ({ command: runnable.get(name)!, args }));
}

function declaredBy(run: Run): OperationKeys {
  const reads = run.watched.map(({ key }) => key);
  const writes: Buffer[] = [];
  for (const request of requestsOf(run)) {
    const { needs, isWriteOnly } = request.command;
    const isShown = !isWriteOnly?.(request.args);
    for (const key of keysOf(request)) {
      if (needs === 'write') writes.push(key);
      if (isShown) reads.push(key);
    }
  }
  return { reads: distinct(reads), writes: distinct(writes) };
}

function allOf({ reads, writes }: OperationKeys): readonly Buffer[] {
  return [...writes, ...reads];
}

function hasChanged(transaction: Transaction, { key, partition, offset, position }: Watched): boolean {
  const last = transaction.last(key);
  if (offset !== undefined) return !(last?.isLive && last.partition === partition && last.offset === offset);
  // The key had no value at WATCH. It has changed if it has a value now, or if its tombstone is newer than the WATCH:
  // it was then set and deleted again. Without a record, that tombstone may have been dropped to save memory.
  if (last === undefined) return (transaction.droppedTo[partition] ?? 0) > position;
  return last.isLive || (last.partition === partition && last.offset >= position);
}

function readAndWritten({ key }: Keyed): OperationKeys {
  const keys = [key];
  return { reads: keys, writes: keys };
}

function isKeyed(args: unknown): args is Keyed & Readonly<Record<string, unknown>> {
  return Buffer.isBuffer((args as Partial<Keyed> | null | undefined)?.key);
}
