import { whenRested } from '../../runtime/long-work.ts';
import { nameOf, ok, unknownSubcommand, wrongCount } from './command.ts';
import { evalCommands, flagsOf } from './lua/eval.ts';
import { runScript } from './lua/interpreter.ts';
import { ErrorReply, type Reply } from './resp.ts';
import { hashOf } from './script-cache.ts';
import type { Call, SessionCommand } from './session.ts';

export const scriptCommands: readonly SessionCommand[] = [
  ...evalCommands,
  { name: 'evalsha', arity: -3, needs: 'write', keys: 'counted' },
  { name: 'evalsha_ro', arity: -3, needs: 'read', keys: 'counted' },
  { name: 'script', arity: -2, needs: 'login', run: script },
];

function script({
  args: [subcommand, ...args],
  shared: { scripts, prefixes, transactionMsMax: msMax },
  table,
  session,
}: Call): Reply | Promise<Reply> {
  const name = nameOf(subcommand!);
  // FLUSH needs no more rights than LOAD. All clients share the cache, and a client that may load scripts could evict
  // all others anyway. With prefixes, the client's scripts may be for any table.
  const mayUse = (other: string): boolean => {
    const { summary } = session.tableFor('login', other).rights;
    return summary?.read !== undefined || summary?.write !== undefined;
  };
  if ((name === 'flush' || name === 'load') && !prefixes?.names.some(mayUse)) table.rights.checkAny('read', 'write');
  if (name === 'load') {
    if (args.length !== 1) return wrongCount('script|load');
    const flags = flagsOf(args[0]!);
    if (flags instanceof ErrorReply) return flags;
    const source = args[0]!;
    return whenRested(
      () => runScript({ source, limit: { msMax, endMs: undefined }, call: () => null }) ?? scripts.add(source),
    );
  }
  if (name === 'exists') {
    if (args.length === 0) return wrongCount('script|exists');
    return args.map((hash) => Number(scripts.get(hashOf(hash)) !== undefined));
  }
  if (name !== 'flush') return unknownSubcommand(subcommand!);
  if (args.length > 1 || !args.every((option) => /^a?sync$/.test(nameOf(option)))) {
    return new ErrorReply('ERR SCRIPT FLUSH only support SYNC|ASYNC option');
  }
  scripts.clear();
  return ok;
}
