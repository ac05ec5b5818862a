import type { Need } from '../../node/tables.ts';
import type { Consistency } from '../../table/table.ts';
import type { Keyspace } from './data/keyspace.ts';
import { ErrorReply, type Reply, Status } from './resp.ts';

/**
 * The positions of a command's keys among its arguments. As in Redis, the command's name is at position 0, and -1 means
 * the last argument. With `counted`, as for EVAL, argument 2 is the number of keys, and the keys follow it.
 */
export type KeyPlaces = readonly [first: number, last: number, step: number] | 'counted';

export interface Command {
  /** The command's name, in lower case. */
  readonly name: string;
  /** The number of arguments, including the command's name, as in Redis. A negative number -N means at least N. */
  readonly arity: number;
  readonly needs: Need;
  readonly keys?: KeyPlaces;
  /**
   * Returns whether the command's reply reveals nothing of the stored value. If so, the client needs only the right to
   * write, not to read.
   */
  readonly isWriteOnly?: (args: readonly Buffer[]) => boolean;
  /** Whether the command reads values as JSON objects. */
  readonly readsFields?: true;
  /** Whether the command runs immediately even after MULTI, instead of being queued. EXEC is such a command. */
  readonly isAtOnce?: true;
  /**
   * Runs the command synchronously on the values in `keys`. The same function serves a command that is sent alone, one
   * in a transaction, and one that a script calls. For writes, it runs at the owner of the keys. It may throw an
   * `ErrorReply`, but only before it has changed anything.
   */
  readonly apply?: (keys: Keyspace, args: readonly Buffer[]) => Reply;
}

export interface Request {
  readonly command: Command;
  readonly args: readonly Buffer[];
  /** The request as the client has sent it. It is set only if a prefix `TABLE:` was removed from a key in `args`. */
  readonly sent?: Request | undefined;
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
 * Returns whether the connection counts a command toward the user's request limit before running it outside a
 * transaction.
 * - WATCH and EXEC are not counted here, because their handlers count them.
 * - MULTI and CLIENT are never counted, so the limit never refuses them. Clients send further commands without awaiting
 *   the reply, and those would run incorrectly after a refused MULTI or CLIENT CACHING.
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

/** Returns a copy of the request's arguments, with each key replaced by `replace(key)`. */
export function withKeys(request: Request, replace: (key: Buffer) => Buffer): Buffer[] {
  const { keys } = request.command;
  const [first, , step] = keys === undefined || keys === 'counted' ? [3, 0, 1] : keys;
  const args = [...request.args];
  for (const [i, key] of keysOf(request).entries()) args[first - 1 + i * step] = replace(key);
  return args;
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
