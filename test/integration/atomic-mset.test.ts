import { expect } from 'chai';
import { Cluster } from '../support/model/cluster.ts';
import { Stage } from '../support/model/stage.ts';
import { Topic } from '../support/model/topic.ts';

describe('MSET at several nodes', () => {
  const rights = { app: ['admin'], part: ['read:*/own', 'write:*/own'], writer: ['write'], reader: ['read'] };
  let stage: Stage;
  let topic: Topic;
  let cluster: Cluster;

  before(async () => {
    stage = await Stage.start();
  });
  after(() => stage.stop());
  afterEach(async () => {
    await cluster.remove();
    await topic.remove();
  });

  async function start(partitions: number): Promise<void> {
    topic = await Topic.create(stage, `mset-${partitions}`, partitions);
    const environment = { BROKER_LIST: stage.broker.brokerList, KAFKA_TOPIC: topic.name };
    cluster = new Cluster({ size: 2, shard: false, environment, rights });
    await cluster.start([0, 1]);
  }

  /** Gives each key the value, and returns the first word of the reply. */
  function mset(node: number, token: keyof typeof rights, keys: readonly string[], value: string): Promise<string> {
    const reply = cluster.doors(node, token).redis.mset(keys.flatMap((key) => [key, value]));
    return reply.catch(({ message }: Error) => message.split(' ')[0]!);
  }

  it('writes no key if the token may not write one of them, at the owner and at another node', async () => {
    await start(1);
    for (const node of [0, 1]) {
      const own = [`own${node}a`, `own${node}b`];
      const values = () => cluster.doors(node).redis.mget(...own, 'other');
      expect(await mset(node, 'part', [...own, 'other'], '1')).to.equal('NOPERM');
      expect(await mset(node, 'reader', own, '1')).to.equal('NOPERM');
      expect(await values()).to.deep.equal([null, null, null]);
      for (const token of ['part', 'writer'] as const) {
        expect(await mset(node, token, own, token)).to.equal('OK');
        expect(await values()).to.deep.equal([token, token, null]);
      }
    }
  });

  it('writes no key if the keys lie in several partitions', async () => {
    await start(2);
    const keys = [...'abcdefgh'].map((letter) => `own${letter}`);
    expect(await mset(0, 'part', keys, '1')).to.equal('CROSSSLOT');
    await cluster.catchUp();
    expect(await cluster.doors(0).redis.dbsize()).to.equal(0);
  });
});
