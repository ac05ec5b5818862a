import { expect } from 'chai';
import { Cluster } from '../../support/model/cluster.ts';
import { Stage } from '../../support/model/stage.ts';
import { Topic } from '../../support/model/topic.ts';
import { WireClient } from '../../support/postgres-clients/wire-client.ts';

describe('an open result from a kept read of the log', function () {
  this.timeout(120_000);
  let stage: Stage;
  const topics: Topic[] = [];
  let cluster: Cluster;
  let client: WireClient;

  // DuckDB gets 240 MiB, which is enough for either topic, but not for both.
  before(async () => {
    stage = await Stage.start();
    for (const [name, megabytes] of Object.entries({ a: 90, b: 165 })) {
      const topic = await Topic.create(stage, name, 1, { 'cleanup.policy': 'delete' });
      topics.push(topic);
      for (let n = 0; n < megabytes; n += 1) {
        await topic.produce(Array(100).fill({ value: JSON.stringify({ n, pad: 'x'.repeat(10_000) }) }));
      }
    }
    const environment = { BROKER_LIST: stage.broker.brokerList, BITACORA_SQL_MEMORY_MAX: '768MiB' };
    const [a, b] = topics.map(({ name }) => ({ topic: name, rows: 'records', memoryMax: '1MiB' }));
    cluster = new Cluster({ size: 1, shard: false, environment });
    cluster.set(cluster.configFile({ tables: { a, b } }));
    await cluster.start([0]);
    client = await WireClient.start(cluster.doors(0).ports.sql!);
  });
  after(async () => {
    client?.socket.destroy();
    await cluster?.remove();
    await Promise.all(topics.map((topic) => topic.remove()));
    await stage?.stop();
  });

  it('leaves the memory of the rows and columns that it does not need to other statements [release]', async () => {
    const whole = (table: string): string => `(select max(n + length(pad)) from ${table})`;
    await client.query(`set bitacora.records = 'complete'; select ${whole('a')}; begin`);
    await client.query('declare narrow cursor for select n from a; fetch narrow');
    await client.query('declare short cursor for select pad from a where n = 0; fetch short');
    const lines = await client.query(`select ${whole('b')}; move all narrow; move all short`);
    expect(lines, `${lines}`).to.include.members(['D 10164', 'C MOVE 8999', 'C MOVE 99']);
  });
});
