import { setTimeout as sleep } from 'node:timers/promises';
import { requireKcat, run, runWell } from '../test/support/conformance/program.ts';
import { createTopic, deleteTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import { Unavailable } from '../test/support/kafka/unavailable.ts';
import { Explored } from '../test/support/nodes/explored.ts';
import { type Build, current } from '../test/support/nodes/release.ts';
import { until } from '../test/support/until.ts';
import type { Bench, BenchContext, Measure } from './bench.ts';
import { ratio } from './rounds.ts';

const recordsAtOnce = 100_000;
const timeoutMs = 300_000;
/** Each is in one of 2,000 records. Each search has another word, so no earlier result helps it. */
const words = ['timeout', 'refused', 'aborted'] as const;

const filters = {
  /** The console's search box sends this. */
  $search: (word: string) => ({ $search: word }),
  $contains: (word: string) => ({ message: { $contains: word } }),
};

type Times = Record<'rows' | 'ready' | 'first' | 'second' | 'later', number>;

export const explore: Bench = {
  name: 'explore',
  about:
    '"bitacora explore" on JSON events of about 150 B without keys, against "kcat | jq"; EXPLORE_RECORDS sets how many',
  async run({ kafka, quick }) {
    const records = Number(process.env.EXPLORE_RECORDS ?? 1_000_000);
    return exploreMeasures(kafka, { 'this build': current }, records, quick ? 1 : 3);
  },
};

/**
 * Fills a topic, and searches it with `kcat | jq` and with each build. Each operator gets a new process. The aims and
 * `$search`, which the releases lack, are only for `current`.
 */
export async function exploreMeasures(
  kafka: BenchContext['kafka'],
  builds: Readonly<Record<string, Build>>,
  records: number,
  rounds: number,
): Promise<Measure[]> {
  await requireKcat();
  await run('jq', ['--version']).catch(() => Promise.reject(new Unavailable('there is no jq')));
  const broker = await kafka();
  const topic = freshTopicName('bench-explore');
  await createTopic(broker, topic, { partitions: 3 });
  for (let first = 0; first < records; first += recordsAtOnce) {
    const lines = Array.from({ length: Math.min(recordsAtOnce, records - first) }, (_, i) => eventAt(first + i));
    await runWell('kcat', ['-b', broker.brokerList, '-P', '-t', topic], { stdin: lines.join('\n'), timeoutMs });
  }
  const tools: number[] = [];
  const contenders = Object.entries(builds).flatMap(([name, build]) =>
    Object.entries(filters)
      .filter(([operator]) => build === current || operator === '$contains')
      .map(([operator, filter]) => ({ name, build, operator, filter, times: [] as Times[] })),
  );
  for (let round = 0; round < rounds; round += 1) {
    const { result, ms } = await timed(() => searchWithTools(broker.brokerList, topic, words[0]));
    check(result, 0, records);
    tools.push(ms);
    for (const { build, filter, times } of contenders) {
      times.push(await measure(build, filter, broker.brokerList, topic, records));
    }
  }
  await deleteTopic(broker, topic);
  const row = (what: string, each: number[]): Measure => ({
    what: `${records} records: ${what}`,
    unit: 'ms',
    rounds: each,
  });
  const measures = contenders.flatMap(({ name, build, operator, times }) => {
    const of = (step: keyof Times): number[] => times.map((each) => each[step]);
    const isOurs = build === current;
    const aim = isOurs ? { atLeast: 10 } : undefined;
    const fromClick = times.map(({ ready, first }) => ready + first);
    const opening = [
      { ...row(`${name}, from the click to the first rows`, of('rows')), ...(isOurs && { aim: { atMost: 2_000 } }) },
      row(`${name}, from the click until all are read`, of('ready')),
    ];
    return [
      ...(operator === '$contains' ? opening : []),
      row(`${name}, first ${operator}`, of('first')),
      row(`${name}, second ${operator} at once, for another word`, of('second')),
      row(`${name}, ${operator} when all columns are built`, of('later')),
      ratio(`kcat | jq / ${name}, reading all and the first ${operator}`, tools, fromClick),
      ratio(`kcat | jq / ${name}, first ${operator}`, tools, of('first'), aim),
      ratio(`kcat | jq / ${name}, ${operator} when all columns are built`, tools, of('later'), aim),
    ];
  });
  return [row('kcat | jq', tools), ...measures];
}

function eventAt(id: number): string {
  const outcome = words[id % 2_000] ?? 'served';
  const message = `request ${(id * 2_654_435_761) % 2 ** 32} for /products/${id % 9_973} ${outcome} after ${id % 997} ms`;
  return JSON.stringify({ id, service: `service-${id % 20}`, user: `user-${id % 50_000}`, status: 200, message });
}

/** Throws unless these are the ids of all records with the word. */
function check(ids: readonly number[], word: number, records: number): void {
  const expected = Array.from({ length: Math.ceil((records - word) / 2_000) }, (_, i) => word + 2_000 * i);
  if (ids.toSorted((a, b) => a - b).join() === expected.join()) return;
  throw new Error(
    `the search for "${words[word]}" has found ${ids.length} records, not the ${expected.length} with it`,
  );
}

async function searchWithTools(brokerList: string, topic: string, word: string): Promise<number[]> {
  const pipeline = `kcat -b "$1" -C -t "$2" -e -q | jq --arg word "$3" 'select(.message | contains($word)) | .id'`;
  const { stdout } = await runWell('sh', ['-c', pipeline, 'sh', brokerList, topic, word], { timeoutMs });
  return stdout.trim().split('\n').map(Number);
}

async function measure(
  build: Build,
  filter: (word: string) => object,
  brokerList: string,
  topic: string,
  records: number,
): Promise<Times> {
  const explored = await Explored.start([brokerList, '--port', '0'], {}, build.program);
  try {
    const clickedMs = performance.now();
    const opened = await timed(() => explored.open(topic));
    const { preview } = opened.result.json();
    if (!Array.isArray(preview) || preview.length === 0) throw new Error(`there are no rows: ${opened.result.text}`);
    let [table] = await explored.tables();
    for (; !table!.ready; [table] = await explored.tables()) {
      if (table!.state === 'refused' || performance.now() - clickedMs > timeoutMs) throw new Error(table!.reason);
      await sleep(50);
    }
    const ready = performance.now() - clickedMs;
    if (table!.keys !== records) throw new Error(`the table has ${table!.keys} of ${records} records`);
    const searchMs = async (word: number): Promise<number> => {
      const { result, ms } = await timed(() => search(explored, filter(words[word]!)));
      check(result, word, records);
      return ms;
    };
    const first = await searchMs(0);
    const second = await searchMs(1);
    // A search that goes by keys may leave a column incomplete. A count passes over all rows.
    await explored.ask('POST', '/rpc/query', { where: filter(words[1]), count: true });
    const isBuilt = async () => (await explored.tables())[0]!.columns?.every(({ complete }) => complete) ?? true;
    await until(isBuilt, { timeoutMs });
    return { rows: opened.ms, ready, first, second, later: await searchMs(2) };
  } finally {
    await explored.stop();
  }
}

async function search(explored: Explored, where: object): Promise<number[]> {
  const ids: number[] = [];
  let after: string | undefined;
  do {
    const query = { where, fields: ['id'], limit: 1_000, after };
    const answer = await explored.ask('POST', '/rpc/query', query);
    if (answer.status !== 200) throw new Error(answer.text);
    const page = answer.json() as { entries: { value: { id: number } }[]; after?: string };
    ids.push(...page.entries.map(({ value }) => value.id));
    after = page.after;
  } while (after !== undefined);
  return ids;
}

async function timed<T>(work: () => Promise<T>): Promise<{ result: T; ms: number }> {
  const startedMs = performance.now();
  const result = await work();
  return { result, ms: performance.now() - startedMs };
}
