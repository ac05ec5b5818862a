import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import avsc from 'avsc';
import { expect } from 'chai';
import { runOperationOf } from '../../../../../src/doors/redis/operations.ts';
import { type TableFormatOptions, tableFormat } from '../../../../../src/formats/formats.ts';
import { recordsFormat } from '../../../../../src/formats/records/record-format.ts';
import { SchemaRegistry } from '../../../../../src/formats/registry.ts';
import { framingOf } from '../../../../../src/formats/schema-id.ts';
import type { TopicDescription } from '../../../../../src/kafka/log.ts';
import { parseQuery } from '../../../../../src/query/query.ts';
import { entryLine, parseAccessFile } from '../../../../../src/runtime/access.ts';
import { systemClock } from '../../../../../src/runtime/clock.ts';
import { TableApi } from '../../../../../src/table/api/table-api.ts';
import { topicName } from '../../../../../src/table/peers.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { LiveStream } from '../../../../support/clients/live-stream.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { AccessFile, basic } from '../../../../support/nodes/access-file.ts';
import { complaintOf } from '../../../../support/nodes/arguments.ts';
import { runCli } from '../../../../support/nodes/cli-process.ts';
import {
  HeldLog,
  type NodeOptions,
  startNode,
  startReadyNode,
  type TestNode,
} from '../../../../support/nodes/http-node.ts';
import { silentLogger } from '../../../../support/rigs/kafka-log.ts';
import { shardNodes } from '../../../../support/rigs/shard-rig.ts';
import { runOf, submitted } from '../../../../support/submitted.ts';
import { ignoreTimeout, until } from '../../../../support/until.ts';

const J = JSON.stringify;
/** The fields that each version adds, with their defaults. */
const additions = [{}, { state: 'pending' }, { state: 'pending', zone: 'north' }] as const;
const rowOf = (version: number, id: number) => ({
  id,
  ...[{}, { state: 'sent' }, { state: 'sent', zone: 'south' }][version],
});

function avroSchemaOf(version: number) {
  const added = Object.entries(additions[version]!).map(([name, text]) => ({ name, type: 'string', default: text }));
  return { type: 'record', name: 'Order', fields: [{ name: 'id', type: 'int' }, ...added] };
}

function inAvro(version: number, id: number): Buffer {
  const data = avsc.Type.forSchema(avroSchemaOf(version) as avsc.Schema).toBuffer(rowOf(version, id));
  return Buffer.concat([framingOf({ id: version + 1 }), data]);
}

function structOf(version: number): object {
  const added = Object.entries(additions[version]!).map(([field, text]) => ({ field, type: 'string', default: text }));
  return { type: 'struct', fields: [{ field: 'id', type: 'int32' }, ...added] };
}

function inEvent(version: number, id: number): Buffer {
  const source = { field: 'source', type: 'struct', fields: [{ field: 'connector', type: 'string' }] };
  const fields = [{ ...structOf(version), field: 'after' }, source, { field: 'op', type: 'string' }];
  const payload = { before: null, after: rowOf(version, id), source: { connector: 'postgresql' }, op: 'c' };
  return Buffer.from(J({ schema: { type: 'struct', name: 'Envelope', fields }, payload }));
}

const encoders = {
  registry: inAvro,
  debezium: inEvent,
  connect: (version: number, id: number) => Buffer.from(J({ schema: structOf(version), payload: rowOf(version, id) })),
};

class LogWithId extends HeldLog {
  override async describe(): Promise<TopicDescription | undefined> {
    const description = await super.describe();
    return description && { ...description, topicId: 'id' };
  }
}

describe('the setting newestSchema', () => {
  let server: ScriptedRegistry;
  let log: HeldLog;
  let written = 0;
  const ends: (() => unknown)[] = [];

  beforeEach(async () => {
    server = await scriptedRegistry();
    log = new LogWithId('test');
    written = 0;
    await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
  });
  afterEach(async () => {
    for (const end of ends.splice(0)) await end();
    await server.stop();
  });

  function register(version: number): void {
    const answer = registered(avroSchemaOf(version), { id: version + 1 });
    server.answers[`schemas/ids/${version + 1}`] = server.answers['subjects/test-value/versions/latest'] = answer;
  }

  /** Registers each version, and writes a row with it. */
  function write(encode: typeof inAvro, ...versions: number[]): void {
    for (const version of versions) {
      register(version);
      log.appendForeign(0, Buffer.from(`k${written}`), encode(version, written), ++written);
    }
  }

  type Settings = Partial<TableFormatOptions> & Pick<TableFormatOptions, 'value'> & { readonly hasRecords?: boolean };

  function formatOf({ hasRecords, ...settings }: Settings) {
    const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    ends.push(() => registry.stop());
    return (hasRecords ? recordsFormat : tableFormat)({
      topic: 'test',
      key: 'string',
      registry,
      newestSchema: true,
      ...settings,
    });
  }

  async function start(settings: Settings, options: NodeOptions = {}): Promise<TestNode> {
    const node = await startReadyNode({ log, format: formatOf(settings), indexes: [['state'], ['zone']], ...options });
    ends.unshift(() => node.stop());
    await until(() => node.table.indexes!.status.every(({ state }) => state === 'ready'), { what: 'the indexes' });
    return node;
  }

  async function query(node: TestNode, body: object, headers = {}) {
    return (await ask(node, 'POST', '/rpc/query?consistency=linearizable', { body: J(body), headers })).json();
  }

  /** Counts the rows that have the text in the field, in each way. */
  async function counts(node: TestNode, field: string, text: string): Promise<unknown[]> {
    type Row = Record<string, unknown>;
    const having = (entries: unknown) =>
      (entries as { value: Row }[])?.filter(({ value }) => value[field] === text).length;
    const { groups } = await query(node, { group: { by: [field], values: { n: { $count: {} } } } });
    return [
      (await query(node, { where: { [field]: text }, count: true })).count,
      (await query(node, { where: { [field]: { $contains: text } }, count: true })).count,
      (await query(node, { where: { $search: text }, count: true })).count,
      (groups as Row[])?.find((group) => group[field] === text)?.n,
      having((await query(node, { sort: [field] })).entries),
      having((await ask(node, 'GET', '/rpc/scan')).json().entries),
    ];
  }

  const tables: [string, typeof inAvro, Settings][] = (['registry', 'connect', 'debezium'] as const).flatMap(
    (value) => [
      [value, encoders[value], { value }],
      [`${value} and kept rows`, encoders[value], { value, keep: {} }],
      [`${value} and records`, encoders[value], { value, hasRecords: true }],
    ],
  );

  for (const [title, encode, settings] of tables) {
    it(`fills old rows for each reader, also when a newer schema appears, and after a restart (${title})`, async () => {
      const folder = mkdtempSync(join(tmpdir(), 'bitacora-newest-'));
      const options = settings.hasRecords ? {} : { snapshots: { path: join(folder, 'snapshot'), intervalMs: 60_000 } };
      ends.push(() => rmSync(folder, { recursive: true, force: true }));
      write(encode, 0, 0, 0, 1);
      const node = await start(settings, options);
      expect(await counts(node, 'state', 'pending')).to.deep.equal(Array(6).fill(3));
      const live = await LiveStream.open(node.port, { q: { where: { zone: 'north' }, count: true } });
      ends.unshift(() => live.close());
      write(encode, 2);
      // A table that keeps rows reads its topic again meanwhile.
      const isFilled = async () => isDeepStrictEqual(await counts(node, 'zone', 'north'), Array(6).fill(4));
      if (settings.keep) await until(isFilled).catch(ignoreTimeout);
      expect(await counts(node, 'zone', 'north')).to.deep.equal(Array(6).fill(4));
      await until(() => J(live.events).includes('"count":4'), { what: 'the live result' });
      if (settings.hasRecords) return;
      await until(() => node.table.indexes!.all.every(({ isBuilt }) => isBuilt));
      for (const end of ends.splice(0, 2)) await end();

      const again = await start(settings, options);
      expect(again.table.status().startedFrom?.place).to.equal('snapshot');
      expect(again.table.indexes!.all.map(({ isRestored }) => isRestored)).to.deep.equal([true, true]);
      expect(await counts(again, 'zone', 'north')).to.deep.equal(Array(6).fill(4));
      await ends.shift()!();

      const without = await start({ ...settings, newestSchema: false }, options);
      const { count, hints } = await query(without, { where: { zone: 'north' }, count: true });
      expect([count, J(hints)]).to.satisfy(([n, text]: [number, string]) => n === 0 && text.includes('field_unfilled'));
    });
  }

  it('does not use a saved index of an earlier newest schema', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-newest-'));
    const snapshots = { path: join(folder, 'snapshot'), intervalMs: 60_000 };
    ends.push(() => rmSync(folder, { recursive: true, force: true }));
    write(inAvro, 0, 1);
    await start({ value: 'registry' }, { snapshots });
    await ends.shift()!();
    register(2);
    expect(await counts(await start({ value: 'registry' }, { snapshots }), 'zone', 'north')).to.deep.equal(
      Array(6).fill(2),
    );
  });

  for (const value of ['registry', 'connect'] as const) {
    it(`leaves patches, dumps and reads with asWritten to the stored record (${value})`, async () => {
      write(encoders[value], 0, 1);
      const node = await start({ value });
      const headers = { 'content-type': 'application/merge-patch+json' };
      expect((await ask(node, 'PATCH', '/rpc?key=k0', { body: '{"id":7}', headers })).status).to.equal(200);
      const read = async (more = '') => (await ask(node, 'GET', `/rpc?key=k0${more}`)).json().value;
      expect([await read(), await read('&asWritten=true')]).to.deep.equal([{ id: 7, state: 'pending' }, { id: 7 }]);
      const dump = await runCli({ brokerList: '' }, [
        'dump',
        '--node',
        `http://127.0.0.1:${node.port}`,
        '--where',
        'state=pending',
      ]);
      expect(String(dump.stdout)).to.equal('{"key":"k0","value":{"id":7}}\n');
    });
  }

  for (const value of ['registry', 'auto', 'debezium'] as const) {
    it(`is named by a hint without it, only for fields that it fills and to clients with all rows (${value})`, async () => {
      write(value === 'debezium' ? inEvent : inAvro, 0, 1);
      const file = new AccessFile({ all: ['read'], part: ['read:test/k1'] });
      ends.push(() => file.remove());
      const node = await start({ value, newestSchema: false }, { accessFile: file.path, indexes: [] });
      expect((await new TableApi(node.table).feeds.facts()).unfilledFields).to.deep.equal(['state']);
      const hintsOf = async (body: object, user = 'all') => J((await query(node, body, basic(user))).hints ?? []);
      for (const body of [{ where: { state: 'sent' } }, { sort: ['state'] }, { group: { by: ['state'] } }]) {
        expect(await hintsOf(body)).to.match(/field_unfilled.*state.*newestSchema: true/);
        expect(await hintsOf(body, 'part')).to.equal('[]');
      }
      expect(await hintsOf({ where: { id: 0 } })).to.equal('[]');
      // A registry that refuses such a request would count as down for all tables. Only the format `registry` needs
      // the subject anyway, for values without framing.
      if (value !== 'registry') expect(server.asked.filter((path) => path.startsWith('subjects/'))).to.deep.equal([]);
    });
  }

  it('gives a hint if the login may not read the subject, and only then', async () => {
    write(inAvro, 0, 1);
    const outcomeOf = async (node: TestNode) => {
      const { unfilledFields } = await new TableApi(node.table).feeds.facts();
      const { count, hints = [] } = await query(node, { where: { state: 'pending' }, count: true });
      return [count, /field_unfilled.*right to read/.test(J(hints)), unfilledFields];
    };
    expect(await outcomeOf(await start({ value: 'registry' }))).to.deep.equal([1, false, []]);
    server.answers['subjects/test-value/versions/latest'] = (response) => void response.writeHead(403).end('{}');
    expect(await outcomeOf(await start({ value: 'registry' }))).to.deep.equal([0, true, ['state']]);
  });

  for (const key of ['string', 'json'] as const) {
    it(`lets only a client that may write all keys bring a new embedded schema (${key} keys)`, async () => {
      log.appendForeign(0, Buffer.from('20'), encoders.connect(0, 0), 1);
      log.appendForeign(0, Buffer.from('10'), Buffer.from('{}'), 2);
      const { table } = await start({ key, value: 'connect' });
      const writerOf = (...grants: string[]) => {
        const [entry] = parseAccessFile(entryLine('ana', 'token:of:ana', grants)).values();
        return new TableApi(table, { entry: entry!, latestEntry: () => entry!, audit: () => {} });
      };
      const { writes, peers } = writerOf('read:test', 'write:test/1');
      const own = { key: Buffer.from('10'), expiresAtMs: undefined, onlyIf: undefined };
      const write = { ...own, value: encoders.connect(1, 1) };
      const calls = [{ name: 'write', args: [write] }];
      const getset = { commands: [['getset', [write.key, write.value]]], watched: [], version: 2 } as const;
      const ways = [
        () => writes.one(write, 'applied'),
        () => writes.one({ ...own, value: { text: write.value, form: 'json' } }, 'applied'),
        () => writes.all([write], 'applied'),
        () => submitted(writes, [write]),
        () => submitted(writes, runOf([write])),
        () => writes.amend({ ...own, patch: write.value, ttlMs: undefined }, 'applied'),
        () => writes.execute(runOperationOf(), getset),
        () => peers.writeAsOwner({ topic: topicName(table.replica.topic!), partition: 0, calls, timeoutMs: 1_000 }),
      ];
      for (const way of ways) expect(await way().then(String, String), String(way)).to.include('new schema');
      await writes.one({ ...own, value: encoders.connect(0, 1) }, 'applied');
      await writerOf('write:test').writes.one(write, 'applied');
      await writes.execute(runOperationOf(), getset);
    });
  }

  it('gives the same rows at all nodes with SHARD, which refuse a query if only some have it', async () => {
    for (const isEverywhere of [true, false]) {
      let made = 0;
      const format = () => formatOf({ value: 'registry', newestSchema: isEverywhere || made++ === 0 });
      const { topic, nodes } = await shardNodes(2, { partitions: 2, replicas: 1, format, clock: systemClock });
      ends.unshift(() => Promise.all(nodes.map(({ table }) => table.stop())));
      for (const version of [0, 1]) register(version);
      // No node has a record of the newest schema.
      for (const partition of [0, 1]) topic.appendForeign(partition, Buffer.from(`k${partition}`), inAvro(0, 1), 1);
      const pending = parseQuery({ where: '{"state":"pending"}', count: true });
      const answer = new TableApi(nodes[0]!.table).queries.result(pending, { level: 'linearizable' });
      const outcome = await answer.then(({ count }) => count, String);
      if (isEverywhere) expect(outcome).to.equal(2);
      else expect(outcome).to.include('differ in "newestSchema"');
    }
  });

  it('is refused where it cannot work', () => {
    const on = { BITACORA_NEWEST_SCHEMA: 'true' };
    expect(complaintOf({ ...on, VALUE_FORMAT: 'json' })).to.include('needs the value format registry');
    expect(complaintOf({ ...on, VALUE_FORMAT: 'debezium', SHARD: '0/2' })).to.include(
      'cannot have newestSchema with SHARD',
    );
  });
});

describe('a snapshot of a release that took change events without op for rows', () => {
  const events = ['{"after":{"id":1}}', '{"after":null}'];
  const rows = Array.from({ length: 3_000 }, (_, id) => J({ id }));
  for (const [title, keep, values, place, rowCount] of [
    ['is replaced once', undefined, events, 'beginning', 1],
    ['is replaced once with keep: rows', {}, events, 'beginning', 1],
    ['is replaced once with keepFields', { fields: ['id'] }, events, 'beginning', 1],
    ['is replaced once for one event among many rows', undefined, [...rows, events[1]!], 'beginning', rows.length],
    ['stays in use if it has no such event', undefined, rows, 'snapshot', rows.length],
  ] as const) {
    it(title, async () => {
      const folder = mkdtempSync(join(tmpdir(), 'bitacora-events-'));
      const snapshots = { path: join(folder, 'snapshot'), intervalMs: 60_000 };
      const log = new LogWithId('test');
      await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
      for (const [i, value] of values.entries()) log.appendForeign(0, Buffer.from(`k${i}`), Buffer.from(value), i + 1);
      const current = () => tableFormat({ topic: 'test', key: 'string', value: 'debezium', registry: undefined, keep });
      const earlier = current();
      Object.assign(earlier.deletions!, { kindOf: () => 'row', mayBeBareEvent: undefined });
      const rowOf = (value: Buffer) => ({ value: earlier.keep!.fields ? '{}' : value, note: undefined });
      Object.assign(earlier.keep ?? {}, { rowOf });
      const starts: unknown[] = [];
      try {
        for (const format of [earlier, current(), current()]) {
          const { table, stop } = await startNode({ log, format, snapshots });
          await table.replica.caughtUp;
          starts.push([table.status().startedFrom?.place, table.rowCount]);
          await stop();
        }
      } finally {
        rmSync(folder, { recursive: true });
      }
      expect(starts).to.deep.equal([
        ['beginning', values.length],
        [place, rowCount],
        ['snapshot', rowCount],
      ]);
    });
  }
});
