import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type FormatName, SchemaFiles, tableFormat } from '../../../../../src/formats/formats.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { HeldLog, type NodeOptions, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { sampleSchemas } from '../../../../support/samples/encoded-samples.ts';

describe('a Protobuf key whose fields all have their defaults, and which so has no bytes', () => {
  const schemaFiles = new SchemaFiles(sampleSchemas);
  const orderKey = 'protobuf/shop.OrderKey';
  let folder: string;
  let log: HeldLog;
  let node: TestNode;

  async function start(key: FormatName, options: NodeOptions = {}): Promise<void> {
    const format = tableFormat({ topic: 'test', key, value: 'json', registry: undefined, schemaFiles });
    node = await startReadyNode({ log, partitions: 1, format, ...options });
    await node.table.keys.finder?.ready(true);
  }

  const read = async (path: string) => (await ask(node, 'GET', path)).json();
  const put = (headers = {}) => ask(node, 'PUT', '/rpc?key=0&value=9', { headers });

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-empty-key-'));
    log = new HeldLog('test');
    // The log must outlive each node.
    log.drain = async () => {};
    await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    for (const [key, value] of Object.entries({ '': '0', '0801': '1' })) {
      await log.append({ partition: 0, key: Buffer.from(key, 'hex'), value: Buffer.from(value), timestampMs: 1 });
    }
  });
  afterEach(async () => {
    await node.stop();
    await rm(folder, { recursive: true });
  });

  it('is read, written and deleted like any other', async () => {
    await start(orderKey);
    expect(await read('/rpc?key=0')).to.include({ key: '{}', value: 0 });
    expect((await put({ 'If-None-Match': '*' })).status).to.equal(412);
    expect((await ask(node, 'DELETE', '/rpc?key=0')).status).to.equal(200);
    expect((await read('/rpc?key=0')).code).to.equal('key_not_found');
    expect((await put({ 'If-None-Match': '*' })).status).to.equal(200);
    expect(node.table.recall(Buffer.alloc(0))?.found?.latin1).to.equal('9');
  });

  it('is listed once by scans and watches whose first page ends with it', async () => {
    await start(orderKey);
    for (const order of ['bytes', 'key']) {
      const first = await read(`/rpc/scan?order=${order}&limit=1`);
      expect(first).to.nested.include({ 'entries[0].value': 0, after: '' });
      expect(await read(`/rpc/scan?order=${order}&limit=1&after=`)).to.nested.include({ 'entries[0].value': 1 });
    }
    const request = { keys: { prefix: Buffer.alloc(0) }, limit: 1, waitMs: 0 };
    const first = await node.table.watch({ ...request, after: 'start' });
    const second = await node.table.watch({ ...request, after: first.position });
    expect([...first.changes, ...second.changes].map(({ record }) => record.latin1)).to.deep.equal(['0', '1']);
  });

  it('is in snapshots, and is neither lost nor kept by mistake when the key format changes', async () => {
    const snapshots = { path: join(folder, 'test.snapshot'), intervalMs: 3_600_000 };
    const found: unknown[] = [];
    for (const key of ['bytes', orderKey, orderKey, 'bytes'] as const) {
      if (found.length > 0) await node.stop();
      await start(key, { snapshots });
      found.push([node.table.replica.status().startedFrom?.place, ((await read('/rpc/scan')).entries as []).length]);
    }
    expect(found).to.deep.equal([
      ['beginning', 1],
      ['beginning', 2],
      ['snapshot', 2],
      ['beginning', 1],
    ]);
  });

  it('is refused in other formats', async () => {
    await start('string');
    expect((await ask(node, 'PUT', '/rpc?key=&value=9')).json().code).to.equal('key_empty');
  });
});
