import { type Command, fits, keysOf, nameOf, unknownSubcommand } from './command.ts';
import { connectionCommands } from './connection-commands.ts';
import { keylessCommands } from './data/data-commands.ts';
import { hashCommands } from './data/hashes.ts';
import { keyCommands } from './data/keys.ts';
import { stringCommands } from './data/strings.ts';
import { ErrorReply, type Reply, Status } from './resp.ts';
import { runAlone } from './running.ts';
import { scanCommands } from './scans.ts';
import { scriptCommands } from './scripts.ts';
import type { Call, SessionCommand } from './session.ts';
import { type PlainWriteOf, plainWrites, shortcuts } from './shortcuts.ts';
import { transactionCommands } from './transactions.ts';

/**
 * A command, prepared for connections. All these objects have the same shape, which makes access to their fields
 * faster.
 */
export interface Served {
  readonly command: Command;
  /** The command's index in `served`. */
  readonly index: number;
  /**
   * Whether the command is a write that uses only the key in its first argument. Such a command may run concurrently
   * with writes to other keys.
   */
  readonly changesOne: boolean;
  /** Whether the command reads, writes or lists keys. */
  readonly usesKeys: boolean;
  readonly plainWriteOf: PlainWriteOf | undefined;
  readonly run: NonNullable<SessionCommand['run']>;
}

/** An upper bound on the length of a command's name. Longer names are not looked up. */
const nameBytesMax = 32;

/** All commands, as docs/REDIS.md lists them. */
export const commandGroups: Readonly<Record<string, readonly SessionCommand[]>> = {
  strings: stringCommands,
  hashes: hashCommands,
  keys: keyCommands,
  'all keys': scanCommands,
  transactions: transactionCommands,
  scripts: scriptCommands,
  connections: [
    ...keylessCommands,
    ...connectionCommands,
    { name: 'command', arity: -1, needs: 'login', run: describeCommands },
  ],
};

export const served: readonly Served[] = Object.values(commandGroups)
  .flat()
  .map((command, index) => {
    const { name, needs, keys } = command;
    const run = command.run ?? shortcuts.get(name) ?? ((call: Call) => runAlone(call, command));
    const changesOne = needs === 'write' && keys !== 'counted' && keys?.[1] === 1;
    const usesKeys = keys !== undefined || scanCommands.includes(command);
    return { command, index, changesOne, usesKeys, plainWriteOf: plainWrites.get(name), run };
  });

const byName: ReadonlyMap<string, Served> = new Map(served.map((each) => [each.command.name, each]));

/** Finds a command by its name. A name in a Buffer may have any case, but a string must be in lower case. */
export function findCommand(name: Buffer | string): Served | undefined {
  if (typeof name === 'string') return byName.get(name);
  return name.length > nameBytesMax ? undefined : byName.get(nameOf(name));
}

/** Runs COMMAND. The subcommand DOCS is not supported, so redis-cli falls back to its built-in help. */
function describeCommands({ args: [subcommand, ...args] }: Call): Reply {
  const name = subcommand === undefined ? 'info' : nameOf(subcommand);
  if (name === 'count') return served.length;
  if (name === 'list' && args.length === 0) return [...byName.keys()];
  if (name === 'info') return (args.length === 0 ? served : args.map(findCommand)).map(description);
  if (name !== 'getkeys' || args.length === 0) return unknownSubcommand(subcommand!);
  const command = findCommand(args.shift()!)?.command;
  if (command === undefined) return new ErrorReply('ERR Invalid command specified');
  if (command.keys === undefined) return new ErrorReply('ERR The command has no key arguments');
  if (!fits(command, args)) return new ErrorReply('ERR Invalid number of arguments specified for command');
  return keysOf({ command, args }).map((key) => key.toString('latin1'));
}

function description(found: Served | undefined): Reply {
  if (found === undefined) return null;
  const { name, arity, needs, keys, isAtOnce } = found.command;
  const flag = {
    read: 'readonly',
    write: 'write',
    history: undefined,
    sql: undefined,
    status: undefined,
    admin: 'write',
    login: undefined,
    nothing: 'no_auth',
  }[needs];
  const flags = [isAtOnce ? undefined : flag, keys === 'counted' ? 'movablekeys' : undefined];
  const places = keys === undefined || keys === 'counted' ? [0, 0, 0] : keys;
  return [name, arity, flags.flatMap((each) => (each ? [new Status(each)] : [])), ...places, [], [], [], []];
}
