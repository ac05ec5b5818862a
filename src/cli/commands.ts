import type { Command } from './command.ts';
import { completionCommand } from './completion-command.ts';
import { dumpCommand } from './data/dump-command.ts';
import { exploreCommand } from './data/explore-command.ts';
import { historyCommand } from './data/history-command.ts';
import { keyCommands } from './data/key-commands.ts';
import { loadCommand } from './data/load/load-command.ts';
import { mcpCommand } from './data/mcp-command.ts';
import { diffCommand } from './data/past/diff-command.ts';
import { undoCommand } from './data/past/undo-command.ts';
import { queryCommand } from './data/query/query-command.ts';
import { searchCommand } from './data/search/search-command.ts';
import { sqlCommand } from './data/sql/sql-command.ts';
import { typesCommand } from './data/types-command.ts';
import { watchCommand } from './data/watch-command.ts';
import { demoCommand } from './demo/demo-command.ts';
import { consumeCommand } from './kafka/consume-command.ts';
import { exportCommand } from './kafka/export-command.ts';
import { groupCommands } from './kafka/group-commands.ts';
import { importCommand } from './kafka/import-command.ts';
import { produceCommand } from './kafka/produce-command.ts';
import { streamCommand } from './kafka/stream-command.ts';
import { topicCommands } from './kafka/topic-commands.ts';
import { transactionCommands } from './kafka/transaction-commands.ts';
import { accessCommand } from './operate/access-command.ts';
import { brokerCommand } from './operate/broker-command.ts';
import { configCommand } from './operate/config-command.ts';
import { doctorCommand } from './operate/doctor-command.ts';
import { rehomeCommand } from './operate/rehome-command.ts';
import { sizeCommand } from './operate/size-command.ts';
import { snapshotCommands } from './operate/snapshot-commands.ts';
import { snapshotLoadCommand } from './operate/snapshot-load.ts';
import { startCommand } from './operate/start-command.ts';
import { statusCommand } from './operate/status-command.ts';
import { suggestCommand } from './operate/suggest-command.ts';

/** Every command, under the task that it serves. The help and the documentation have this order. */
const tasks: Readonly<Record<string, readonly Command[]>> = {
  'Get started': [demoCommand, startCommand, exploreCommand],
  'Read and write keys': [...keyCommands, watchCommand],
  'Ask questions': [queryCommand, searchCommand, sqlCommand, mcpCommand],
  'See what has changed, and undo it': [historyCommand, diffCommand, undoCommand],
  'Move data in and out': [loadCommand, dumpCommand, exportCommand, importCommand],
  'Set up nodes': [configCommand, suggestCommand, sizeCommand, accessCommand, brokerCommand],
  'Check and repair nodes': [statusCommand, doctorCommand, rehomeCommand, ...snapshotCommands, snapshotLoadCommand],
  'Work with any Kafka': [produceCommand, consumeCommand, ...topicCommands, ...groupCommands, ...transactionCommands],
  'Write programs and scripts': [typesCommand, streamCommand, completionCommand(() => commands)],
};

export const commands: readonly Command[] = Object.entries(tasks).flatMap(([task, members]) =>
  members.map((member) => ({ ...member, task })),
);
