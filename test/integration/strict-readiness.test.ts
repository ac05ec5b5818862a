import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Message } from 'kafkajs';
import type { Trouble } from '../../src/runtime/troubles.ts';
import { TestIssuer } from '../support/fakes/issuer.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { eventually, until } from '../support/until.ts';

const recordOf = (name: string, ...more: object[]) => ({
  type: 'record',
  name,
  fields: [{ name: 'n', type: 'int' }, ...more],
});
/** Returns a value of `recordOf` in Confluent's framing. */
function framed(id: number, n = 7): Buffer {
  const bytes = Buffer.of(0, 0, 0, 0, 0, 2 * n);
  bytes.writeInt32BE(id, 1);
  return bytes;
}
const rows = (count: number, valueAt: (i: number) => Buffer, prefix = 'k'): Message[] =>
  Array.from({ length: count }, (_, i) => ({ key: `${prefix}${i}`, value: valueAt(i) }));
const status = (code: number) => (response: ServerResponse) => void response.writeHead(code).end();

describe(`a node on ${kafkaName} is strictly ready only when a first request works`, function () {
  this.timeout(60_000);
  let kafka: Kafka;
  let registry: ScriptedRegistry;
  let folder: string;
  const cleanUps: (() => unknown)[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-strict-'));
    registry = await scriptedRegistry();
    for (let id = 1; id < 10; id += 1) registry.answers[`schemas/ids/${id}`] = registered(recordOf(`R${id}`));
  });

  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
    await registry.stop();
    await rm(folder, { recursive: true });
  });

  /** Fills a topic, and returns the settings of its table. */
  async function table(records: Message[], settings: object = {}, partitions = 1): Promise<{ topic: string }> {
    const topic = freshTopicName('strict');
    await createTopic(kafka, topic, { partitions, config: { 'cleanup.policy': 'compact' } });
    if (records.length > 0) await produceRaw(kafka, topic, records);
    return { topic, keyFormat: 'string', valueFormat: 'registry', ...settings } as { topic: string };
  }

  /** Starts a node, and waits until it passes the check that is not strict. */
  async function start(file: object, own: Record<string, string> = {}): Promise<InProcessNode> {
    const { API_PORT = String(await freePort()) } = own;
    const path = join(folder, `${API_PORT}.json`);
    await writeFile(path, JSON.stringify(file));
    const node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      CONFIG_FILE: path,
      CLUSTER_NAME: freshTopicName('cluster'),
      DATA_DIR: folder,
      SCHEMA_REGISTRY_URL: registry.url,
      API_PORT,
      ...own,
    });
    cleanUps.push(() => node.end());
    return node.ready();
  }

  const json = async (node: InProcessNode, path: string) =>
    (await (await node.fetch(path)).json()) as Record<string, unknown>;
  const strictly = (node: InProcessNode) => json(node, '/health/ready?strict=true');
  const strictlyReady = (node: InProcessNode) =>
    eventually(async () => expect((await strictly(node)).reason).to.equal(undefined));

  /** Waits until exactly these tables lack a schema, and asserts that only the strict check fails. */
  async function expectLacking(node: InProcessNode, ...tables: string[]): Promise<void> {
    await eventually(async () => {
      const troubles = (await json(node, '/health/troubles')).troubles as Trouble[];
      const expected = tables.map((name) => `schema_unavailable ${name}`);
      expect(troubles.map(({ code, table }) => `${code} ${table}`)).to.have.members(expected);
    });
    expect(await strictly(node)).to.include({ status: 'not ready', readyUnlessStrict: true });
  }

  it('waits for each schema that a read needs, and then stays ready without the registry', async () => {
    const rare = [...rows(50, () => framed(1)), { key: 'rare', value: framed(2) }];
    const tables = {
      values: await table(rare, { indexes: ['n'] }),
      unordered: await table(rare, { orderedIndex: 'off', valueFormat: 'auto' }),
      records: await table(rare, { rows: 'records' }),
      filled: await table(rare, { newestSchema: true }),
      unframed: await table([{ key: 'rare', value: Buffer.of(14) }]),
      keys: await table([{ key: 'a', value: '1' }], { keyFormat: 'auto', valueFormat: 'json' }),
      overwritten: await table([...rare, ...rare.map((row) => ({ ...row, value: '1' }))], { valueFormat: 'auto' }),
    };
    const newer = recordOf('R2', { name: 'added', type: 'int', default: 5 });
    registry.answers[`subjects/${tables.filled.topic}-value/versions/latest`] = registered(newer, { id: 20 });
    registry.answers[`subjects/${tables.unframed.topic}-value/versions/latest`] = registered(recordOf('U'), { id: 21 });
    registry.isDown = true;
    const node = await start({ tables });
    await expectLacking(node, 'values', 'unordered', 'records', 'filled', 'unframed', 'keys');

    registry.isDown = false;
    await strictlyReady(node);
    registry.isDown = true;
    const read = (name: string, key = 'rare') => json(node, `/rpc?table=${name}&key=${key}`);
    for (const name of ['values', 'unordered', 'unframed']) expect((await read(name)).value).to.deep.equal({ n: 7 });
    expect((await read('filled')).value).to.deep.equal({ n: 7, added: 5 });
    expect(JSON.stringify((await read('records', '0:50')).value)).to.include('"n":7');
    expect(await read('keys')).to.include({ code: 'key_not_found' });
    expect(await json(node, '/rpc/query?table=values&where={"n":8}')).to.include({ index: 'n', examined: 0 });

    await produceRaw(kafka, tables.values.topic, [{ key: 'new', value: framed(3) }]);
    expect(await read('values', 'new&consistency=linearizable')).to.have.property('decodeError');
    expect(await strictly(node)).to.include({ status: 'ready' });
  });

  it('needs the schemas of a snapshot, and takes them from its disk if it has them', async () => {
    const file = { tables: { users: await table(rows(3, (i) => framed(1 + i))) } };
    // The schemas are versions of one subject, whose latest version the node keeps on its disk too.
    for (const id of [1, 2, 3]) registry.answers[`schemas/ids/${id}`] = registered(recordOf('R'));
    const latest = `subjects/${file.tables.users.topic}-value/versions/latest`;
    registry.answers[latest] = registered(recordOf('R'), { id: 3 });
    const own = { API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '600000' };
    const first = await start(file, own);
    await strictlyReady(first);
    await first.end();
    registry.isDown = true;
    const second = await start(file, own);
    await strictlyReady(second);
    for (const i of [0, 1, 2]) expect((await json(second, `/rpc?key=k${i}`)).value).to.deep.equal({ n: 7 });
    await second.end();
    await rm(join(folder, 'schemas'), { recursive: true });
    const third = await start(file, own);
    expect(JSON.stringify(await json(third, '/tables'))).to.match(/"startedFrom":[^,]*snapshot/);
    await expectLacking(third, 'users');
  });

  for (const code of [404, 403]) {
    it(`restarts without the registry if that has answered ${code} for the subjects of its tables`, async () => {
      const tables = {
        typed: await table(rows(3, () => framed(1))),
        plain: await table([{ key: 'a', value: '1' }], { keyFormat: 'auto', valueFormat: 'json' }),
      };
      const { typed, plain } = tables;
      for (const subject of code === 404 ? [] : [`${typed.topic}-value`, `${plain.topic}-key`, 'R1']) {
        registry.answers[`subjects/${subject}/versions/latest`] = status(code);
      }
      const own = { API_PORT: String(await freePort()) };
      const first = await start({ tables }, own);
      await strictlyReady(first);
      await first.end();
      registry.isDown = true;
      const second = await start({ tables }, own);
      await strictlyReady(second);
      expect((await json(second, '/rpc?key=k0')).value).to.deep.equal({ n: 7 });

      const newer = recordOf('R1', { name: 'added', type: 'int', default: 5 });
      registry.answers[`subjects/${typed.topic}-value/versions/latest`] = registered(newer, { id: 20 });
      registry.isDown = false;
      await until(async () => JSON.stringify(await json(second, '/rpc?key=k0')).includes('"added":5'), {
        timeoutMs: 30_000,
      });
    });
  }

  it('does not wait for values that only look framed, and asks for few of their schemas', async () => {
    const garbage = rows(3_000, (i) => framed(1_000 + i), 'garbage');
    const odd = rows(3, (i) => framed(100 + i), 'odd');
    registry.answers['schemas/ids/100'] = status(403);
    registry.answers['schemas/ids/101'] = status(422);
    registry.answers['schemas/ids/102'] = registered('no schema');
    const tables = {
      mostlyGarbage: await table([...garbage, ...rows(2, () => framed(1))], { valueFormat: 'auto' }),
      odd: await table([...odd, ...rows(3, () => framed(2))]),
    };
    const node = await start({ tables });
    await strictlyReady(node);
    expect(registry.asked.length).to.be.below(300);
    registry.isDown = true;
    for (const name of Object.keys(tables)) {
      expect((await json(node, `/rpc?table=${name}&key=k0`)).value).to.deep.equal({ n: 7 });
    }
  });

  it('waits if the registry fails for one schema or reference, or refuses those of most rows', async () => {
    const references = [{ name: 'Inner', subject: 'inner', version: 1 }];
    registry.answers['schemas/ids/2'] = status(500);
    registry.answers['schemas/ids/3'] = status(403);
    registry.answers['schemas/ids/4'] = registered(recordOf('Outer'), { references });
    registry.answers['subjects/inner/versions/1'] = status(500);
    const tables = {
      failing: await table(rows(5, (i) => framed(i === 0 ? 2 : 1))),
      refused: await table(rows(5, (i) => framed(i === 0 ? 1 : 3))),
      referring: await table(rows(5, (i) => framed(i === 0 ? 4 : 1))),
    };
    await expectLacking(await start({ tables }), 'failing', 'refused', 'referring');
  });

  it('has put keys that are numbers into their order', async () => {
    const node = await start({
      tables: { numbers: await table([{ key: Buffer.of(0, 0, 0, 1), value: framed(1) }], { keyFormat: 'int' }) },
    });
    await strictlyReady(node);
    expect(node.openTables.first.keys.finder!.isWhole).to.equal(true);
  });

  it('waits for the keys of an issuer, and fetches them although no JWT arrives', async () => {
    const issuer = await TestIssuer.start();
    cleanUps.push(() => issuer.stop());
    issuer.isDown = true;
    const accessFile = join(folder, 'access.txt');
    await writeFile(accessFile, 'users jwt:acme/sub read\n');
    const issuers = { acme: { url: issuer.url, audience: issuer.audience } };
    const node = await start({ accessFile, issuers, tables: { users: await table([]) } });
    await eventually(async () => expect((await strictly(node)).reason).to.include('keys of issuer "acme"'));
    await until(() => node.output.includes('cannot read the keys'));
    issuer.isDown = false;
    await strictlyReady(node);
    issuer.isDown = true;
    node.token = issuer.token();
    expect(await json(node, '/rpc?key=a')).to.include({ code: 'key_not_found' });
  });

  it('with SHARD, waits until each partition has a node [release]', async () => {
    const file = { tables: { users: await table([], {}, 2) } };
    const shared = { CLUSTER_NAME: freshTopicName('cluster'), REPLICAS: '1' };
    const first = await start(file, { ...shared, SHARD: '0/2' });
    await eventually(async () => expect((await strictly(first)).reason).to.include('serves partition'));
    const second = await start(file, { ...shared, SHARD: '1/2' });
    await strictlyReady(first);
    await second.end();
    await until(() => first.openTables.first.orphan !== undefined);
    expect(await strictly(first)).to.include({ status: 'ready' });
  });
});
