import type { Command } from './command.ts';
import { completionCommand } from './completion-command.ts';
import { dumpCommand } from './data/dump-command.ts';
import { exploreCommand } from './data/explore-command.ts';
import { historyCommand } from './data/history-command.ts';
import { dataCommands } from './data/key-commands.ts';
import { loadCommand } from './data/load/load-command.ts';
import { mcpCommand } from './data/mcp-command.ts';
import { diffCommand } from './data/past/diff-command.ts';
import { undoCommand } from './data/past/undo-command.ts';
import { queryCommand } from './data/query/query-command.ts';
import { searchCommand } from './data/search/search-command.ts';
import { sqlCommand } from './data/sql/sql-command.ts';
import { typesCommand } from './data/types-command.ts';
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
import { snapshotCommands } from './operate/snapshot-commands.ts';
import { snapshotLoadCommand } from './operate/snapshot-load.ts';
import { startCommand } from './operate/start-command.ts';
import { statusCommand } from './operate/status-command.ts';
import { suggestCommand } from './operate/suggest-command.ts';

const tools: readonly Command[] = [
  startCommand,
  exploreCommand,
  mcpCommand,
  brokerCommand,
  statusCommand,
  doctorCommand,
  configCommand,
  suggestCommand,
  rehomeCommand,
  ...dataCommands,
  queryCommand,
  searchCommand,
  sqlCommand,
  historyCommand,
  diffCommand,
  undoCommand,
  typesCommand,
  loadCommand,
  dumpCommand,
  ...topicCommands,
  ...groupCommands,
  ...transactionCommands,
  produceCommand,
  consumeCommand,
  exportCommand,
  importCommand,
  streamCommand,
  ...snapshotCommands,
  snapshotLoadCommand,
  accessCommand,
];

/** Every command, in the order of help and documentation. */
export const commands: readonly Command[] = [...tools, completionCommand(tools)];
