import { BitacoraError, hasCode, orThrow } from '../../runtime/errors.ts';
import { whenRested } from '../../runtime/long-work.ts';
import { paced } from '../../runtime/turns.ts';
import type { Found } from '../../table/api/table-api.ts';
import { resultBytesMax } from '../../table/protocol/operation.ts';
import type { Consistency, Reading, StoredValue } from '../../table/table.ts';
import { togetherMax } from '../../table/write/write-checks.ts';
import { type Command, keysOf, linearizable, local, nameOf, type Request } from './command.ts';
import { isHash } from './data/hash-record.ts';
import type { Item } from './data/item.ts';
import { distinct, Keyspace, Refusal, valuesBytesMax } from './data/keyspace.ts';
import { applier, type Watched } from './operations.ts';
import { Encoded, ErrorReply, encodeReply, type Reply } from './resp.ts';
import type { Call } from './session.ts';

const nothingWatched: readonly Watched[] = [];
export const replyTooLarge = new ErrorReply(
  `ERR the reply would have more than ${resultBytesMax} bytes: ask for fewer keys`,
);

/** Runs one command outside a transaction. A read runs at this node, and a write runs at the owner of its keys. */
export function runAlone(call: Call, command: Command): Reply | Promise<Reply> {
  const request = call.shared.scripts.resolve({ command, args: call.args, sent: call.sent });
  if (request instanceof ErrorReply) return request;
  const keys = keysOf(request);
  if (keys.length > 1 || (keys.length > 0 && command.needs === 'write')) {
    return runTogether(call, [request], nothingWatched).then((replies) => replies![0]!);
  }
  // A read of one key avoids promises where it can, because a promise takes longer than the read itself.
  const reply = (item: Item | undefined): Reply | Promise<Reply> => {
    const apply = (): Reply =>
      applier(
        keyspaceOf(call, keys, () => item),
        1,
      )(request);
    return isScript(request) ? whenRested(apply) : apply();
  };
  if (keys.length === 0) return reply(undefined);
  const reading = call.table.reads.read(keys[0]!, levelOf(call));
  const itemOf = ({ found }: Reading) => (readsRows(call, command) ? asRow(call, keys[0]!, found) : found);
  const item = reading instanceof Promise ? reading.then(itemOf) : itemOf(reading);
  return item instanceof Promise ? item.then(reply) : reply(item);
}

/** Runs the commands atomically. Returns undefined, and runs none, if a watched key has changed. */
export async function runTogether(
  call: Call,
  requests: readonly Request[],
  watched: readonly Watched[],
): Promise<readonly Reply[] | undefined> {
  const { table, session } = call;
  const { runOperation } = call.shared;
  if (watched.length === 0 && !requests.some(isWrite)) return readTogether(call, requests);
  const commands = requests.map(({ command, args }) => [command.name, args] as const);
  const run = { commands, watched, version: session.version };
  const { reads, writes } = runOperation.keys(run);
  if (Math.max(reads.length, writes.length) > togetherMax) {
    throw new Refusal(`A transaction or script may use up to ${togetherMax} keys.`);
  }
  // Limit the total size of the scripts. An EVALSHA request is short, but its whole source is sent to the owner for
  // each call.
  if (requests.reduce((sum, each) => sum + (isScript(each) ? each.args[0]!.length : 0), 0) > valuesBytesMax) {
    throw new Refusal(`The scripts of a transaction may have up to ${valuesBytesMax} bytes, counted for each call.`);
  }
  const { result } = await table.writes.execute(
    runOperation,
    run,
    table.facts.hasKeysByValue ? replacedBy(requests) : undefined,
  );
  return result?.map((bytes) => new Encoded(bytes.toString('latin1')));
}

/**
 * Returns the keys whose current values the commands do not need, because every command that names them just overwrites
 * them, as a plain SET does.
 */
function replacedBy(requests: readonly Request[]): Buffer[] {
  const replaces = ({ command: { name }, args }: Request): boolean =>
    /^(mset|p?setex)$/.test(name) ||
    (name === 'set' && !args.slice(2).some((each) => /^(nx|xx|get|keepttl)$/.test(nameOf(each))));
  const used = new Set(requests.flatMap((request) => (replaces(request) ? [] : keysOf(request).map(String))));
  return requests.flatMap(keysOf).filter((key) => !used.has(String(key)));
}

function isScript({ command }: Request): boolean {
  return command.keys === 'counted';
}

export function isWrite(request: Request): boolean {
  return request.command.needs === 'write' && keysOf(request).length > 0;
}

/**
 * Returns the consistency of a read. After WATCH it is linearizable, so that no node returns a value older than the one
 * that WATCH found.
 */
export function levelOf({ session }: Call): Consistency {
  return session.pending.isWatching ? linearizable : local;
}

async function readTogether(call: Call, requests: readonly Request[]): Promise<readonly Reply[]> {
  const keys = distinct(requests.flatMap(keysOf));
  const rows = new Set(
    requests.flatMap((each) =>
      readsRows(call, each.command) ? keysOf(each).map((key) => key.toString('latin1')) : [],
    ),
  );
  // EXISTS and TOUCH need no values. If there is no other command, pass a size limit of 0 to `readValues` below, which
  // then returns empty values.
  const needsValues = requests.some(({ command }) => command.name !== 'exists' && command.name !== 'touch');
  const isRow = (key: Buffer): boolean => rows.size > 0 && rows.has(key.toString('latin1'));
  const values = await readValues(call, keys, isRow, needsValues ? resultBytesMax : 0);
  const items = new Map<Buffer, Item | undefined>();
  for (const [i, found] of values.entries()) {
    items.set(keys[i]!, found !== undefined && isRow(keys[i]!) ? await decoded(call, found) : found);
  }
  return applyInSteps(
    keyspaceOf(call, keys, (key) => items.get(key)),
    requests,
    call,
  );
}

/**
 * Reads the keys at one moment. If `isRow` holds for a key without a value, and the table finds rows by their decoded
 * keys, the key is also tried as the text of such a key.
 */
async function readValues(
  call: Call,
  keys: readonly Buffer[],
  isRow: (key: Buffer) => boolean,
  valueBytesMax: number,
): Promise<(StoredValue | undefined)[]> {
  const read = async (all: readonly Buffer[], bytesMax: number): Promise<(StoredValue | undefined)[]> =>
    (await call.table.reads.readMany(all, levelOf(call), bytesMax)).map((reading) => {
      if (hasCode(reading, 'answer_too_large')) throw replyTooLarge;
      return orThrow(reading).found;
    });
  const values = await read(keys, valueBytesMax);
  const rowKeys = new Map<number, Buffer>();
  for (const [i, key] of keys.entries()) {
    if (values[i] !== undefined || !isRow(key) || !call.table.facts.hasKeysByValue) continue;
    const row = await rowByText(call, key);
    values[i] = valueByText(call, row?.reading.found);
    if (row !== undefined) rowKeys.set(i, row.key);
  }
  if (keys.length < 2 || rowKeys.size === 0) return values;
  // Each row was found at a moment of its own, so read all again together. Such rows may exceed the size of a reply,
  // because a command may return only a small part of each.
  const foundBytes = values.splice(0).reduce((sum, found) => sum + (found?.latin1.length ?? 0), 0);
  const together = await read([...keys, ...rowKeys.values()], valueBytesMax && valueBytesMax + foundBytes);
  for (const [at, i] of [...rowKeys.keys()].entries()) together[i] ??= valueByText(call, together[keys.length + at]);
  return together.slice(0, keys.length);
}

function keyspaceOf({ shared }: Call, keys: readonly Buffer[], read: (key: Buffer) => Item | undefined): Keyspace {
  return new Keyspace(keys, read, shared.clock.nowMs(), { msMax: shared.transactionMsMax });
}

/**
 * Applies read commands, and lets other requests run between them. That is safe because the values were copied at one
 * moment.
 */
async function applyInSteps(keys: Keyspace, requests: readonly Request[], { session }: Call): Promise<Reply[]> {
  const apply = applier(keys, requests.length);
  let scriptsLeftMs = keys.msMax;
  const applyScript = (request: Request): Reply => {
    keys.endMs = performance.now() + scriptsLeftMs;
    const reply = apply(request);
    scriptsLeftMs = keys.endMs - performance.now();
    return reply;
  };
  const pace = paced();
  const replies: Reply[] = [];
  for (const request of requests) {
    if (replies.length > 0) await pace();
    const reply = isScript(request) ? await whenRested(() => applyScript(request)) : apply(request);
    replies.push(new Encoded(encodeReply(reply, session.version)));
  }
  return replies;
}

/**
 * Returns whether the command reads decoded rows instead of stored bytes. Hash commands always do.
 * In a table that keeps only decoded rows, every command does, so that `GET 42` finds the row with the key 42.
 */
function readsRows({ table }: Call, { readsFields }: Request['command']): boolean {
  return readsFields === true || table.format.keep !== undefined;
}

/** Returns the value as the table's formats decode it, so that `HGETALL 42` returns row 42 of a Debezium topic. */
function asRow(call: Call, key: Buffer, found: StoredValue | undefined): Item | undefined | Promise<Item | undefined> {
  if (found !== undefined) return decoded(call, found);
  return !call.table.facts.hasKeysByValue ? undefined : byValue(call, key);
}

function decoded({ table }: Call, found: StoredValue): Item | Promise<Item> {
  const format = table.format.value;
  const { latin1, contentType, expiresAtMs } = found;
  if (isHash(found) || (format.documents?.isAsStored(latin1.charCodeAt(0), contentType) ?? true)) return found;
  const item = (): Item => {
    if (format.lacksSchema?.(latin1, contentType)) {
      throw new BitacoraError('schema_unavailable', 'The registry has not returned the schema of the value.');
    }
    return { latin1, contentType, expiresAtMs, json: format.documents!.shown(latin1, contentType) };
  };
  return format.prepare?.(latin1, contentType)?.then(item) ?? item();
}

async function rowByText(call: Call, text: Buffer): Promise<Found | undefined> {
  try {
    return await call.table.reads.get(text, levelOf(call));
  } catch (error) {
    // The table has converted the client's text to the key's stored bytes, and checked the client's rights to those
    // bytes. Treat the key as missing if the text is not valid in the table's key format, or if the client may not read
    // the converted key. A client that may not read the key as it was sent has already got an error earlier.
    const isNoRow =
      error instanceof BitacoraError && (error.code === 'parameter_invalid' || error.code === 'access_denied');
    if (!isNoRow) throw error;
    return undefined;
  }
}

async function byValue(call: Call, text: Buffer): Promise<Item | undefined> {
  const found = valueByText(call, (await rowByText(call, text))?.reading.found);
  return found && decoded(call, found);
}

/** Returns a value that was found by the text of its key. Throws if the client relies on hearing of its changes. */
function valueByText({ session }: Call, found: StoredValue | undefined): StoredValue | undefined {
  if (found === undefined || (session.tracking === undefined && !session.pending.isWatching)) return found;
  throw new ErrorReply(
    'ERR The key is stored in other bytes, so WATCH and CLIENT TRACKING miss its changes. Use those',
  );
}
