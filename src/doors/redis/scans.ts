import { defaultTopic } from '../../node/table-settings.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import { resultBytesMax } from '../../table/protocol/operation.ts';
import { type Consistency, scanLimitMax } from '../../table/table.ts';
import { linearizable, local, nameOf, ok, syntaxError } from './command.ts';
import { typeOf } from './data/keys.ts';
import { globOf, scanOptionsOf } from './data/scan-options.ts';
import { ErrorReply, type Reply } from './resp.ts';
import type { Call, SessionCommand } from './session.ts';
import { removeEach } from './shortcuts.ts';

/** The overhead that each key adds to the size of a KEYS reply, on top of the key's own bytes. */
const keyOverheadBytes = 64;

/** Commands that are about all keys. */
export const scanCommands: readonly SessionCommand[] = [
  { name: 'scan', arity: -2, needs: 'read', run: scan },
  { name: 'keys', arity: 2, needs: 'read', run: keys },
  { name: 'dbsize', arity: 1, needs: 'read', run: ({ table }) => table.scans.totals?.count() ?? countKeys(table) },
  { name: 'randomkey', arity: 1, needs: 'read', run: randomKey },
  { name: 'flushdb', arity: -1, needs: 'admin', run: flush },
  { name: 'flushall', arity: -1, needs: 'admin', run: flush },
];

async function scan({ table, args, shared: { cursors, prefixes } }: Call): Promise<Reply> {
  const cursor = args[0]!.toString('latin1');
  const { glob: pattern, limit, type } = scanOptionsOf(args.slice(1), true);
  const glob = prefixes?.listing(pattern) ?? pattern;
  const after = cursor === '0' ? undefined : cursors.continue(cursor);
  if (after === undefined && cursor !== '0') {
    return new ErrorReply(
      'ERR invalid cursor: a scan continues only at the node where it began, and not after a long pause. Start again with 0',
    );
  }
  // With the option TYPE, fetch the values too. The filter needs each key's content type, and with SHARD, other nodes
  // send that only with the value.
  const range = { prefix: glob?.prefix, after, limit: Math.min(limit, scanLimitMax), keysOnly: type === undefined };
  const { scans } = table;
  const page = (await (await scans.bytes(range, local)).first())();
  const typed = page.entries.flatMap(([key, value]) =>
    (type === undefined || typeOf(value) === type) && !scans.isOutdated(key) ? [key.toString('latin1')] : [],
  );
  const found = glob === undefined ? typed : await glob.select(typed);
  return [page.after === undefined ? '0' : cursors.keep(page.after, cursor), found];
}

async function keys({ table, args, shared }: Call): Promise<Reply> {
  const pattern = globOf(args[0]!);
  const glob = shared.prefixes?.listing(pattern) ?? pattern;
  let bytes = 0;
  const found: string[] = [];
  for await (const page of rowPages(table, glob.prefix)) {
    for (const key of await glob.select(page.map((each) => each.toString('latin1')))) {
      bytes += key.length + keyOverheadBytes;
      if (bytes > resultBytesMax) {
        return new ErrorReply(`ERR the reply would have more than ${resultBytesMax} bytes: use SCAN`);
      }
      found.push(key);
    }
  }
  return found;
}

async function countKeys(table: TableApi): Promise<Reply> {
  let count = 0;
  for await (const page of rowPages(table)) count += page.length;
  return count;
}

async function randomKey({ table, shared: { prefixes } }: Call): Promise<Reply> {
  const key = await (table.scans.totals?.randomKey() ?? drawKey(table));
  return prefixes !== undefined && typeof key === 'string' ? prefixes.shown(key) : key;
}

async function drawKey(table: TableApi): Promise<Reply> {
  let count = 0;
  let drawn: Reply = null;
  for await (const page of rowPages(table)) {
    count += page.length;
    drawn = page[Math.floor(Math.random() * count)]?.toString('latin1') ?? drawn;
  }
  return drawn;
}

async function flush({ table, args, shared }: Call): Promise<Reply> {
  if (args.length > 1 || !args.every((option) => /^a?sync$/.test(nameOf(option)))) return syntaxError;
  if (table.topic !== defaultTopic && !shared.options.allowsFlush) {
    return new ErrorReply(
      `ERR Other programs may need the records of the topic "${table.topic}". Set REDIS_ALLOW_FLUSH=true to allow deleting all of them`,
    );
  }
  let count = 0;
  try {
    for await (const page of keyPages(table, linearizable)) {
      count += await removeEach(
        table,
        page.map((key) => Buffer.from(key)),
      );
    }
    // Remove expired values too, and wait until this node has read their tombstones. Until then, DBSIZE would still
    // count them.
    if (await table.writes.removeExpired()) await table.scans.bytes({ keysOnly: true, limit: 1 }, linearizable);
  } catch (error) {
    if (count === 0 || !(error instanceof BitacoraError)) throw error;
    throw new BitacoraError(error.code, `${count} keys are deleted. Of the next ones: ${error.detail}`);
  }
  return ok;
}

/** Yields the keys with the prefix in pages, without the outdated spellings of rows. */
async function* rowPages(table: TableApi, prefix?: Buffer): AsyncGenerator<Buffer[], void> {
  const { scans } = table;
  for await (const page of keyPages(table, local, prefix)) yield page.filter((key) => !scans.isOutdated(key));
}

/** Yields all stored keys with the prefix, in pages. Other requests can run between the pages. */
async function* keyPages(table: TableApi, level: Consistency, prefix?: Buffer): AsyncGenerator<Buffer[], void> {
  const scan = await table.scans.bytes({ prefix, keysOnly: true }, level);
  for await (const entries of scan.all()) yield entries.map(([key]) => key);
}
