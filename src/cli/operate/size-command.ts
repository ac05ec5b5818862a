import { byteSize } from '../../runtime/options/quantities.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import { schemaPathOption } from '../../server/config/format-options.ts';
import { options } from '../../server/config/options.ts';
import { registryOptions } from '../../server/config/registry-options.ts';
import { kafkaCommand } from '../command.ts';

const guessed = 'Default: what CONFIG_FILE says of the table, or else a guess.';

const sizeFlags = {
  memory: {
    type: byteSize(1),
    help: 'The memory of one machine or container. The command then prints how many such nodes the table needs.',
  },
  replicas: { ...options.replicas, defaultNote: '2', help: 'With --memory, how many nodes keep each partition.' },
  sample: {
    type: byteSize(2 ** 20),
    default: '64MiB',
    help: 'About how much memory the sample may take, unless it needs more to pack its values. A larger sample gives a narrower range.',
  },
  json: { help: 'Print JSON.' },
  keyFormat: { ...options.keyFormat, help: `How keys are written. ${guessed}` },
  valueFormat: { ...options.valueFormat, help: `How values are written. ${guessed}` },
  indexes: options.indexes,
  types: options.types,
  keep: options.keep,
  keepFields: options.keepFields,
  pack: options.pack,
  orderedIndex: options.orderedIndex,
  allowRetention: options.allowRetention,
  defaults: options.defaults,
  ...schemaPathOption,
  ...registryOptions,
} as const;

export type SizeFlags = ValuesOf<typeof sizeFlags>;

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
