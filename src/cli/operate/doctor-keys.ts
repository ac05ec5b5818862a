import type { NodeFacts } from '../../cluster/node-facts.ts';
import type { Brokers } from '../../kafka/connection/brokers.ts';
import { keyAt } from '../../kafka/read/single-fetch.ts';
import { unlessAborted } from '../../runtime/clock.ts';
import { escaped } from '../print/escapes.ts';
import { patienceMs } from './survey.ts';

const keyLengthMax = 80;

/**
 * Returns descriptions of some keys that have records in several partitions of the topic, such as
 * `"sku-7" (partitions 1 and 4)`. Nodes report only the partitions and offsets of these records, because anybody may
 * ask them. This function reads the keys from Kafka, so only a login that may read the topic sees them.
 */
export function splitKeyNames(brokers: Brokers, topic: string, facts: readonly NodeFacts[]): Promise<string[]> {
  const known = facts.map(({ splitExamples = {} }) =>
    Object.hasOwn(splitExamples, topic) ? splitExamples[topic]! : [],
  );
  const names = (known.find(({ length }) => length > 0) ?? []).map(async (places) => {
    const { partition, offset } = places[0]!;
    const reading = keyAt(brokers, { topic, partition, offset }).catch(() => undefined);
    const key = await unlessAborted(reading, AbortSignal.timeout(patienceMs));
    const name = key === undefined ? `the key at offset ${offset} of partition ${partition}` : `"${shown(key)}"`;
    const partitions = places.map((place) => place.partition).sort((a, b) => a - b);
    return `${name} (partitions ${new Intl.ListFormat('en-GB').format(partitions.map(String))})`;
  });
  return Promise.all(names);
}

function shown(key: Buffer): string {
  const characters = [...escaped(key, 'terminal').toString()];
  return characters.length > keyLengthMax ? `${characters.slice(0, keyLengthMax).join('')}…` : characters.join('');
}
