import { resultBytesMax } from '../../table/protocol/operation.ts';
import { ok, type Request } from './command.ts';
import type { Watched } from './operations.ts';
import { ErrorReply, type Reply, Status } from './resp.ts';

const commandsMax = 10_000;
/** The memory that a queued argument takes in addition to its bytes. */
export const argumentBytes = 64;
const queued = new Status('QUEUED');

/** Holds the keys and commands that WATCH and MULTI have collected on one connection. */
export class Pending {
  /** The commands queued since MULTI, or undefined if there was no MULTI. */
  queue: Request[] | undefined;
  /** Whether a command could not be queued. EXEC then runs no command. */
  isSpoiled = false;
  isWatching = false;
  readonly watched = new Map<string, Watched>();
  /**
   * The table's topic at the time of WATCH. EXEC aborts if the table has another topic by then.
   * It is undefined if nothing is watched, a WATCH has failed, or the topic changed between two WATCH commands.
   */
  topic: string | undefined;
  /** The name of the table to which the watched and queued keys belong. It is set only if keys may name tables. */
  table: string | undefined;
  /** The memory that the queued commands and watched keys take. */
  bytes = 0;

  add({ command, args }: Request): Reply {
    if (command.keys === undefined && command.needs !== 'login' && command.needs !== 'nothing') {
      return new ErrorReply(`ERR ${command.name.toUpperCase()} cannot be part of a transaction. Send it without MULTI`);
    }
    const bytes = args.reduce((sum, { length }) => sum + length + argumentBytes, 0);
    if (this.queue!.length >= commandsMax || this.bytes + bytes > resultBytesMax) {
      return new ErrorReply(`ERR A transaction may have up to ${commandsMax} commands and ${resultBytesMax} bytes`);
    }
    this.bytes += bytes;
    // The arguments are copied, because they are views that would keep the client's whole input alive.
    this.queue!.push({ command, args: args.map((arg) => Buffer.from(arg)) });
    return queued;
  }

  /** Makes the next EXEC abort, as after a failed WATCH. Setting `topic` again undoes that. */
  failWatch(): void {
    this.isWatching = true;
    this.topic = undefined;
  }

  clear(): Status {
    this.queue = undefined;
    this.isSpoiled = false;
    this.isWatching = false;
    this.watched.clear();
    this.topic = undefined;
    this.table = undefined;
    this.bytes = 0;
    return ok;
  }
}
