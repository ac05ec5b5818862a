import { keyBytesMax } from '../../table/table.ts';
import { nameOf, ok, syntaxError, unknownSubcommand } from './command.ts';
import { info, redisVersion } from './info.ts';
import { ErrorReply, type Reply, type Version } from './resp.ts';
import { notTracked } from './routing.ts';
import type { Call, Session, SessionCommand } from './session.ts';
import { Tracking, type TrackingOptions } from './tracking.ts';

const trackingNeedsVersion3 = new ErrorReply(
  'ERR CLIENT TRACKING needs version 3 of the protocol, in which the node can send messages. Send HELLO 3 first',
);
const trackingFlags: ReadonlySet<string> = new Set(['bcast', 'optin', 'optout', 'noloop']);
const prefixesMax = 100;
const nothing: Buffer = Buffer.alloc(0);

/** Commands that are about the connection or the server, and not about keys. */
export const connectionCommands: readonly SessionCommand[] = [
  { name: 'hello', arity: -1, needs: 'nothing', run: hello },
  { name: 'auth', arity: -2, needs: 'nothing', run: auth },
  { name: 'quit', arity: -1, needs: 'nothing', isAtOnce: true, run: quit },
  { name: 'select', arity: 2, needs: 'login', run: select },
  { name: 'client', arity: -2, needs: 'login', run: client },
  { name: 'info', arity: -1, needs: 'login', run: info },
  { name: 'config', arity: -2, needs: 'login', run: config },
];

function hello({ args, session }: Call): Reply | Promise<Reply> {
  const [version, ...options] = args;
  if (version !== undefined && !/^[23]$/.test(version.toString('latin1'))) {
    return new ErrorReply('NOPROTO unsupported protocol version');
  }
  let name: string | undefined;
  let login: [token: Buffer, user: string] | undefined;
  while (options.length > 0) {
    const option = nameOf(options.shift()!);
    if (option === 'auth' && options.length >= 2) {
      const user = options.shift()!.toString('latin1');
      login = [options.shift()!, user];
    } else if (option === 'setname' && options.length >= 1) name = options.shift()!.toString('latin1');
    else return syntaxError;
  }
  const greet = (): Reply => greeting(session, version, name);
  return login === undefined ? greet() : session.login(...login, greet);
}

function greeting(session: Session, version: Buffer | undefined, name: string | undefined): Reply {
  session.requireLogin();
  if (version?.toString('latin1') === '2' && session.tracking !== undefined) return trackingNeedsVersion3;
  if (version !== undefined) session.version = Number(version.toString('latin1')) as Version;
  session.name = name ?? session.name;
  return new Map<string, Reply>([
    // The node calls itself Redis, because some clients check the name and version before they use CLIENT TRACKING.
    ['server', 'redis'],
    ['version', redisVersion],
    ['proto', session.version],
    ['id', session.id],
    ['mode', 'standalone'],
    ['role', 'master'],
    ['modules', []],
  ]);
}

function auth({ args, session }: Call): Reply | Promise<Reply> {
  if (args.length > 2) return syntaxError;
  return session.login(args.at(-1)!, args.length === 2 ? args[0]!.toString('latin1') : 'default', () => ok);
}

function quit({ session }: Call): Reply {
  session.quit();
  return ok;
}

/** Runs `SELECT 0`. The connection refuses any other database before the command runs. */
function select({ session }: Call): Reply {
  session.hasDatabase = true;
  return ok;
}

function client(call: Call): Reply {
  const { args, session } = call;
  const [subcommand, name] = args;
  switch (nameOf(subcommand!)) {
    case 'tracking':
      return track(call);
    case 'caching':
      return cacheNext(call);
    case 'trackinginfo':
      return trackingInfo(session);
    case 'id':
      return session.id;
    case 'getname':
      return session.name === '' ? null : session.name;
    case 'setname':
      session.name = name?.toString('latin1') ?? '';
      return ok;
    // Clients send their library's name and version, which Redis shows in CLIENT LIST. The node ignores them.
    case 'setinfo':
      return ok;
    default:
      return unknownSubcommand(subcommand!);
  }
}

/** Runs `CLIENT TRACKING`. While tracking is on, the node tells the client when a key that it has read changes. */
function track({ args: [, state, ...options], table, session, shared }: Call): Reply {
  const isOn = nameOf(state ?? nothing) === 'on';
  if (!isOn && nameOf(state ?? nothing) !== 'off') return syntaxError;
  const prefixes: Buffer[] = [];
  const flags = new Set<string>();
  while (options.length > 0) {
    const option = nameOf(options.shift()!);
    if (option === 'prefix' && options.length > 0) prefixes.push(Buffer.from(options.shift()!));
    else if (trackingFlags.has(option)) flags.add(option);
    else if (option === 'redirect') {
      return new ErrorReply(
        'ERR This node has no REDIRECT. Use HELLO 3 and CLIENT TRACKING on the connection that reads',
      );
    } else return syntaxError;
  }
  const before = session.tracking;
  if (!isOn) {
    before?.end();
    session.tracking = undefined;
    return ok;
  }
  const isBroadcast = flags.has('bcast');
  if (prefixes.length > 0 && !isBroadcast) return new ErrorReply('ERR PREFIX option requires BCAST mode to be enabled');
  if (Number(isBroadcast) + Number(flags.has('optin')) + Number(flags.has('optout')) > 1) {
    return new ErrorReply('ERR You can use only one of BCAST, OPTIN and OPTOUT');
  }
  const all = [...(before?.options.prefixes ?? []), ...(isBroadcast && prefixes.length === 0 ? [nothing] : prefixes)];
  if (all.length > prefixesMax || all.reduce((sum, { length }) => sum + length, 0) > keyBytesMax) {
    return new ErrorReply(`ERR A client may have at most ${prefixesMax} prefixes, of ${keyBytesMax} bytes together`);
  }
  if (prefixes.some((prefix) => shared.prefixes?.nameIn(prefix))) return notTracked;
  if (session.version !== 3) return trackingNeedsVersion3;
  if (!table.facts.placement.isWhole) {
    return new ErrorReply('ERR This node keeps a part of the table (SHARD), so it does not see all changes');
  }
  const reads = flags.has('optin') ? 'optin' : flags.has('optout') ? 'optout' : 'all';
  const tracking = new Tracking(shared.tracker, session, table.watches, {
    prefixes: isBroadcast ? all : undefined,
    noLoop: flags.has('noloop'),
    reads,
  });
  before?.end();
  session.tracking = tracking;
  // Tracking was already on, and has just been restarted. The keys that the client read earlier are no longer tracked,
  // so tell it to drop its cache.
  if (before !== undefined) tracking.cleared();
  return ok;
}

/** Runs `CLIENT CACHING`, which says whether the client caches what the next command reads. */
function cacheNext({ args: [, answer], session: { tracking } }: Call): Reply {
  const name = nameOf(answer ?? nothing);
  if (name !== 'yes' && name !== 'no') return syntaxError;
  const mode = name === 'yes' ? 'optin' : 'optout';
  if (tracking?.options.reads !== mode) {
    return new ErrorReply(`ERR CLIENT CACHING ${name.toUpperCase()} needs CLIENT TRACKING ON ${mode.toUpperCase()}`);
  }
  tracking.cacheNext(name === 'yes');
  return ok;
}

function trackingInfo({ tracking }: Session): Reply {
  const { prefixes, noLoop, reads }: TrackingOptions = tracking?.options ?? {
    prefixes: undefined,
    noLoop: false,
    reads: 'all',
  };
  const flags = [
    tracking === undefined ? 'off' : 'on',
    ...(prefixes === undefined ? [] : ['bcast']),
    ...(reads === 'all' ? [] : [reads]),
    ...(noLoop ? ['noloop'] : []),
  ];
  return new Map<string, Reply>([
    ['flags', flags],
    // The node never redirects invalidations to another connection. As in Redis, 0 means "no redirection", and -1 means
    // "tracking is off".
    ['redirect', tracking === undefined ? -1 : 0],
    ['prefixes', (prefixes ?? []).map((prefix) => prefix.toString('latin1'))],
  ]);
}

/** Runs CONFIG. GET finds nothing, because a node has none of Redis' settings. */
function config({ args: [subcommand] }: Call): Reply {
  return nameOf(subcommand!) === 'get' ? new Map() : unknownSubcommand(subcommand!);
}
