import { freePort } from '../test/support/kafka/ports.ts';
import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import type { Bench, Measure } from './bench.ts';
import { Contender } from './contender.ts';
import { alternate, ratio } from './rounds.ts';
import type { FiltersRequest, FiltersResult, FiltersTask } from './watch-filters-contender.ts';
import type { WholeNodeTask, WholeNodeUp } from './whole-node-contender.ts';

const answerWithinMs = 120_000;
const watchers = 10_000;
const changes = 50_000;
const loads = [
  { customers: 10 * watchers, what: 'one change in ten concerns a watcher' },
  { customers: watchers, what: 'each change concerns a watcher' },
];

/** The changes per second of a node with many live queries, beside one that nobody watches. */
export async function measureFilters({ kafka, profileFolder }: Parameters<Bench['run']>[0]): Promise<Measure[]> {
  const contenders: Contender[] = [];
  const start = async (count: number): Promise<(request: FiltersRequest) => Promise<number>> => {
    const broker = await kafka();
    const topic = freshTopicName('bench-filters');
    await createTopic(broker, topic, { config: { 'cleanup.policy': 'compact' } });
    const avroPort = await freePort();
    const environment = { BROKER_LIST: broker.brokerList, KAFKA_TOPIC: topic, AVRO_PORT: String(avroPort) };
    const node = new Contender('whole-node-contender.ts', { environment } satisfies WholeNodeTask, profileFolder);
    contenders.unshift(node);
    const { port } = await node.next<WholeNodeUp>(answerWithinMs);
    const loader = new Contender('watch-filters-contender.ts', {
      port,
      avroPort,
      watchers: count,
    } satisfies FiltersTask);
    contenders.unshift(loader);
    await loader.next(answerWithinMs);
    return async (request) => (await loader.ask<FiltersResult>(request, answerWithinMs)).perSecond;
  };
  try {
    const alone = await start(0);
    const watched = await start(watchers);
    const measures: Measure[] = [];
    for (const { customers, what } of loads) {
      const runs = { alone: () => alone({ changes, customers }), watched: () => watched({ changes, customers }) };
      // The first round warms up, and gives every key a former value.
      await alternate(1, runs);
      const results = await alternate(3, runs);
      const by = `${watchers.toLocaleString('en-US')} equality filters, ${what}`;
      measures.push(
        { what: 'no watcher: changes', unit: 'per second', rounds: results.alone },
        { what: `${by}: changes`, unit: 'per second', rounds: results.watched },
        ratio(`${by} / no watcher`, results.watched, results.alone, { atLeast: 0.5 }),
      );
    }
    return measures;
  } finally {
    for (const contender of contenders) await contender.end();
  }
}
