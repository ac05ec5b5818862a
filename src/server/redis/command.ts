import type { TableApi } from '../../table/api/table-api.ts';
import type { Consistency, ValueView } from '../../table/table.ts';
import type { Need } from '../tables.ts';
import type { Keyspace } from './data/keyspace.ts';
import { ErrorReply, type Reply, Status, type Version } from './resp.ts';
import type { Shared } from './shared.ts';
import type { CachingClient, Tracking } from './tracking.ts';
import type { Pending } from './transactions.ts';

/** What a command may do to its connection. */
export interface Session extends CachingClient {
  readonly id: number;
  version: Version;
  name: string;
  /** What WATCH and MULTI have collected. */
  readonly pending: Pending;
  /** undefined: the client does not cache what it reads. */
  tracking: Tracking | undefined;
  /** Logs in and returns the reply of `next`, or an error if the token is not valid. */
  login(token: Buffer, name: string, next: () => Reply | Promise<Reply>): Reply | Promise<Reply>;
  /** Throws `login_required` if the client has to log in first. */
  requireLogin(): void;
  /** Counts a request of the client's user. Throws `too_many_requests`. */
  countRequest(): void;
  /** Runs a command as if the client had sent it now. Never rejects. */
  runNow(request: Request): Promise<Reply>;
  /** What the client is told of an error. */
  replyTo(error: unknown): ErrorReply;
  /** Closes the connection after this reply. */
  quit(): void;
}

export interface Call {
  /** Without the name of the command. */
  readonly args: readonly Buffer[];
  readonly table: TableApi;
  readonly session: Session;
  readonly shared: Shared;
}

/** As Redis counts: the name is argument 0, and -1 is the last one. `counted`: argument 2 says how many keys follow it. */
export type KeyPlaces = readonly [first: number, last: number, step: number] | 'counted';

export interface Command {
  /** In lower case. */
  readonly name: string;
  /** As Redis counts: with the command's name; below zero: at least that many. */
  readonly arity: number;
  readonly needs: Need;
  readonly keys?: KeyPlaces;
  /** Whether the reply of this write shows nothing of a value, so that the right to write is enough. */
  readonly isWriteOnly?: (args: readonly Buffer[]) => boolean;
  /** It reads values as JSON objects. */
  readonly readsFields?: true;
  /** It is about a transaction, so MULTI does not queue it. */
  readonly isAtOnce?: true;
  /** What it does to its keys: at the owner, in a transaction or in a script. Throws an `ErrorReply`, but only before it changes anything. */
  readonly apply?: (keys: Keyspace, args: readonly Buffer[]) => Reply;
  /** Runs it by itself; by default, `apply` does. A view is only valid until other code runs. */
  readonly run?: (call: Call) => Reply | ValueView | Promise<Reply>;
}

export interface Request {
  readonly command: Command;
  readonly args: readonly Buffer[];
}

export const oneKey: KeyPlaces = [1, 1, 1];
export const allKeys: KeyPlaces = [1, -1, 1];
export const ok = new Status('OK');
export const syntaxError = new ErrorReply('ERR syntax error');
export const local: Consistency = { level: 'local' };
export const linearizable: Consistency = { level: 'linearizable' };
export const always = (): boolean => true;
const none: readonly Buffer[] = [];

/** Whether a command may have this many arguments, without its name. */
export function fits({ arity }: Command, { length }: readonly Buffer[]): boolean {
  return arity < 0 ? length + 1 >= -arity : length + 1 === arity;
}

/**
 * Returns whether a command outside of a transaction counts as a request before it runs. Clients send MULTI and CLIENT CACHING together
 * with the commands that they apply to, which must not run without them. WATCH and EXEC count when they run.
 */
export function isCounted({ name, needs, isAtOnce }: Command): boolean {
  return needs !== 'nothing' && !isAtOnce && name !== 'client';
}

export function wrongCount(name: string): ErrorReply {
  return new ErrorReply(`ERR wrong number of arguments for '${name}' command`);
}

export function keysOf({ command: { keys }, args }: Request): readonly Buffer[] {
  if (keys === undefined) return none;
  if (keys === 'counted') {
    const count = Number(args[1]!.toString('latin1', 0, 20));
    return count > 0 && count <= args.length - 2 ? args.slice(2, 2 + count) : none;
  }
  const [first, last, step] = keys;
  const between = args.slice(first - 1, last < 0 ? undefined : last);
  return step === 1 ? between : between.filter((_, i) => i % step === 0);
}

/** The keys whose values the client may keep in its cache afterwards. */
export function keysReadBy(request: Request): readonly Buffer[] {
  const { needs, keys } = request.command;
  return needs === 'read' || keys === 'counted' ? keysOf(request) : none;
}

/** Names of commands and options, in which case does not matter. */
export function nameOf(argument: Buffer): string {
  return argument.toString('latin1', 0, 32).toLowerCase();
}

export function unknownSubcommand(subcommand: Buffer): ErrorReply {
  return new ErrorReply(`ERR unknown subcommand '${nameOf(subcommand)}'`);
}
