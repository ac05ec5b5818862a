import { kafkaCommand } from '../command.ts';
import { sizeFlags } from './size-flags.ts';

export const sizeCommand = kafkaCommand({
  path: ['size'],
  summary: 'print the memory that a node needs for a topic, or the number of nodes for a given memory',
  takes: 'TOPIC',
  flags: sizeFlags,
  notes: [
    "Reads the whole topic, because offsets do not tell the number of keys. It keeps a sample of the keys in a table like a node's, and scales that table's memory. It joins no group and writes nothing.",
    "It takes a node's variables and CONFIG_FILE. The result leaves out columns, SQL and other tables. See docs/PRODUCTION.md.",
  ],
  examples: ['bitacora size orders --indexes customer,status+total', 'bitacora size orders --memory 4GiB'],
  run: async (input, context) => (await import('./size.ts')).size(input, context),
});
