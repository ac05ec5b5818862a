import { Random } from '../protocol/mutations.ts';
import { Cluster } from './cluster.ts';
import type { Stage } from './stage.ts';
import { Topic } from './topic.ts';

interface Scenario {
  /** Foreign records add this to their numbers. A fraction shows leaked types, but only equal types let rows leak. */
  readonly fraction: number;
}

/** All tokens but `app` may read the same records, and so share a SQL process. */
const rights = {
  app: ['admin'],
  part: ['sql', 'read:events/a', 'history:events/a'],
  wider: ['sql', 'read:events/a', 'history:events'],
  narrower: ['sql', 'read:events/a', 'history:events/a1'],
  reader: ['sql', 'read:events/a'],
};
const settings = `SET bitacora.consistency = 'linearizable'`;

/** Lets all tokens run ever narrower statements over a growing log, and returns all faults that they show. */
export async function runKeptReads(stage: Stage, { fraction }: Scenario, seed: number): Promise<readonly string[]> {
  const random = new Random(seed);
  const topic = await Topic.create(stage, `kept-reads-${seed}`, 1, { 'cleanup.policy': 'delete' });
  const environment = { BROKER_LIST: stage.broker.brokerList };
  const cluster = new Cluster({ size: 1, shard: false, environment, rights });
  const rows: { key: string; n: number }[] = [];
  const faults: string[] = [];
  const append = async (): Promise<void> => {
    const added = ['a1', 'a2', 'b'].map((key) => ({ key, n: 1 + random.below(9) + (key === 'b' ? fraction : 0) }));
    rows.push(...added);
    await topic.produce(added.map(({ key, n }) => ({ key, value: JSON.stringify({ n, pad: 'x'.repeat(50_000) }) })));
  };
  const expectedFor = (token: string, least: number): string => {
    if (token === 'narrower' || token === 'reader') return 'E ERROR 42501';
    const own = rows.filter(({ key, n }) => n >= least && (token === 'app' || key !== 'b'));
    return `D ${own.map(({ n }) => n.toFixed(token === 'app' && fraction > 0 ? 1 : 0))}.`;
  };
  try {
    for (let i = 0; i < 10; i += 1) await append();
    cluster.set(cluster.configFile({ tables: { events: { topic: topic.name, rows: 'records', memoryMax: '1MiB' } } }));
    await cluster.start([0]);
    for (const least of [1, 3, 5]) {
      const text = `SELECT string_agg(n::text, ',' ORDER BY _offset) || '.' FROM events WHERE n >= ${least}`;
      for (const token of Object.keys(rights)) {
        const doors = cluster.doors(0, token);
        const lines = await doors.sql(`${settings}; ${text}`);
        const overHttp = await doors.ok<{ rows: string[][] }>('POST', '/rpc/sql', { body: { sql: text } }).then(
          (result) => `D ${result.rows}`,
          (error) => (/got 403/.test(`${error}`) ? 'E ERROR 42501' : `${error}`),
        );
        const expected = expectedFor(token, least);
        if (overHttp === expected && lines.some((line) => line.startsWith(expected))) continue;
        faults.push(`FAULT the result is wrong: token "${token}": ${text}\n${lines} and ${overHttp}, not ${expected}`);
      }
      await append();
    }
  } finally {
    await cluster.remove();
    await topic.remove();
  }
  return [...faults, ...cluster.failures];
}
