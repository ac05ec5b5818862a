import { patchText } from '../../formats/edit.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { type Key, type Row, rowOfBytes } from '../keys/row.ts';
import type { FoundRows, RowChange, RowRequest } from '../keys/row-writes.ts';
import { ambiguous, planWrite, type WritePlan } from '../keys/write-plan.ts';
import { asAnswer, beginInSlices, fitOneSlice, inSlicesOfBytes } from '../slices.ts';
import type { Condition, Operation, OwnedWrite } from '../write/operation.ts';
import { expireOperation } from '../write/operations.ts';
import { patchOperation } from '../write/patch.ts';
import { checkHash } from '../write/write-checks.ts';
import { type Executed, type Wait, type WriteOutcome, type Written, writtenOf } from '../write/writes.ts';
import { type EncodedWrite, expiryOf } from './encoding.ts';
import { bytesOf, isAllowed, lengthOf, type Use } from './rows-for.ts';

// The writes of `TableApi`. Each function throws or rejects.

/** A change to the value that a key has. */
export interface Amendment {
  readonly key: Key;
  /** A JSON merge patch (RFC 7396). */
  readonly patch?: Buffer | undefined;
  /** undefined: a patch keeps the expiry, and otherwise the value no longer expires. */
  readonly ttlMs: number | undefined;
  readonly onlyIf: Condition | undefined;
}

/** A write among many that has failed. */
export interface Failed {
  /** undefined: the client may not know. */
  readonly key: Buffer | undefined;
  readonly error: BitacoraError;
}

type Request<T> = Omit<RowRequest<T>, 'scope' | 'author' | 'check'> & Partial<Pick<RowRequest<T>, 'check'>>;

export function writeOne(use: Use, write: EncodedWrite, wait: Wait, found?: FoundRows): Promise<Written> {
  const { table, rights } = use;
  if (write.isRefused) throw rights!.refusal('write');
  if (table.rowWrites === undefined) return table.write(plainRecord(use, write, bytesOf(table, write.key)), wait);
  const request: Request<Written> = {
    changes: [changeOf(write)],
    wait,
    make: ([plan]) => table.write(plannedRecord(use, write, plan!), waitFor(use, [write], wait)),
    recordsOf: ({ key }) => [{ key, isDeletion: write.value === null }],
  };
  return submit(use, request, found);
}

/** Makes all writes or none. */
export function writeAll(use: Use, writes: readonly EncodedWrite[], wait: Wait): Promise<readonly Written[]> {
  if (writes.some(({ isRefused }) => isRefused)) throw use.rights!.refusal('write');
  const request: Request<readonly Written[]> = {
    changes: writes.map(changeOf),
    wait,
    make: (plans) =>
      use.table.writeTogether(
        writes.map((write, i) => plannedRecord(use, write, plans[i]!)),
        { wait: waitFor(use, writes, wait) },
      ),
    recordsOf: (written) => written.map(({ key }, i) => ({ key, isDeletion: writes[i]!.value === null })),
  };
  if (findsRowsAtOnce(use, writes)) return submit(use, request);
  return Promise.resolve(use.table.rowWrites!.earlierBegun)
    .then(() => rowsToWrite(use, writes))
    .then((rows) => submit(use, request, { rows, mayBeOld: false }));
}

/** false: the keys are so long that the search for their rows takes several turns. */
export function findsRowsAtOnce({ table }: Use, writes: readonly { readonly key: Key }[]): boolean {
  return table.rowWrites === undefined || fitOneSlice(writes, keyLengthOf);
}

/** Each write succeeds or fails by itself, and those of one row keep their order. It rejects before the first if a key does not fit. */
export async function writeEach(use: Use, writes: readonly EncodedWrite[], wait: Wait): Promise<(Written | Failed)[]> {
  const rows = await rowsToWrite(use, writes);
  const outcomes = await (appendEach(use, writes, wait, rows) ?? writeInSlices(use, writes, wait, rows));
  return outcomes.map((outcome, i) => {
    if (!(outcome instanceof BitacoraError)) return outcome;
    return { key: rows[i]!.isRefused ? undefined : rows[i]!.key, error: outcome };
  });
}

/** Like `writeEach`, for writes of different keys by their bytes. All have begun when it returns, so later writes cannot overtake them. */
export function beginEach(use: Use, writes: readonly EncodedWrite[], wait: Wait): Promise<WriteOutcome[]> {
  return appendEach(use, writes, wait) ?? Promise.all(writes.map((write) => outcomeOf(use, write, wait)));
}

/** Hands the writes to Kafka in one call. undefined: each needs a plan for its row, or an owner, or has to wait. */
function appendEach(
  use: Use,
  writes: readonly EncodedWrite[],
  wait: Wait,
  rows?: readonly Row[],
): Promise<WriteOutcome[]> | undefined {
  const { table, rights } = use;
  if (table.rowWrites !== undefined || !table.writes.canAppend(writes)) return undefined;
  const records = writes.map((write, i) => {
    try {
      if (write.isRefused) return rights!.refusal('write');
      return plainRecord(use, write, rows?.[i]?.key ?? bytesOf(table, write.key));
    } catch (error) {
      return asAnswer(error);
    }
  });
  return table.writes.appendEach(records, wait);
}

function writeInSlices(
  use: Use,
  writes: readonly EncodedWrite[],
  wait: Wait,
  rows: readonly Row[],
): Promise<WriteOutcome[]> {
  const begun = new Set<string>();
  return beginInSlices([...writes.keys()], (i) => {
    const row = rows[i]!;
    // An earlier write may have changed the row since it was found.
    const mayBeOld = row.value !== undefined && begun.size === begun.add(row.value).size;
    return outcomeOf(use, writes[i]!, wait, { rows: [row], mayBeOld });
  }).results;
}

function outcomeOf(use: Use, write: EncodedWrite, wait: Wait, found?: FoundRows): Promise<WriteOutcome> {
  try {
    return writeOne(use, write, wait, found).catch(asAnswer);
  } catch (error) {
    return Promise.reject(error).catch(asAnswer);
  }
}

/** The rows that the writes would go to. */
export async function rowsToWrite({ table, rights }: Use, writes: readonly EncodedWrite[]): Promise<readonly Row[]> {
  const { rowWrites } = table;
  if (rowWrites === undefined) return writes.map(({ key }) => rowOfBytes(bytesOf(table, key)));
  return inSlicesOfBytes(writes, keyLengthOf, (slice) => rowWrites.find(slice.map(changeOf), rights?.scope('write')));
}

function keyLengthOf({ key }: { readonly key: Key }): number {
  return lengthOf(key);
}

export function amend(use: Use, { key, patch, ttlMs, onlyIf }: Amendment, wait: Wait): Promise<Written> {
  const { table, rights, author } = use;
  const options = { wait, author };
  const expiresAtMs = expiryOf(use, ttlMs);
  // A bad patch need not travel to the owner.
  if (patch !== undefined) patchText(patch);
  const make = async ([plan]: readonly WritePlan[]): Promise<Written> => {
    const args = { key: plan!.key, expiresAtMs, onlyIf: plan!.onlyIf, beatsMs: plan!.beatsMs };
    const executed = await (patch === undefined
      ? table.execute(expireOperation, args, options)
      : table.execute(patchOperation(table.format), { ...args, patch, format: table.format.names.value }, options));
    return writtenOf(executed.records[0]!, executed);
  };
  // The error for a value that does not fit its schema may show a part of it. A new expiry shows nothing.
  const check = ([row]: readonly Row[]): void => (patch === undefined ? undefined : rights?.check('read', row!.key));
  return submit(use, { changes: [{ key, effect: 'change', onlyIf }], wait, check, make, recordsOf: () => [] });
}

/** `replaced`: the keys to which the operation gives a value whatever they have. */
export function execute<Args, Result>(
  use: Use,
  operation: Operation<Args, Result>,
  args: Args,
  replaced: readonly Buffer[],
): Promise<Executed<Result>> {
  const { table, rights, author } = use;
  const wait = 'applied';
  const options = { wait, author } as const;
  rights?.checkKeys(operation.keys(args));
  if (table.rowWrites === undefined) return table.execute(operation, args, options);
  const names = new Set(replaced.map((key) => key.toString('latin1')));
  const changes = operation
    .keys(args)
    .writes.map((key): RowChange => ({ key, effect: names.has(key.toString('latin1')) ? 'put' : 'unknown' }));
  // An operation takes two spellings for two keys, so what it does to one would miss the other.
  const check = (rows: readonly Row[]): void => {
    const keys = new Map<string | undefined, number>();
    for (const { value } of rows) keys.set(value, (keys.get(value) ?? 0) + 1);
    if (rows.some(({ value }, i) => value !== undefined && keys.get(value)! > 1 && changes[i]!.effect === 'unknown'))
      throw ambiguous();
  };
  return submit(use, {
    changes,
    wait,
    check,
    make: (plans) => {
      const times = plans.flatMap(({ beatsMs }) => beatsMs ?? []);
      return table.execute(operation, times.length === 0 ? args : { ...args, beatsMs: Math.max(...times) }, options);
    },
    recordsOf: ({ records }) => records,
  });
}

function submit<T>({ table, rights, author }: Use, request: Request<T>, found?: FoundRows): Promise<T> {
  const { changes, wait, make, recordsOf } = request;
  const check = (rows: readonly Row[]): void => {
    if (!rows.every((row) => isAllowed(rights, 'write', row))) throw rights!.refusal('write');
    request.check?.(rows);
  };
  const scope = rights?.scope('write');
  if (table.rowWrites !== undefined)
    return table.rowWrites.write({ changes, scope, author, wait, check, make, recordsOf }, found);
  const rows = changes.map(({ key }) => rowOfBytes(bytesOf(table, key)));
  check(rows);
  return make(rows.map((row, i) => planWrite(row, changes[i]!)));
}

/** Only memory that has the tombstone of a row shows all spellings that it hides. */
function waitFor({ table }: Use, writes: readonly EncodedWrite[], wait: Wait): Wait {
  return table.keys?.haveSpellings && writes.some(({ value }) => value === null) ? 'applied' : wait;
}

function changeOf({ key, value, onlyIf }: EncodedWrite): RowChange {
  return { key, effect: value === null ? 'delete' : 'put', onlyIf };
}

/** For a table whose keys are their bytes. */
function plainRecord(use: Use, write: EncodedWrite, key: Buffer): OwnedWrite {
  use.rights?.check('write', key);
  return recordOf(use, write, key, write.onlyIf, undefined);
}

function plannedRecord(use: Use, write: EncodedWrite, { key, onlyIf, beatsMs }: WritePlan): OwnedWrite {
  return recordOf(use, write, key, onlyIf, beatsMs);
}

/** Names each field, because a spread is slow. */
function recordOf(
  { author }: Use,
  write: EncodedWrite,
  key: Buffer,
  onlyIf: Condition | undefined,
  beatsMs: number | undefined,
): OwnedWrite {
  const { value, expiresAtMs, contentType, headers, keepsHeaders } = write;
  const record = { key, value, expiresAtMs, contentType, onlyIf, headers, keepsHeaders, beatsMs, author };
  checkHash(record);
  return record;
}
