import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError, type ErrorCode, errorTable } from '../../runtime/errors.ts';
import type { PlainWrite, TableApi } from '../../table/api/table-api.ts';
import { beginInSlices, errorAsAnswer } from '../../table/slices.ts';
import type { Written } from '../../table/table.ts';
import { togetherMax } from '../../table/write/write-checks.ts';
import { ok } from './command.ts';
import { dataCommands } from './data/data-commands.ts';
import { wrongType } from './data/hash-record.ts';
import { notAnInteger, overflow } from './data/numbers.ts';
import { counters, pairsOf, type Swap, swapReply, swaps } from './data/strings.ts';
import { addOperation } from './operations.ts';
import type { Reply } from './resp.ts';
import { runAlone } from './running.ts';
import type { Call, SessionCommand } from './session.ts';

type Run = NonNullable<SessionCommand['run']>;

const delCommand = dataCommands.get('del')!;
const additionErrors = { not_integer: notAnInteger, overflow, wrong_type: wrongType } as const;
/** Kafka's default size limit for a batch, minus room for the framing of its records. */
const batchBytesMax = 900_000;
/**
 * The errors after which a failed batch is retried key by key. The batch has written nothing in these cases, and single
 * writes may still succeed.
 */
const notTogether: ReadonlySet<ErrorCode> = new Set([
  'partitions_differ',
  'partition_unavailable',
  'value_too_large',
  'access_denied',
  'key_empty',
  'key_too_long',
  'key_reserved',
  'key_ambiguous',
]);

/** The errors for an atomic batch that is scattered or too large, or for which Kafka allows no owner. */
const refusalsOfBatch: ReadonlySet<ErrorCode> = new Set([
  'partitions_differ',
  'parameter_invalid',
  'value_too_large',
  'log_rejected',
]);

/**
 * Faster implementations of some commands, used outside transactions in place of the general one, `runAlone`. For a
 * write, `runAlone` needs an owner, and all keys in one partition. The shortcuts avoid these needs where they can.
 */
export const shortcuts: ReadonlyMap<string, Run> = new Map<string, Run>([
  ['mset', mset],
  ['del', del],
  ['unlink', del],
  ...swaps.map(([name, , parse]): [string, Run] => [
    name,
    (call) => set(call, name, parse(call.args, call.shared.clock.nowMs())),
  ]),
  ...counters.map(([name, , amountOf]): [string, Run] => [name, (call) => add(call, amountOf(call.args))]),
]);

/**
 * Turns a command's arguments into an unconditional write, which can share a batch with the writes pipelined around it.
 * Returns undefined if the command is invalid or depends on the key's current value. Such a command is run separately.
 */
export type PlainWriteOf = (args: readonly Buffer[], clock: Clock) => PlainWrite | undefined;

/**
 * The commands that may be a plain write: an unconditional write of one key, with the reply OK. A connection batches
 * consecutive plain writes.
 */
export const plainWrites: ReadonlyMap<string, PlainWriteOf> = new Map(
  swaps.map(([name, , parse]): [string, PlainWriteOf] => [
    name,
    (args, clock) => {
      if (name === 'set' && args.length === 2) return { key: args[0]!, value: args[1]!, expiresAtMs: undefined };
      try {
        const { key, value, expiresAtMs, onlyIf, returnsOld } = parse(args, clock.nowMs());
        return onlyIf || returnsOld || expiresAtMs === 'kept' || expiresAtMs === 0
          ? undefined
          : { key, value, expiresAtMs };
      } catch {
        return undefined;
      }
    },
  ]),
);

async function set(call: Call, name: string, asked: Swap): Promise<Reply> {
  const { key, value, expiresAtMs, onlyIf, returnsOld } = asked;
  if (expiresAtMs === 'kept' || expiresAtMs === 0 || returnsOld) return runAlone(call, dataCommands.get(name)!);
  const isWritten = await unlessRefused(call.table.writes.one({ key, value, expiresAtMs, onlyIf }, 'applied'));
  return swapReply(name, asked, { isWritten, old: undefined });
}

function add({ table, args }: Call, amount: bigint): Promise<Reply> {
  return table.writes
    .execute(addOperation, { key: args[0]!, amount })
    .then(({ result }) => (typeof result === 'bigint' ? result : additionErrors[result]));
}

async function mset({ table, args, shared }: Call): Promise<Reply> {
  const writes = pairsOf('mset', args);
  if (shared.options.isMsetAtomic && writes.length > 1) {
    const outcome = await errorAsAnswer(() => table.writes.all(writes, 'applied'));
    if (outcome instanceof BitacoraError) throw namingAtomicMset(outcome);
  } else await each(writes, (write) => table.writes.one(write, 'applied'));
  return ok;
}

/** Adds the setting to an error that the keys might not get one by one. */
function namingAtomicMset(error: BitacoraError): BitacoraError {
  if (!refusalsOfBatch.has(error.code)) return error;
  const detail = `${error.detail} MSET is one atomic batch here. To let it set each key by itself, set REDIS_ATOMIC_MSET=false.`;
  return new BitacoraError(error.code, detail, { cause: error });
}

async function del(call: Call): Promise<Reply> {
  const { table, args } = call;
  const reply = fitOneBatch(args, args.length) ? await unlessApart(runAlone(call, delCommand)) : undefined;
  return reply ?? removeEach(table, args);
}

/** Deletes each key by a write of its own, and returns how many of the keys had a value. */
export async function removeEach(table: TableApi, keys: readonly Buffer[]): Promise<number> {
  const remove = (key: Buffer, onlyIf: 'present' | 'absent') =>
    unlessRefused(table.writes.one({ key, value: null, onlyIf }, 'applied'));
  const deleted = await each(keys, async (key) => {
    const wasPresent = await remove(key, 'present');
    // Write a tombstone even for an absent key, because Kafka may still have a value that is past the maximum age.
    if (!wasPresent && table.facts.hasMaxAge) await remove(key, 'absent');
    return wasPresent;
  });
  return deleted.filter(Boolean).length;
}

function fitOneBatch(args: readonly Buffer[], keys: number): boolean {
  return keys > 1 && keys <= togetherMax && args.reduce((sum, { length }) => sum + length, 0) <= batchBytesMax;
}

async function unlessApart<Result>(work: Result | Promise<Result>): Promise<Result | undefined> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof BitacoraError && notTogether.has(error.code)) return undefined;
    throw error;
  }
}

/** Does the work for each item. Throws an error that says how many failed, if any did. */
async function each<In, Out>(items: readonly In[], work: (item: In) => Promise<Out>): Promise<Out[]> {
  const outcomes = await beginInSlices(items, (item) => errorAsAnswer(() => work(item))).results;
  const errors = outcomes.filter((outcome) => outcome instanceof BitacoraError);
  if (errors.length === 0) return outcomes as Out[];
  // Report an unknown outcome first: the error must not say "Nothing was written" if a key may have been written.
  const worst = errors.find(({ code }) => errorTable[code].status === 504) ?? errors[0]!;
  if (items.length === 1) throw worst;
  const others = errors.length === items.length ? '' : ', the others are done';
  const detail = `${errors.length} of ${items.length} keys failed${others}. One of the errors: ${worst.detail}`;
  throw new BitacoraError(worst.code, detail, { cause: worst });
}

/** Returns true if the write was made, and false if its condition did not hold. Throws any other error. */
async function unlessRefused(write: Promise<Written>): Promise<boolean> {
  const outcome = await errorAsAnswer(() => write);
  if (!(outcome instanceof BitacoraError)) return true;
  if (outcome.code === 'condition_failed') return false;
  throw outcome;
}
