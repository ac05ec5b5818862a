import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic } from '../../support/kafka/topics.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';
import { until } from '../../support/until.ts';

const keys = Array.from({ length: 60 }, (_, i) => `key-${i + 10}`);
const topic = 'flipped';
/** Several segments, which compaction leaves alone. */
const config = {
  'cleanup.policy': 'compact',
  'segment.bytes': '10000',
  'max.message.bytes': '5000',
  'min.compaction.lag.ms': '3600000',
};

describe('a node whose broker has a flipped bit in a closed segment', function () {
  this.timeout(120_000);
  let dataDir: string;
  let brokerPort: number;
  let node: NodeProcess;
  let path: string;
  let sound: Buffer;

  async function restart(more: Record<string, string> = {}): Promise<void> {
    await node?.stop();
    node = await NodeProcess.start({ DATA_DIR: dataDir, BROKER_PORT: String(brokerPort), KAFKA_TOPIC: topic, ...more });
  }
  const put = (key: string) => node.fetch(`/rpc?key=${key}`, { method: 'PUT', body: 'v'.repeat(500) });
  const missingKeys = async (): Promise<string[]> => {
    const statuses = await Promise.all(keys.map(async (key) => (await node.fetch(`/rpc?key=${key}`)).status));
    return keys.filter((_, i) => statuses[i] !== 200);
  };

  before(async () => {
    dataDir = await mkdtemp(join(tmpdir(), 'bitacora-flipped-'));
    brokerPort = await freePort();
    await restart({ KAFKA_TOPIC: 'other' });
    await node.ready();
    await createTopic({ how: 'embedded', brokerList: `localhost:${brokerPort}` }, topic, { config });
    await restart();
    await node.ready();
    for (const key of keys) expect((await put(key)).status).to.equal(200);
    const folder = join(dataDir, 'log', `${topic}-0`);
    const segments = (await readdir(folder)).filter((name) => name.endsWith('.log')).sort();
    expect(segments).to.have.length.above(2);
    path = join(folder, segments[0]!);
    sound = await readFile(path);
  });
  beforeEach(async () => {
    await node.stop();
    const damaged = Buffer.from(sound);
    damaged[damaged.indexOf('key-13') + 100]! ^= 1;
    await writeFile(path, damaged);
  });
  after(async () => {
    await node?.kill();
    await rm(dataDir, { recursive: true, force: true });
  });

  it('names the file and the cure, refuses writes, and recovers when the file is restored', async () => {
    await restart();
    await node.live();
    const status = await until(async () => {
      const found = await node.status();
      return found.reason?.includes(path) ? found : undefined;
    });
    expect(status).to.include({ status: 'not ready', state: 'refused' });
    expect(status.reason).to.include('ACCEPT_DATA_LOSS=true');
    const refused = await put('late');
    expect(refused.status).to.equal(503);
    expect(await refused.text()).to.include(path);

    await writeFile(path, sound);
    await node.ready();
    expect(await missingKeys()).to.deep.equal([]);
    expect((await put('late')).status).to.equal(200);
  });

  it('loses only the damaged record with ACCEPT_DATA_LOSS, which is needed once', async () => {
    await restart({ ACCEPT_DATA_LOSS: 'true' });
    await node.ready();
    expect(node.output).to.include(`${path}.damaged`);
    expect(await missingKeys()).to.deep.equal(['key-13']);
    await restart();
    await node.ready();
    expect(await missingKeys()).to.deep.equal(['key-13']);
    expect((await put('key-13')).status).to.equal(200);
    expect(await missingKeys()).to.deep.equal([]);
  });
});
