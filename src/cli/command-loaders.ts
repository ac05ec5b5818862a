import { flagOf } from '../runtime/options/read-options.ts';
import type { Command } from './command.ts';

type Loader = (argv?: readonly string[]) => Promise<Command | readonly Command[]>;

const keyCommands: Loader = async () => (await import('./data/key-commands.ts')).keyCommands;

/**
 * Returns `nodeLoadCommand`, which starts faster, if it knows all the given flags and CONFIG_FILE is not set. Otherwise
 * returns the full `load` command.
 */
const loadFor: Loader = async (argv) => {
  const { nodeLoadCommand } = await import('./data/load/load.ts');
  const known = ['-', ...Object.entries(nodeLoadCommand.flags).map(([name, flag]) => flagOf(name, flag))];
  const fits = argv?.every((word) => !word.startsWith('-') || known.includes(word.split('=')[0]!));
  if (fits && process.env.CONFIG_FILE === undefined) return nodeLoadCommand;
  return (await import('./data/load/load-command.ts')).loadCommand;
};

/** Maps a command's first word to a function that imports only its commands. commands.ts lists all commands. */
export const loaders: Readonly<Record<string, Loader>> = {
  demo: async () => (await import('./demo/demo-command.ts')).demoCommand,
  start: async () => (await import('./operate/start-command.ts')).startCommand,
  explore: async () => (await import('./data/explore-command.ts')).exploreCommand,
  get: keyCommands,
  set: keyCommands,
  delete: keyCommands,
  scan: keyCommands,
  watch: async () => (await import('./data/watch-command.ts')).watchCommand,
  query: async () => (await import('./data/query/query-command.ts')).queryCommand,
  search: async () => (await import('./data/search/search-command.ts')).searchCommand,
  sql: async () => (await import('./data/sql/sql-command.ts')).sqlCommand,
  mcp: async () => (await import('./data/mcp-command.ts')).mcpCommand,
  history: async () => (await import('./data/history-command.ts')).historyCommand,
  diff: async () => (await import('./data/past/diff-command.ts')).diffCommand,
  undo: async () => (await import('./data/past/undo-command.ts')).undoCommand,
  load: loadFor,
  dump: async () => (await import('./data/dump-command.ts')).dumpCommand,
  export: async () => (await import('./kafka/export-command.ts')).exportCommand,
  import: async () => (await import('./kafka/import-command.ts')).importCommand,
  config: async () => [
    (await import('./operate/config-command.ts')).configCommand,
    (await import('./operate/suggest-command.ts')).suggestCommand,
  ],
  size: async () => (await import('./operate/size-command.ts')).sizeCommand,
  access: async () => (await import('./operate/access-command.ts')).accessCommand,
  broker: async () => (await import('./operate/broker-command.ts')).brokerCommand,
  status: async () => (await import('./operate/status-command.ts')).statusCommand,
  doctor: async () => (await import('./operate/doctor-command.ts')).doctorCommand,
  rehome: async () => (await import('./operate/rehome-command.ts')).rehomeCommand,
  snapshot: async () => [
    ...(await import('./operate/snapshot-commands.ts')).snapshotCommands,
    (await import('./operate/snapshot-load.ts')).snapshotLoadCommand,
  ],
  produce: async () => (await import('./kafka/produce-command.ts')).produceCommand,
  consume: async () => (await import('./kafka/consume-command.ts')).consumeCommand,
  topics: async () => (await import('./kafka/topic-commands.ts')).topicCommands,
  groups: async () => (await import('./kafka/group-commands.ts')).groupCommands,
  transactions: async () => (await import('./kafka/transaction-commands.ts')).transactionCommands,
  types: async () => (await import('./data/types-command.ts')).typesCommand,
  stream: async () => (await import('./kafka/stream-command.ts')).streamCommand,
};

/** Loads the commands that begin with `word`. For the overview or an unknown word, it loads all commands. */
export async function commandsFor(word: string, argv?: readonly string[]): Promise<readonly Command[]> {
  if (Object.hasOwn(loaders, word)) return [await loaders[word]!(argv)].flat();
  return (await import('./commands.ts')).commands;
}
