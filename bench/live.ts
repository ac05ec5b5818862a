import type { Kafka } from '../test/support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import { NodeProcess } from '../test/support/nodes/node-process.ts';
import { current } from '../test/support/nodes/release.ts';
import type { Bench, BenchContext, Measure } from './bench.ts';
import { byteLoop, httpAnswerEnd } from './byte-loop.ts';
import type { LoadResult } from './closed-loop.ts';
import { Contender, profileFlags } from './contender.ts';
import type { LiveRequest, LiveRound, LiveTask } from './live-contender.ts';
import type { Stops } from './query-stage.ts';
import { buildNames, forBuilds, type PartContext } from './release/part.ts';
import { alternate, ratio } from './rounds.ts';

const answerWithinMs = 180_000;
const load = { clients: 1_000, queries: 100, rows: 100_000, writesPerSecond: 1_000 };
const aim = { atMost: 100 };
/**
 * One client shows how long a look-up waits for the thread. Pipelines show how much of a busy thread is left for
 * look-ups.
 */
const lookUpLoads = {
  'one client': { connections: 1, inFlight: 1 },
  pipelines: { connections: 8, inFlight: 32 },
};

type LookUpLoad = (typeof lookUpLoads)[keyof typeof lookUpLoads];

/** A node with its live clients. Each query is the latest 20 rows of one of 100 rooms, and has ten clients. */
interface LiveStage {
  round(request: LiveRequest): Promise<LiveRound>;
  /** Looks keys up during a round in which each write changes a result. */
  lookUps(load: LookUpLoad, seconds: number): Promise<LoadResult>;
}

export const live: Bench = {
  name: 'live',
  about:
    'from a write to its live result, with 1,000 clients on 100 different indexed queries and 1,000 writes a second',
  run: measureLiveResults,
};

/** Starts `program` on a new topic, and connects the clients. */
export async function startLiveStage(kafka: Kafka, program: readonly string[], stops: Stops): Promise<LiveStage> {
  const topic = freshTopicName('bench-live');
  await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
  const environment = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, INDEXES: 'room+n' };
  const node = await NodeProcess.start(environment, [], { program });
  let clients: Contender | undefined;
  stops.push(async () => {
    await clients?.end();
    await node.stop();
  });
  const { port, avroPort } = await node.ready();
  clients = new Contender('live-contender.ts', { ...load, port, avroPort } satisfies LiveTask);
  await clients.next(answerWithinMs);
  const round = (request: LiveRequest): Promise<LiveRound> => clients.ask(request, answerWithinMs);
  const requests = Array.from({ length: 1_000 }, (_, i) =>
    Buffer.from(`GET /rpc?key=row${(i * 97) % load.rows} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`),
  );
  const server = { port, answerEnd: httpAnswerEnd, requestsOf: () => requests, staysAwake: false };
  return {
    round,
    async lookUps(lookUps, seconds) {
      const [result] = await Promise.all([
        byteLoop({ ...server, ...lookUps, durationMs: 1_000 * seconds }),
        round({ seconds, newsEvery: 1, isUnchecked: true }),
      ]);
      return result;
    },
  };
}

function measuresOf(title: string, rounds: readonly LiveRound[], hasAim: boolean): Measure[] {
  const measure = (what: string, unit: Measure['unit'], name: keyof LiveRound): Measure => ({
    what: `${title}: ${what}`,
    unit,
    rounds: rounds.map((round) => round[name]),
  });
  return [
    measure('from a write to its result, p50', 'ms', 'p50Ms'),
    { ...measure('from a write to its result, p99', 'ms', 'p99Ms'), ...(hasAim && { aim }) },
    measure('from a write to its acknowledgement, p99', 'ms', 'writeP99Ms'),
    measure('writes', 'per second', 'writesPerSecond'),
    measure('results that clients got', 'per second', 'resultsPerSecond'),
    measure('the main thread in live queries', 'processors', 'share'),
  ];
}

async function measureLiveResults({ kafka, profileFolder, quick }: BenchContext): Promise<Measure[]> {
  const stops: Stops = [];
  try {
    const stage = await startLiveStage(await kafka(), [...profileFlags(profileFolder), ...current.program], stops);
    const measures: Measure[] = [];
    for (const [title, newsEvery] of Object.entries({ 'one write in ten': 10, 'each write': 1 })) {
      const rounds: LiveRound[] = [];
      while (rounds.length < (quick ? 3 : 6)) rounds.push(await stage.round({ seconds: quick ? 3 : 6, newsEvery }));
      // The first round warms up.
      measures.push(...measuresOf(`${title} changes a result`, rounds.slice(1), true));
    }
    return measures;
  } finally {
    await Promise.allSettled(stops.map((stop) => stop()));
  }
}

/** The part of `bench -- release` in which each write changes a result. It also shows what that leaves for look-ups. */
export async function* livePart({
  kafka,
  builds,
  stops,
}: Pick<PartContext, 'kafka' | 'builds' | 'stops'>): AsyncGenerator<Measure[]> {
  const broker = await kafka();
  const stages = await forBuilds((name) => startLiveStage(broker, builds[name].program, stops));
  const [ours, old] = buildNames;
  const inTurns = <T>(rounds: number, run: (stage: LiveStage) => Promise<T>) =>
    alternate(rounds, { [ours]: () => run(stages[ours]), [old]: () => run(stages[old]) });
  // This round warms up. V8 needs over ten seconds to compile a node's way of live results, so those are measured last.
  await inTurns(1, (stage) => stage.lookUps(lookUpLoads['one client'], 4));
  for (const [kind, lookUps] of Object.entries(lookUpLoads)) {
    const results = await inTurns(3, (stage) => stage.lookUps(lookUps, 1));
    const title = `look-ups of ${kind} beside live results`;
    const rates = (name: typeof ours | typeof old): number[] => results[name].map(({ perSecond }) => perSecond);
    yield [
      ...buildNames.flatMap((name): Measure[] => [
        { what: `${title}: ${name}`, unit: 'per second', rounds: rates(name) },
        { what: `${title}: ${name}, p99`, unit: 'µs', rounds: results[name].map(({ p99Us }) => p99Us) },
      ]),
      ratio(`${title}: ${ours} / ${old}`, rates(ours), rates(old)),
    ];
  }
  const rounds = await inTurns(3, (stage) => stage.round({ seconds: 2, newsEvery: 1 }));
  yield buildNames.flatMap((name) => measuresOf(`live results, ${name}`, rounds[name], name === ours));
}
