import { accessCommand } from './access-command.ts';
import { brokerCommand } from './broker-command.ts';
import type { Command } from './command.ts';
import { completionCommand } from './completion-command.ts';
import { configCommand } from './config-command.ts';
import { consumeCommand } from './consume-command.ts';
import { dataCommands } from './data-commands.ts';
import { doctorCommand } from './doctor-command.ts';
import { dumpCommand } from './dump-command.ts';
import { exploreCommand } from './explore-command.ts';
import { exportCommand } from './export-command.ts';
import { groupCommands } from './group-commands.ts';
import { historyCommand } from './history-command.ts';
import { importCommand } from './import-command.ts';
import { loadCommand } from './load-command.ts';
import { mcpCommand } from './mcp-command.ts';
import { produceCommand } from './produce-command.ts';
import { queryCommand } from './query-command.ts';
import { rehomeCommand } from './rehome-command.ts';
import { snapshotCommands } from './snapshot-commands.ts';
import { snapshotLoadCommand } from './snapshot-load.ts';
import { sqlCommand } from './sql-command.ts';
import { startCommand } from './start-command.ts';
import { statusCommand } from './status-command.ts';
import { streamCommand } from './stream-command.ts';
import { suggestCommand } from './suggest-command.ts';
import { topicCommands } from './topic-commands.ts';
import { transactionCommands } from './transaction-commands.ts';
import { typesCommand } from './types-command.ts';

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
  sqlCommand,
  historyCommand,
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
