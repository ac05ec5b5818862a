import { expect } from 'chai';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { SteeredLog } from '../../../support/fakes/steered-log.ts';
import { maxMessageBytes, ReplicaRig, testStore } from '../../../support/rigs/replica-rig.ts';
import { until } from '../../../support/until.ts';

describe('a table whose login may not read the settings of its topic', () => {
  let rig: ReplicaRig;

  async function start(isAllowed: boolean) {
    const topic = new MemoryLog('topic');
    await topic.create({ partitions: 1, maxMessageBytes });
    topic.appendForeign(0, Buffer.from('a'), Buffer.from('1'), 1);
    const log = new SteeredLog(topic);
    log.describedAs = { cleanupPolicy: undefined };
    rig = new ReplicaRig({ store: testStore(), retention: { isAllowed, option: 'ALLOW_RETENTION=true' }, log });
    await rig.run();
    const table = rig.table({ valueBytesMax: 1_000, readTimeoutMs: 1_000, writeTimeoutMs: 1_000 });
    const write = () =>
      Promise.resolve()
        .then(() => table.writes.write({ key: Buffer.from('b'), value: Buffer.from('2') }, 'logged'))
        .then(
          () => 'written',
          ({ code, detail }) => `${code}: ${detail}`,
        );
    return { table, write };
  }

  afterEach(() => rig.replica.stop());

  it('serves reads, and refuses writes until the login has the right', async () => {
    const { table, write } = await start(false);
    expect((await table.read(Buffer.from('a')))?.found?.latin1).to.equal('1');
    expect(await write()).to.match(/^read_only: .*DescribeConfigs.*ALLOW_RETENTION=true/);
    rig.log.describedAs = {};
    await until(() => rig.replica.follower.whyNoWrites === undefined, { pause: () => rig.clock.pass(62_000) });
    expect(await write()).to.equal('written');
  });

  it('takes writes if retention is allowed', async () => {
    expect(await (await start(true)).write()).to.equal('written');
  });
});
