import type { Need } from '../../node/tables.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import type { Command, Request } from './command.ts';
import type { Pending } from './pending.ts';
import type { ErrorReply, Reply, Version } from './resp.ts';
import type { Shared } from './shared.ts';
import type { CachingClient, Tracking } from './tracking.ts';

/** The part of a connection that commands may use. */
export interface Session extends CachingClient {
  readonly id: number;
  version: Version;
  name: string;
  /** Is false from a refused SELECT until `SELECT 0`. Many clients ignore the refusal, and would use database 0. */
  hasDatabase: boolean;
  /** The keys and commands that WATCH and MULTI have collected. */
  readonly pending: Pending;
  /** The state of CLIENT TRACKING, or undefined if the client does not cache what it reads. */
  tracking: Tracking | undefined;
  /** Logs the client in, then calls `next` and returns its reply. Returns an error reply if the token is not valid. */
  login(token: Buffer, name: string, next: () => Reply | Promise<Reply>): Reply | Promise<Reply>;
  /** Throws `login_required` if the client has to log in first. */
  requireLogin(): void;
  /** Counts a request of the client's user. Throws `too_many_requests`. */
  countRequest(): void;
  /** Returns the table with this name, or else the default table, with the client's rights. */
  tableFor(need: Need, name?: string): TableApi;
  /** Returns the table for a request that is about to run, and tracks the keys that the request reads. */
  begin(request: Request, name?: string): TableApi;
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
  readonly sent?: Request['sent'];
  readonly table: TableApi;
  readonly session: Session;
  readonly shared: Shared;
}

/** A command that may use the connection and the table. */
export interface SessionCommand extends Command {
  /**
   * Runs the command outside a transaction or script. Without `run`, the command's entry in `shortcuts` is used, or
   * else `runAlone`, which calls `apply`.
   */
  readonly run?: (call: Call) => Reply | Promise<Reply>;
}
