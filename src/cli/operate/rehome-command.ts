import { type PartitionerName, partitioners } from '../../kafka/partitioner.ts';
import { oneOf } from '../../runtime/options/option-types.ts';
import { askNode, nodeFlags } from '../node-request.ts';
import { plainCommand } from '../plain-command.ts';
import { escaped, printableJson } from '../print/escapes.ts';
import { count } from './status-words.ts';

interface HomesJson {
  readonly partitioner: string;
  readonly partitions: number;
}

interface RehomedJson {
  readonly table: string;
  readonly before?: HomesJson;
  readonly after?: HomesJson;
  readonly removedRecords: number;
}

/** The timeout is long because the node takes over every partition, and a topic may have thousands. */
const timeoutMs = 300_000;

export const rehomeCommand = plainCommand({
  path: ['rehome'],
  summary: 'have all nodes write to partitions that were added, or by another partitioner',
  flags: {
    partitioner: {
      type: oneOf(...(Object.keys(partitioners) as PartitionerName[])),
      help: 'How nodes choose the partition of a key. Default: as they have agreed.',
    },
    removeOldRecords: {
      help: 'Write tombstones for the records that nodes have written for each other into the topic.',
    },
    ...nodeFlags,
  },
  notes: [
    'Nodes keep running, and their writes wait for a moment. Records stay where they are: the latest one of a key counts. You can repeat the command. It needs the right "admin".',
    'Keys that shared a partition by chance may not share one afterwards, as atomic batches need. Other consumers of the topic get the tombstones of --remove-old-records, whose keys begin with \\0bitacora/.',
  ],
  examples: ['bitacora rehome --table users', 'bitacora rehome --partitioner crc32'],
  async run({ flags }, { output }) {
    const query = { partitioner: flags.partitioner, removeOldRecords: String(Boolean(flags.removeOldRecords)) };
    const signal = AbortSignal.timeout(timeoutMs);
    const json = await askNode(flags, { method: 'POST', path: '/rehome', query, signal });
    if (flags.json) return output.line(printableJson(json));
    await output.write(escaped(Buffer.from(`${changesOf(JSON.parse(json))}\n`), 'terminal', '\n'));
  },
});

function changesOf({ table, before, after, removedRecords }: RehomedJson): string {
  const removed = `Wrote tombstones for ${count(removedRecords, 'old record')}. Kafka removes them when it compacts the topic.`;
  if (after === undefined && removedRecords > 0) return removed;
  if (after === undefined) return `Nothing changed: nodes follow the partitions of topic "${table}" by themselves.`;
  const [was, is] = [before, after].map(
    (homes) => homes && `${count(homes.partitions, 'partition')} by ${homes.partitioner}`,
  );
  const now = `Nodes write the keys of topic "${table}" to ${is}`;
  const homes =
    was === is ? `${now}, as before.` : `${now} from now on${was === undefined ? '' : `, in place of ${was}`}.`;
  return removedRecords === 0 ? homes : `${homes}\n${removed}`;
}
