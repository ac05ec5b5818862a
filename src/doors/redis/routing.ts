import { getOrAdd } from '../../runtime/maps.ts';
import { resultBytesMax } from '../../table/protocol/operation.ts';
import { keysOf, type Request, withKeys } from './command.ts';
import { globOf, scanOptionsOf } from './data/scan-options.ts';
import type { Prefixes } from './prefixes.ts';
import { Encoded, ErrorReply, type Reply } from './resp.ts';
import { replyTooLarge, runTogether } from './running.ts';
import type { Call, Session, SessionCommand } from './session.ts';
import type { Shared } from './shared.ts';

const listOfOne = '*1\r\n';
const acrossTables = new ErrorReply(
  'CROSSSLOT The keys belong to several tables, which only an MGET outside a transaction may use. Send a command, transaction or script for each table',
);
export const notTracked = new ErrorReply(
  'ERR CLIENT TRACKING does not cover keys that begin with the name of a table. Use them on a connection without tracking',
);

/**
 * Returns the name of the request's table, and the request without the table prefixes of its keys. Throws an
 * `ErrorReply` if the keys belong to several tables, or to a table other than `expected`.
 */
export function route(
  prefixes: Prefixes,
  sent: Request,
  session: Session,
  expected?: string,
): { name: string | undefined; request: Request } {
  const keys = keysOf(sent);
  const names = new Set([...(expected === undefined ? [] : [expected]), ...keys.map((key) => prefixes.tableOf(key))]);
  if (names.size > 1) refuse(session, acrossTables);
  const [name] = names;
  if (!keys.some((key) => prefixes.nameIn(key))) return { name, request: sent };
  if (session.tracking !== undefined) refuse(session, notTracked);
  return { name, request: { command: sent.command, args: withKeys(sent, (key) => prefixes.stored(key)), sent } };
}

/** Runs a command on the table that its keys or its pattern name. */
export function runRouted(
  prefixes: Prefixes,
  sent: Request,
  run: NonNullable<SessionCommand['run']>,
  session: Session,
  shared: Shared,
): Reply | Promise<Reply> {
  const { command, args } = sent;
  const { pending } = session;
  if (command.name === 'mget' && new Set(args.map((key) => prefixes.tableOf(key))).size > 1) {
    return readAcross(prefixes, sent, session, shared);
  }
  const isWatch = command.name === 'watch' && pending.queue === undefined;
  let call: Call;
  try {
    const { name, request } = route(prefixes, sent, session, isWatch ? pending.table : undefined);
    const table = session.begin(request, name ?? listedBy(prefixes, sent, session));
    call = { args: request.args, sent: request.sent, table, session, shared };
    if (isWatch) pending.table = name;
  } catch (error) {
    // Many clients send MULTI and EXEC without awaiting the reply to WATCH, so EXEC must abort.
    if (isWatch) pending.failWatch();
    throw error;
  }
  return run(call);
}

/** Returns the table that the pattern of SCAN or KEYS names. */
function listedBy(prefixes: Prefixes, { command: { name }, args }: Request, session: Session): string | undefined {
  if (name !== 'scan' && name !== 'keys') return undefined;
  session.requireLogin();
  const glob = name === 'keys' ? globOf(args[0]!) : scanOptionsOf(args.slice(1), true).glob;
  return glob && prefixes.nameIn(glob.prefix);
}

/** Runs an MGET whose keys belong to several tables. It reads one table after the other. */
async function readAcross(
  prefixes: Prefixes,
  { command, args }: Request,
  session: Session,
  shared: Shared,
): Promise<Reply> {
  if (session.tracking !== undefined) refuse(session, notTracked);
  const byTable = new Map<string, Map<number, Request>>();
  for (const [place, key] of args.entries()) {
    getOrAdd(byTable, prefixes.tableOf(key), () => new Map()).set(place, { command, args: [prefixes.stored(key)] });
  }
  const values = new Array<Reply>(args.length).fill(null);
  let bytes = 0;
  for (const [name, requests] of byTable) {
    const call = { args, table: session.tableFor('read', name), session, shared };
    const replies = (await runTogether(call, [...requests.values()], [])) as readonly Encoded[];
    for (const [i, place] of [...requests.keys()].entries()) {
      const value = replies[i]!.encoded.slice(listOfOne.length);
      values[place] = new Encoded(value);
      bytes += value.length;
    }
    if (bytes > resultBytesMax) return replyTooLarge;
  }
  return values;
}

function refuse(session: Session, reply: ErrorReply): never {
  // A client that has not logged in must not learn which tables exist.
  session.requireLogin();
  // A preceding CLIENT CACHING was meant for the refused command, and must not apply to the next one.
  session.tracking?.begins([]);
  throw reply;
}
