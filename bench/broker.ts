import type { Reachable } from '../test/support/kafka/client.ts';
import { EmbeddedBroker } from '../test/support/kafka/embedded-broker.ts';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import type { Aim, Bench, Measure } from './bench.ts';
import type { BrokerLoadRequest, BrokerLoadResult, BrokerLoadTask } from './broker-load-contender.ts';
import { Contender } from './contender.ts';
import { KafkaProcess } from './kafka-process.ts';
import { producerP99Ms } from './perf-tools.ts';
import { type ProcessUse, useOf } from './process-use.ts';
import { alternate, ratio } from './rounds.ts';

const rounds = 3;
const loadRounds = 9;
const summaryRounds = 5;
const roundMs = 1_000;
const loadTimeoutMs = 60_000;
const loads = [
  { name: '100 B', valueBytes: 100 },
  { name: '1 KB', valueBytes: 1_000 },
];
/** Until the compilers are done with the server's code. Java's take about ten million records. */
const warmUpMs = { embedded: { produce: 3_000, fetch: 3_000 }, kafka: { produce: 20_000, fetch: 8_000 } };
/** Far below what either broker can take: how long an acknowledgement takes when nothing queues. */
const calm = { recordBytes: 100, records: 30_000, rate: 10_000 };
/** As Kafka's default is; the flags of tests have it look for something to compact all the time. */
const brokerFlags = ['--compaction-interval-ms', '15000'];

type Server = Reachable & { readonly how: 'embedded' | 'maven'; readonly pid: number | undefined };

export const broker: Bench = {
  name: 'broker',
  about: 'the embedded broker against Kafka: one producer with acks=all, then one consumer',
  async run({ kafka: shared, summary }) {
    if (summary) return summaryRates(await shared());
    const startup = await alternate(rounds, { embedded: embeddedStartupMs, kafka: kafkaStartupMs });
    const servers: (EmbeddedBroker | KafkaProcess)[] = [];
    try {
      const embedded = await EmbeddedBroker.launch({ flags: brokerFlags });
      servers.push(embedded);
      const kafka = await KafkaProcess.launch();
      servers.push(kafka);
      await warmUp(embedded, warmUpMs.embedded);
      await warmUp(kafka, warmUpMs.kafka);
      const rates: Measure[] = [];
      for (const load of loads) rates.push(...(await throughput({ embedded, kafka }, load)));
      const latency = await calmLatency(embedded, kafka);
      return [
        ...rates,
        ...latency,
        { what: 'start-up: embedded', unit: 'ms', rounds: startup.embedded, aim: { atMost: 500 } },
        { what: 'start-up: Kafka', unit: 'ms', rounds: startup.kafka },
        ...memory('embedded', useOf(embedded.pid!), { atMost: 150 }),
        ...memory('Kafka', useOf(kafka.pid)),
      ];
    } finally {
      for (const server of servers) await server.stop();
    }
  },
};

/** Against the Kafka that the other benches of the summary have used. */
async function summaryRates(shared: Kafka): Promise<Measure[]> {
  const embedded = await EmbeddedBroker.launch({ flags: brokerFlags });
  const kafka = shared instanceof KafkaProcess ? shared : await KafkaProcess.launch();
  try {
    await warmUp(embedded, warmUpMs.embedded);
    await warmUp(kafka, warmUpMs.kafka);
    return await throughput({ embedded, kafka }, loads[0]!, summaryRounds);
  } finally {
    await embedded.stop();
    if (kafka !== shared) await kafka.stop();
  }
}

async function throughput(
  servers: Readonly<Record<'embedded' | 'kafka', Server>>,
  { name, valueBytes }: (typeof loads)[number],
  rounds = loadRounds,
): Promise<Measure[]> {
  const topic = freshTopicName('bench-broker');
  const clients: Contender[] = [];
  try {
    for (const server of [servers.embedded, servers.kafka]) clients.push(await clientOf(server, topic, valueBytes));
    const [embedded, kafka] = clients as [Contender, Contender];
    const measured = async (act: BrokerLoadRequest['act'], aim: Aim): Promise<Measure[]> => {
      const by = await alternate(rounds, {
        embedded: () => observed(servers.embedded, embedded, act),
        kafka: () => observed(servers.kafka, kafka, act),
      });
      return compared(`${act} ${name}`, by, aim);
    };
    return [...(await measured('produce', { atLeast: 1.5 })), ...(await measured('fetch', { atLeast: 1 }))];
  } finally {
    for (const client of clients) await client.end();
  }
}

async function clientOf(server: Server, topic: string, valueBytes: number): Promise<Contender> {
  await createTopic(server, topic);
  const port = Number(server.brokerList.split(':')[1]);
  const client = new Contender('./broker-load-contender.ts', { port, topic, valueBytes } satisfies BrokerLoadTask);
  await client.next(loadTimeoutMs);
  return client;
}

async function warmUp(server: Server, durations: Readonly<Record<BrokerLoadRequest['act'], number>>): Promise<void> {
  const client = await clientOf(server, freshTopicName('bench-broker'), loads[0]!.valueBytes);
  try {
    await client.ask({ act: 'produce', durationMs: durations.produce }, loadTimeoutMs);
    await client.ask({ act: 'fetch', durationMs: durations.fetch }, loadTimeoutMs);
  } finally {
    await client.end();
  }
}

interface Observed {
  readonly recordsPerSecond: number;
  /** Of the server, for each record. */
  readonly processorUs: number;
  /** How many processors the client has used. */
  readonly clientProcessors: number;
}

async function observed({ pid }: Server, client: Contender, act: BrokerLoadRequest['act']): Promise<Observed> {
  const before = useOf(pid!).processorUs;
  const request: BrokerLoadRequest = { act, durationMs: roundMs };
  const { records, durationMs, processorUs } = await client.ask<BrokerLoadResult>(request, loadTimeoutMs);
  return {
    recordsPerSecond: (records * 1_000) / durationMs,
    processorUs: (useOf(pid!).processorUs - before) / records,
    clientProcessors: processorUs / 1_000 / durationMs,
  };
}

function compared(what: string, by: Record<'embedded' | 'kafka', Observed[]>, aim: Aim): Measure[] {
  const rates = (of: Observed[]): number[] => of.map(({ recordsPerSecond }) => recordsPerSecond);
  const times = (of: Observed[]): number[] => of.map(({ processorUs }) => processorUs);
  const shares = (of: Observed[]): number[] => of.map(({ clientProcessors }) => clientProcessors);
  return [
    { what: `${what}: embedded`, unit: 'per second', rounds: rates(by.embedded) },
    { what: `${what}: Kafka`, unit: 'per second', rounds: rates(by.kafka) },
    ratio(`${what}: embedded / Kafka`, rates(by.embedded), rates(by.kafka), aim),
    { what: `${what}, processor time a record: embedded`, unit: 'µs', rounds: times(by.embedded) },
    { what: `${what}, processor time a record: Kafka`, unit: 'µs', rounds: times(by.kafka) },
    ratio(`${what}, processor time a record: Kafka / embedded`, times(by.kafka), times(by.embedded)),
    { what: `${what}, the client of embedded`, unit: 'processors', rounds: shares(by.embedded) },
    { what: `${what}, the client of Kafka`, unit: 'processors', rounds: shares(by.kafka) },
  ];
}

async function calmLatency(embedded: Server, kafka: Server): Promise<Measure[]> {
  const topic = freshTopicName('bench-broker');
  for (const server of [embedded, kafka]) await createTopic(server, topic);
  const p99Us = (server: Server) => async () => (await producerP99Ms(server, { topic, ...calm })) * 1_000;
  const p99 = await alternate(rounds, { embedded: p99Us(embedded), kafka: p99Us(kafka) });
  const at = `produce p99 at ${calm.rate.toLocaleString('en-US')} per second`;
  return [
    { what: `${at}: embedded`, unit: 'µs', rounds: p99.embedded },
    { what: `${at}: Kafka`, unit: 'µs', rounds: p99.kafka },
  ];
}

/** From the start of the process until it says that it listens. */
async function embeddedStartupMs(): Promise<number> {
  const startedMs = performance.now();
  const started = await EmbeddedBroker.launch({ flags: brokerFlags });
  const startupMs = performance.now() - startedMs;
  await started.stop();
  return startupMs;
}

async function kafkaStartupMs(): Promise<number> {
  const started = await KafkaProcess.launch();
  await started.stop();
  return started.startupMs;
}

function memory(name: string, { residentMb, residentMostMb }: ProcessUse, aim?: Aim): Measure[] {
  return [
    { what: `resident memory: ${name}`, unit: 'MB', rounds: [residentMb], ...(aim && { aim }) },
    { what: `resident memory, most: ${name}`, unit: 'MB', rounds: [residentMostMb] },
  ];
}
