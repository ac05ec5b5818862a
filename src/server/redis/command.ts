import type { TableApi } from '../../table/api/table-api.ts';
import type { Consistency, ValueView } from '../../table/table.ts';
import type { Need } from '../tables.ts';
import type { Keyspace } from './data/keyspace.ts';
import { ErrorReply, type Reply, Status, type Version } from './resp.ts';
import type { Shared } from './shared.ts';
import type { CachingClient, Tracking } from './tracking.ts';
import type { Pending } from './transactions.ts';

/** The part of a connection that commands may use. */
export interface Session extends CachingClient {
  readonly id: number;
  version: Version;
  name: string;
  /** The keys and commands that WATCH and MULTI have collected. */
  readonly pending: Pending;
  /** The state of CLIENT TRACKING, or undefined if the client does not cache what it reads. */
  tracking: Tracking | undefined;
  /** Logs in and returns the reply of `next`, or an error if the token is not valid. */
  login(token: Buffer, name: string, next: () => Reply | Promise<Reply>): Reply | Promise<Reply>;
  /** Throws `login_required` if the client has to log in first. */
  requireLogin(): void;
  /** Counts a request of the client's user. Throws `too_many_requests`. */
  countRequest(): void;
  /** Runs a command as if the client had sent it now. Never rejects. */
  runNow(request: Request): Promise<Reply>;
  /** Returns the reply that reports the error to the client. */
  replyTo(error: unknown): ErrorReply;
  /** Closes the connection after this reply. */
  quit(): void;
}

export interface Call {
  /** The arguments after the command's name. */
  readonly args: readonly Buffer[];
  readonly table: TableApi;
  readonly session: Session;
  readonly shared: Shared;
}

/**
 * Says which arguments are keys. As in Redis, the name is argument 0, and -1 is the last one. With `counted`, argument 2 is the number of keys that follow it.
 */
export type KeyPlaces = readonly [first: number, last: number, step: number] | 'counted';

export interface Command {
  /** The command's name, in lower case. */
  readonly name: string;
  /** The number of arguments, including the command's name, as in Redis. A negative number -N means at least N. */
  readonly arity: number;
  readonly needs: Need;
  readonly keys?: KeyPlaces;
  /** Whether the reply of this write shows nothing of a value, so that the right to write is enough. */
  readonly isWriteOnly?: (args: readonly Buffer[]) => boolean;
  /** Whether the command reads values as JSON objects. */
  readonly readsFields?: true;
  /** Whether the command runs at once even after MULTI, as EXEC does, and is not queued. */
  readonly isAtOnce?: true;
  /** Applies the command to its keys: at the owner, in a transaction or in a script. It may throw an `ErrorReply`, but only before any change. */
  readonly apply?: (keys: Keyspace, args: readonly Buffer[]) => Reply;
  /** Runs the command by itself. Without `run`, `apply` is used. A returned `ValueView` is valid only until other code runs. */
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

/** Whether the command accepts this number of arguments. The list does not include the command's name. */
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

/** Returns the keys whose values the client may cache after the request. */
export function keysReadBy(request: Request): readonly Buffer[] {
  const { needs, keys } = request.command;
  return needs === 'read' || keys === 'counted' ? keysOf(request) : none;
}

/** Returns an argument in lower case, for comparing it with the name of a command or option. */
export function nameOf(argument: Buffer): string {
  return argument.toString('latin1', 0, 32).toLowerCase();
}

export function unknownSubcommand(subcommand: Buffer): ErrorReply {
  return new ErrorReply(`ERR unknown subcommand '${nameOf(subcommand)}'`);
}
