import { type Command, fits, keysOf, nameOf, withKeys } from '../command.ts';
import { applyRequest, dataCommands } from '../data/data-commands.ts';
import { type Keyspace, undeclared } from '../data/keyspace.ts';
import { integerOf } from '../data/numbers.ts';
import { ErrorReply, type Reply } from '../resp.ts';
import { runScript } from './interpreter.ts';

type Args = readonly Buffer[];

/**
 * The flags that a script may declare. Only `no-writes` has an effect. In Redis the others relax restrictions; here
 * they are accepted and ignored.
 */
const knownFlags = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys'];
const noFlags: readonly string[] = [];
const shebangBytesMax = 1_024;

export const evalCommands: readonly [Command, Command] = [
  { name: 'eval', arity: -3, needs: 'write', keys: 'counted', apply: (keys, args) => evaluate(keys, args, true) },
  { name: 'eval_ro', arity: -3, needs: 'read', keys: 'counted', apply: (keys, args) => evaluate(keys, args, false) },
];

/**
 * Internal variants of EVAL for a script whose keys have the prefix `TABLE:`. The usual key arguments are the keys as
 * the table stores them. The keys as the client has sent them follow the last argument, and the script sees only those.
 * Clients cannot send these commands.
 */
export const prefixedEvalCommands: readonly Command[] = evalCommands.map((command) => ({
  ...command,
  name: `prefixed_${command.name}`,
  apply: (keys, args) => evaluate(keys, args, command.needs === 'write', true),
}));

function evaluate(all: Keyspace, [source, countText, ...rest]: Args, mayWrite: boolean, isPrefixed = false): Reply {
  const count = Number(integerOf(countText!));
  if (count > rest.length) return new ErrorReply("ERR Number of keys can't be greater than number of args");
  if (count < 0) return new ErrorReply("ERR Number of keys can't be negative");
  const flags = flagsOf(source!);
  if (flags instanceof ErrorReply) return flags;
  const isWriter = mayWrite && !flags.includes('no-writes');
  const keys = rest.slice(0, count);
  const input = { keys: isPrefixed ? rest.splice(-count) : keys, args: rest.slice(count) };
  const stored = isPrefixed ? new Map(input.keys.map((key, i) => [key.toString('latin1'), keys[i]!])) : undefined;
  return all.limitedTo(keys, () =>
    runScript({ source: source!, input, limit: all, call: (args) => call(all, args, isWriter, stored) }),
  );
}

/** Returns the flags in a script's first line, such as `#!lua flags=no-writes`. */
export function flagsOf(source: Buffer): readonly string[] | ErrorReply {
  if (source[0] !== 0x23 || source[1] !== 0x21) return noFlags;
  const end = source.indexOf('\n');
  if (end < 0 || end > shebangBytesMax) return new ErrorReply('ERR Invalid script shebang');
  const [engine, ...options] = source.toString('latin1', 0, end).trim().split(/\s+/);
  if (engine !== '#!lua') return new ErrorReply(`ERR Unexpected engine in script shebang: ${engine}`);
  const option = options.find((each) => !each.startsWith('flags='));
  if (option !== undefined) return new ErrorReply(`ERR Unknown lua shebang option: ${option}`);
  const flags = options.flatMap((each) => each.slice('flags='.length).match(/[^,]+/g) ?? []);
  const flag = flags.find((each) => !knownFlags.includes(each));
  return flag === undefined ? flags : new ErrorReply(`ERR Unexpected flag in script shebang: ${flag}`);
}

function call(keys: Keyspace, [name, ...args]: Args, mayWrite: boolean, stored?: ReadonlyMap<string, Buffer>): Reply {
  if (name === undefined) return new ErrorReply('ERR Please specify at least one argument for this redis lib call');
  const command = dataCommands.get(nameOf(name));
  if (command === undefined) return new ErrorReply('ERR Unknown Redis command called from script');
  if (!fits(command, args)) return new ErrorReply('ERR Wrong number of args calling Redis command from script');
  if (command.needs === 'write' && !mayWrite) {
    return new ErrorReply('ERR Write commands are not allowed from read-only scripts.');
  }
  const request = { command, args };
  if (stored === undefined) return applyRequest(keys, request);
  if (!keysOf(request).every((key) => stored.has(key.toString('latin1')))) return undeclared;
  return applyRequest(keys, { command, args: withKeys(request, (key) => stored.get(key.toString('latin1'))!) });
}
