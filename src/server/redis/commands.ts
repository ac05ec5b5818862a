import { type Call, type Command, fits, keysOf, nameOf, unknownSubcommand } from './command.ts';
import { connectionCommands } from './connection-commands.ts';
import { keylessCommands } from './data/data-commands.ts';
import { hashCommands } from './data/hashes.ts';
import { keyCommands } from './data/keys.ts';
import { stringCommands } from './data/strings.ts';
import { ErrorReply, type Reply, Status } from './resp.ts';
import { runAlone } from './running.ts';
import { scanCommands } from './scans.ts';
import { scriptCommands } from './scripts.ts';
import { type PlainWriteOf, plainWrites, shortcuts } from './shortcuts.ts';
import { transactionCommands } from './transactions.ts';

/** A command as connections use it. All have the same shape, which makes reading them faster. */
export interface Served {
  readonly command: Command;
  /** Its place in `served`. */
  readonly index: number;
  /** It reads and changes only the key that is its first argument, so it may run beside changes of other keys. */
  readonly changesOne: boolean;
  readonly plainWriteOf: PlainWriteOf | undefined;
  readonly run: NonNullable<Command['run']>;
}

/** Longer than the name of any command. */
const nameBytesMax = 32;

/** All commands, as docs/REDIS.md lists them. */
export const commandGroups: Readonly<Record<string, readonly Command[]>> = {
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
    return { command, index, changesOne, plainWriteOf: plainWrites.get(name), run };
  });

const byName: ReadonlyMap<string, Served> = new Map(served.map((each) => [each.command.name, each]));

/** Finds a command by its name, in which case does not matter. */
export function findCommand(name: Buffer | string): Served | undefined {
  if (typeof name === 'string') return byName.get(name);
  return name.length > nameBytesMax ? undefined : byName.get(nameOf(name));
}

/** redis-cli shows its own help if there is no COMMAND DOCS. */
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
