import { type Command, type Request, wrongCount } from '../command.ts';
import { ErrorReply, type Reply, Status } from '../resp.ts';
import { hashCommands } from './hashes.ts';
import { keyCommands } from './keys.ts';
import type { Keyspace } from './keyspace.ts';
import { stringCommands } from './strings.ts';

const pong = new Status('PONG');

export const keylessCommands: readonly Command[] = [
  { name: 'ping', arity: -1, needs: 'login', apply: (_, args) => ping(args) },
  { name: 'echo', arity: 2, needs: 'login', apply: (_, [text]) => text!.toString('latin1') },
  {
    name: 'time',
    arity: 1,
    needs: 'login',
    apply: ({ nowMs }) => [String(Math.floor(nowMs / 1_000)), String(Math.floor(nowMs % 1_000) * 1_000)],
  },
];

/**
 * The commands that work only on a `Keyspace`, without a connection or a table, by name. Scripts can call these
 * commands.
 */
export const dataCommands: ReadonlyMap<string, Command> = new Map(
  [...stringCommands, ...keyCommands, ...hashCommands, ...keylessCommands].map((command) => [command.name, command]),
);

/** Applies a command, and returns its reply or its `ErrorReply`. A `Refusal` is thrown on to the caller. */
export function applyRequest(keys: Keyspace, { command, args }: Request): Reply {
  try {
    return command.apply!(keys, args);
  } catch (error) {
    if (error instanceof ErrorReply) return error;
    throw error;
  }
}

function ping(args: readonly Buffer[]): Reply {
  return args.length > 1 ? wrongCount('ping') : (args[0]?.toString('latin1') ?? pong);
}
