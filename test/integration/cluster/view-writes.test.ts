import { expect } from 'chai';
import { Cluster } from '../../support/model/cluster.ts';
import { Stage } from '../../support/model/stage.ts';
import { Topic } from '../../support/model/topic.ts';

const view = { table: 'notes', where: { company: { $claim: 'company' } }, fields: ['edits'] };
const user = { claims: { company: 'old' }, rights: ['read:mine', 'write:mine'] };
const headers = { 'Content-Type': 'application/merge-patch+json' };
const moved = { company: 'new', edits: -1 };

describe("an update through a view that races with the row's move to another company", () => {
  let stage: Stage;
  let topic: Topic;
  let cluster: Cluster;

  before(async () => {
    stage = await Stage.start();
    topic = await Topic.create(stage, 'moves', 3);
    const environment = { BROKER_LIST: stage.broker.brokerList };
    const logins = { issuer: stage.issuer, users: { user } };
    cluster = new Cluster({ size: 2, shard: false, environment, rights: { app: ['admin'] }, logins });
    const views = { mine: { ...view, update: { fields: ['edits'], nested: ['edits'] } } };
    cluster.set(cluster.configFile({ tables: { notes: { topic: topic.name, valueFormat: 'json' } }, views }));
    await cluster.start([0, 1]);
  });
  after(async () => {
    await cluster?.remove();
    await topic?.remove();
    await stage?.stop();
  });

  /**
   * Updates new rows at one node until they are gone, while the other node moves them. Each row moves after 0 to 3 of
   * its updates. The log must have exactly the acknowledged updates, and then the move.
   */
  async function race(updater: number, mover: number): Promise<void> {
    const keys = Array.from({ length: 40 }, (_, i) => `${updater}/${i}`);
    await topic.produce(keys.map((key) => ({ key, value: '{"company":"old","edits":0}' })));
    await cluster.catchUp();
    const raceFor = async (key: string, i: number): Promise<object[]> => {
      const log = [{ company: 'old', edits: 0 }];
      let move: Promise<unknown> | undefined;
      let hasMoved = false;
      for (let edits = 1; ; edits += 1) {
        const request = { query: { table: 'mine', key }, headers, body: { edits } };
        const isLate = hasMoved;
        const update = cluster.doors(updater, 'user').http('PATCH', '/rpc', request);
        if (edits > i % 4) {
          move ??= cluster
            .doors(mover)
            .ok('PUT', '/rpc', { query: { key }, body: moved })
            .finally(() => (hasMoved = true));
        }
        const { status, text } = await update;
        expect(status, `${key}: ${text}`).to.be.oneOf(isLate ? [404] : move === undefined ? [200] : [200, 404]);
        if (status === 404) break;
        log.push({ company: 'old', edits });
      }
      await move;
      return [...log, moved];
    };
    const expected = await Promise.all(keys.map(raceFor));
    await Promise.all([topic.read(), cluster.catchUp()]);
    for (const [i, key] of keys.entries()) {
      const log = topic.records.filter((each) => `${each.key}` === key).map(({ value }) => JSON.parse(`${value}`));
      expect(log, `the records of ${key}`).to.deep.equal(expected[i]);
      for (const number of cluster.numbers) {
        expect(await cluster.doors(number).ok('GET', '/rpc', { query: { key } })).to.deep.include({ value: moved });
      }
    }
  }

  it("never follows the move, as the table's first write and once the table has owners", async () => {
    await race(0, 1);
    await race(1, 0);
  });
});
