import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { problemsOf, reportText } from '../../../../src/cli/operate/status-report.ts';
import { skippedIn } from '../../../../src/cli/operate/status-skipped.ts';
import { parseTables } from '../../../../src/cli/operate/status-swaps.ts';
import { parseHealth } from '../../../../src/cluster/health.ts';
import { NamedView } from '../../../../src/query/named-view.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { ApplyCounters } from '../../../../src/table/replica/apply.ts';
import { SkippedRecords } from '../../../../src/table/replica/skipped.ts';
import { View } from '../../../../src/table/view.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { AccessFile, basic } from '../../../support/nodes/access-file.ts';
import { HeldLog, type NodeOptions, startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { until } from '../../../support/until.ts';

describe('records that a node skips', () => {
  let node: TestNode;
  afterEach(() => node?.stop());

  const append = async (count: number, key = Buffer.alloc(0)) => {
    const end = (await node.log.ends())[0]!.end + count;
    for (let i = 0; i < count; i += 1) {
      await node.log.append({ partition: 0, timestampMs: 1, key, value: Buffer.from('v') });
    }
    await until(() => node.table.status().partitions[0]!.position === end);
  };
  const table = async (headers = {}) =>
    ((await ask(node, 'GET', '/tables', { headers })).json().tables as Record<string, unknown>[])[0]!;
  const status = async () => {
    const { text } = await ask(node, 'GET', '/health/ready');
    const health = parseHealth(text)!;
    const nodes = [{ id: health.node, health, heardMs: 0, served: parseTables(text) }];
    const findings = { kafka: { brokers: [], partitions: [] }, controllers: undefined, nodes };
    return reportText(findings, problemsOf(findings)).replace(/\s+/g, ' ');
  };

  it('are in /tables, and in the log each time that there are ten times more', async () => {
    node = await startReadyNode({ valueBytesMax: 200_000 });
    expect(await table()).not.to.have.property('skipped');
    for (let i = 0; i < 12; i += 1) await append(1);
    await append(1, Buffer.alloc(100_000, 'k'));
    expect((await table()).skipped).to.include({ withoutKey: 12, keyTooLong: 1 });
    const lines = node.complaints.filter((line) => line.startsWith('skipped'));
    expect(lines.map((line) => /^skipped (.*?) (of more|in topic "test")/.exec(line)?.[1])).to.deep.equal([
      '1 record without a key',
      '10 records without a key',
      '12 records without a key and 1 record with a key',
    ]);
  });

  it('are a problem for "status" while the table is empty, and then a note', async () => {
    node = await startReadyNode();
    await append(3);
    expect(await status()).to.match(
      /^ ✗ Table "test" is empty .* skipped 3 records without a key .*rows: records.* primary key/,
    );
    await append(1, Buffer.from('k'));
    expect(await status()).to.match(/^All is well.* Note: Node \S+ has skipped 3 records without a key/);
  });

  it('are no problem if the table is empty because its keys were deleted', async () => {
    node = await startReadyNode();
    await append(1);
    await append(1, Buffer.from('k'));
    expect((await ask(node, 'DELETE', '/rpc?key=k')).status).to.equal(200);
    await until(() => node.table.rowCount === 0);
    expect(await status()).to.match(/^All is well.* Note: Node \S+ has skipped/);
  });

  it('are a problem with SHARD only if no node has a key', () => {
    const skipped = { withoutKey: 3, summary: '3 records without a key', advice: '' };
    const problems = (other: object) => {
      const pages = [{ skipped, empty: true }, other].map((test) => JSON.stringify({ tables: { test } }));
      return skippedIn(pages.map((page, i) => ({ id: `n${i}`, health: '', heardMs: 0, served: parseTables(page) })))
        .problems;
    };
    expect(problems({ empty: false })).to.deep.equal([]);
    expect(problems({ empty: true })).to.have.length(1);
  });

  it('are hidden from a token with prefixes', async () => {
    const file = new AccessFile({ admin: ['admin'], eu: ['read:test/eu:'] });
    try {
      node = await startReadyNode({ accessFile: file.path });
      await append(1);
      expect(await table(basic('admin'))).to.have.property('skipped');
      expect((await ask(node, 'GET', '/tables', { headers: basic('admin') })).text).to.include('table_empty');
      expect((await ask(node, 'GET', '/tables', { headers: basic('eu') })).text).not.to.match(/skipped|table_empty/);
    } finally {
      file.remove();
    }
  });

  it('are told to a query and to SQL, unless the client sees only some rows', async () => {
    const file = new AccessFile({ all: ['read'], eu: ['read:test/eu:'], viewer: ['read:some'] });
    try {
      const view = new NamedView({ name: 'some', where: '{}', fields: ['n'], relations: [] });
      node = await startReadyNode({ accessFile: file.path, views: [view] });
      await append(2);
      const said = async (user: string, parameters = '') => {
        const answer = await ask(node, 'GET', `/rpc/query?count=true${parameters}`, { headers: basic(user) });
        expect(answer.status, answer.text).to.equal(200);
        return JSON.stringify(answer.json().hints ?? []);
      };
      expect(await said('all')).to.match(/records_without_key.*left out 2 records.*--rows test:records/);
      const partial = [await said('eu'), await said('viewer', '&table=some'), await said('all', '&prefix=eu')];
      expect(partial).to.deep.equal(['[]', '[]', '[]']);
      expect(await new TableApi(node.table).feeds.facts()).to.include({ keylessCount: 2 });
    } finally {
      file.remove();
    }
  });

  it('are counted once, also after a start from a snapshot', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-skipped-'));
    try {
      const snapshots = { path: join(folder, 'snapshot'), intervalMs: 60_000 };
      // The log goes on taking records when the node has stopped.
      const log = Object.assign(new HeldLog('test'), { drain: async () => {} });
      const options: NodeOptions = { log, snapshots };
      node = await startReadyNode(options);
      await append(3);
      await node.stop();
      await node.log.append({ partition: 0, timestampMs: 1, key: Buffer.alloc(0), value: Buffer.from('v') });
      node = await startReadyNode(options);
      expect(await table()).to.nested.include({ 'startedFrom.place': 'snapshot', 'skipped.withoutKey': 4 });
      expect(node.table.keylessCountFor(View.all)).to.equal(4);
      expect(node.complaints.join()).to.include('skipped 4 records without a key');
      await node.stop();
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  it('are counted anew when the topic is read again', () => {
    const counters = { ...new ApplyCounters(), withoutKey: 5 };
    const skipped = new SkippedRecords(counters);
    skipped.restart();
    counters.notRows += 2;
    expect(skipped.counts).to.deep.equal({ notRows: 2 });
  });
});
