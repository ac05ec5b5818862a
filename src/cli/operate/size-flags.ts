import { byteSize } from '../../runtime/options/quantities.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import { schemaPathOption } from '../../server/config/format-options.ts';
import { options } from '../../server/config/options.ts';
import { registryOptions } from '../../server/config/registry-options.ts';

const guessed = 'Default: what CONFIG_FILE says of the table, or else a guess.';

export const sizeFlags = {
  memory: {
    type: byteSize(1),
    help: 'The memory of one machine or container. The command then prints how many such nodes the table needs.',
  },
  replicas: { ...options.replicas, defaultNote: '2', help: 'With --memory, how many nodes keep each partition.' },
  placement: options.placement,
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
