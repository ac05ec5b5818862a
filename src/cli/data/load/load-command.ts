import { topicName } from '../../../runtime/options/option-types.ts';
import { UsageError } from '../../../runtime/options/read-options.ts';
import { command } from '../../command.ts';
import { load, loadFlags, loadHead } from './load.ts';
import { openTopic, topicFlags } from './topic-target.ts';

export const loadCommand = command({
  ...loadHead,
  flags: {
    ...loadFlags,
    topic: {
      type: topicName,
      help: 'Write straight to this Kafka topic, not through a node. It is created if it does not exist. The options below count only with this one.',
    },
    ...topicFlags,
  },
  notes: [
    'FILE has CSV, TSV, JSON lines or a JSON array, and may be gzipped; - is standard input. Each row becomes a JSON value in the format of the table.',
    'All rows are checked before the first is written. Readers see the rows as they arrive. If a load is interrupted, run it again.',
    'Nodes do not switch to a topic until its load with --topic has finished. See docs/FILES.md.',
  ],
  examples: [
    'bitacora load products.csv --key sku',
    'bitacora load products.csv --key sku --table products --sync --dry-run',
    'bitacora load flights.csv --row-numbers --null-value NA',
    'bitacora load products.csv.gz --key sku --topic products-2026-12-25',
  ],
  async run(input, context) {
    const { topic } = input.flags;
    const unused = (topic === undefined ? Object.keys(topicFlags) : ['node'])
      .map((name) => input.sources?.get(name))
      .find((source) => source?.startsWith('--'));
    if (unused !== undefined) {
      throw new UsageError(`${unused} has no effect ${topic === undefined ? 'without' : 'with'} --topic: remove it`);
    }
    await (topic === undefined ? load(input, context) : load(input, context, () => openTopic(topic, input, context)));
  },
});
