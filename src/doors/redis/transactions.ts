import { BitacoraError } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import { resultBytesMax } from '../../table/protocol/operation.ts';
import { togetherMax } from '../../table/write/write-checks.ts';
import { allKeys, keysOf, keysReadBy, linearizable, ok, type Request } from './command.ts';
import { argumentBytes } from './pending.ts';
import { Encoded, ErrorReply, type Reply } from './resp.ts';
import { route } from './routing.ts';
import { isWrite, runTogether } from './running.ts';
import type { Call, SessionCommand } from './session.ts';

const aborted = { 2: new Encoded('*-1\r\n'), 3: null } as const;

const atOnce = { arity: 1, needs: 'login', isAtOnce: true } as const;

export const transactionCommands: readonly SessionCommand[] = [
  { name: 'multi', ...atOnce, run: multi },
  { name: 'exec', ...atOnce, run: exec },
  { name: 'discard', ...atOnce, run: discard },
  { name: 'watch', ...atOnce, arity: -2, needs: 'read', keys: allKeys, run: watch },
  { name: 'unwatch', arity: 1, needs: 'login', run: ({ session }) => session.pending.clear() },
];

function multi({ session: { pending } }: Call): Reply {
  if (pending.queue !== undefined) return new ErrorReply('ERR MULTI calls can not be nested');
  pending.queue = [];
  return ok;
}

function discard({ session: { pending } }: Call): Reply {
  return pending.queue === undefined ? new ErrorReply('ERR DISCARD without MULTI') : pending.clear();
}

/** Returns a text that identifies the table's topic, even among topics of the same name. */
function topicOf({ topic, topicId }: Call['table']): string {
  return `${topic} ${topicId}`;
}

async function watch({ args, table, session }: Call): Promise<Reply> {
  const { pending } = session;
  if (pending.queue !== undefined) return new ErrorReply('ERR WATCH inside MULTI is not allowed');
  // If this WATCH fails, the following EXEC must abort, because many clients send WATCH, MULTI and EXEC without
  // awaiting the replies. EXEC aborts if `pending.topic` is undefined, so that field is cleared below and restored only
  // on success. `wasSound` remembers whether all earlier WATCH commands are still valid. If not, the field stays
  // cleared.
  const topic = topicOf(table);
  const wasSound = !pending.isWatching || pending.topic === topic;
  pending.failWatch();
  session.countRequest();
  const keys = args.filter((key) => !pending.watched.has(key.toString('latin1')));
  const bytes = keys.reduce((sum, { length }) => sum + 2 * length + argumentBytes, 0);
  if (pending.watched.size + keys.length > togetherMax || pending.bytes + bytes > resultBytesMax) {
    return new ErrorReply(`ERR A client may watch up to ${togetherMax} keys, of ${resultBytesMax / 2} bytes together`);
  }
  let readings = await table.reads.readMany(keys, linearizable, 0);
  // Throw access errors before calling `removeExpired`. That call checks no rights, and waits for a write only if a key
  // has expired. Its duration would therefore tell the client about keys that it may not read.
  for (const reading of readings) if (reading instanceof BitacoraError) throw reading;
  // Remove expired values now. Otherwise the node would soon write their tombstones, and EXEC would take those for
  // changes.
  if (await table.writes.removeExpired(keys)) readings = await table.reads.readMany(keys, linearizable, 0);
  for (const [i, reading] of readings.entries()) {
    if (reading instanceof BitacoraError) throw reading;
    const { partition, position, found } = reading;
    const key = Buffer.from(keys[i]!);
    pending.watched.set(key.toString('latin1'), { key, partition, position, offset: found?.offset });
  }
  pending.bytes += bytes;
  if (wasSound) pending.topic = topic;
  return ok;
}

async function exec(given: Call): Promise<Reply> {
  const { session, shared } = given;
  const { queue, isSpoiled, isWatching, topic, table: name } = session.pending;
  if (queue === undefined) return new ErrorReply('ERR EXEC without MULTI');
  const watched = [...session.pending.watched.values()];
  session.pending.clear();
  if (isSpoiled) return new ErrorReply('EXECABORT Transaction discarded because of previous errors.');
  const call = name === undefined ? given : { ...given, table: session.tableFor('login', name) };
  const { table } = call;
  if (isWatching && topic !== topicOf(table)) return aborted[session.version];
  session.countRequest();
  const { prefixes } = shared;
  const routed = prefixes === undefined ? queue : queue.map((each) => route(prefixes, each, session, name).request);
  const read = routed.flatMap(keysReadBy);
  // A key that the client may not read must never be tracked.
  if (session.tracking !== undefined) for (const key of read) table.reads.check(key);
  session.tracking?.begins(read);
  const resolved = routed.map((request) => shared.scripts.resolve(request));
  const requests = resolved.filter((each): each is Request => !(each instanceof ErrorReply) && !!each.command.apply);
  const mayBeSplit = shared.options.splitsTransactions && watched.length === 0 && requests.some(isWrite);
  const replies = mayBeSplit ? await runByPartition(call, requests) : await runTogether(call, requests, watched);
  if (replies === undefined) return aborted[session.version];
  const next = replies.values();
  const all: Reply[] = [];
  const pace = paced();
  for (const each of resolved) {
    await pace();
    if (each instanceof ErrorReply) all.push(each);
    else all.push(each.command.apply === undefined ? await session.runNow(each) : next.next().value!);
  }
  return all;
}

/**
 * Runs the commands of each partition as one transaction. A command with keys in several partitions runs by itself, at
 * its place in the order.
 */
async function runByPartition(call: Call, requests: readonly Request[]): Promise<readonly Reply[] | undefined> {
  const { table, session } = call;
  const homes = requests.map((request) => new Set(keysOf(request).map((key) => table.writes.homeOf(key))));
  if (new Set(homes.flatMap((each) => [...each])).size < 2) return runTogether(call, requests, []);
  const replies: Reply[] = [];
  const groups = new Map<number | undefined, number[]>();
  const runGroup = async (indexes: readonly number[]): Promise<void> => {
    const group = indexes.map((i) => requests[i]!);
    const some = await runTogether(call, group, []).catch((error) => group.map(() => session.replyTo(error)));
    for (const [at, i] of indexes.entries()) replies[i] = some![at]!;
  };
  const runGroups = async (): Promise<void> => {
    await Promise.all([...groups.values()].map(runGroup));
    groups.clear();
  };
  const pace = paced();
  for (const [i, [home, other]] of homes.entries()) {
    if (other !== undefined) {
      await pace();
      await runGroups();
      replies[i] = await session.runNow(requests[i]!.sent ?? requests[i]!);
    } else if (groups.has(home)) groups.get(home)!.push(i);
    else groups.set(home, [i]);
  }
  await runGroups();
  return replies;
}
