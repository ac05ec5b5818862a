import { expect } from 'chai';
import { plain, type TableFormat } from '../../../../../src/formats/format.ts';
import { type TableFormatOptions, tableFormat } from '../../../../../src/formats/formats.ts';
import { documentOf } from '../../../../../src/formats/json/bytes.ts';
import { recordsFormat } from '../../../../../src/formats/records/record-format.ts';
import { SchemaRegistry } from '../../../../../src/formats/registry.ts';
import { Filter } from '../../../../../src/query/filter.ts';
import { systemClock } from '../../../../../src/runtime/clock.ts';
import { WatchFilter } from '../../../../../src/table/watch/watch-filter.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { LiveStream } from '../../../../support/clients/live-stream.ts';
import { registered, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { runCli } from '../../../../support/nodes/cli-process.ts';
import { HeldLog, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { nodeOver } from '../../../../support/nodes/schema-node.ts';
import { silentLogger } from '../../../../support/rigs/kafka-log.ts';
import { QueryBench } from '../../../../support/rigs/query-bench.ts';
import { wrapped } from '../../../../support/samples/connect-records.ts';
import { until } from '../../../../support/until.ts';

const J = JSON.stringify;
type Written = readonly [key: string | Buffer, value: string | Buffer | null, headers?: Record<string, string>];
const options = (more: Partial<TableFormatOptions>): TableFormatOptions => ({
  topic: 'test',
  key: 'auto',
  value: 'auto',
  registry: undefined,
  ...more,
});
const long = (number: number): Buffer => Buffer.from(number.toString(16).padStart(16, '0'), 'hex');

describe('$search', () => {
  const ends: (() => unknown)[] = [];
  let node: TestNode;
  afterEach(async () => {
    for (const end of ends.splice(0)) await end();
  });

  function write(log: TestNode['log'], [key, value, headers = {}]: Written): void {
    const list = new Map(Object.entries(headers).map(([name, text]) => [name, Buffer.from(text)]));
    log.appendForeign(0, Buffer.from(key), value === null ? null : Buffer.from(value), Date.UTC(2026, 11, 12), list);
  }

  async function start(format: TableFormat, records: readonly Written[]): Promise<void> {
    const log = new HeldLog('test');
    await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    for (const record of records) write(log, record);
    const started = await startReadyNode({ log, format, valueBytesMax: 1_000_000 });
    node = started;
    ends.unshift(() => started.stop());
  }

  async function query(body: object) {
    const answer = await ask(node, 'POST', '/rpc/query', { body: J(body) });
    expect(answer.status, answer.text).to.equal(200);
    return answer.json() as { entries: { key: string }[]; count?: number; notJson?: number; hints?: object[] };
  }

  const keys = async (where: object, more = {}) =>
    (await query({ where, ...more })).entries.map(({ key }) => key).join();

  async function expectFound(cases: Record<string, string>): Promise<void> {
    for (const [$search, expected] of Object.entries(cases)) {
      expect(await keys({ $search }), $search).to.equal(expected);
    }
  }

  it('finds values at any depth and the key, but no names, escapes or text across two values', async () => {
    await start(plain, [
      ['a', '{"order":10643,"lines":[{"note" : "Am\\u00e9lie\\nsaid \\"no\\""}],"paid":true,"x":null}'],
      ['k-77', '{"first":"ab","second":"cd"}'],
      ['t', 'order 10643 has failed'],
    ]);
    await expectFound({ '1064': 'a', AMELIE: 'a', 'said "no"': 'a', true: 'a', 'K-7': 'k-77', '': 'a,k-77' });
    await expectFound({ order: '', note: '', u00e9: '', nsaid: '', null: '', abcd: '', 'b"': '' });
    expect(await query({ where: { $search: '10643' }, count: true })).to.include({ count: 1, notJson: 1 });
    expect(await keys({ $or: [{ $search: 'amélie' }, { first: 'ab' }] }, { sort: ['order'] })).to.equal('k-77,a');
    expect(await keys({ $search: 'amélie', paid: false })).to.equal('');
    const flags = ['--search', 'CD', '--search', '77', '--count'];
    const { stdout } = await runCli({ brokerList: '' }, ['query', '--node', `http://127.0.0.1:${node.port}`, ...flags]);
    expect(stdout.toString()).to.equal('1\n');
  });

  it('finds a key as it is shown', async () => {
    await start(tableFormat(options({ key: 'long' })), [
      [long(10_643), '{}'],
      [long(0x6162), '{}'],
    ]);
    await expectFound({ '10643': '10643', ab: '' });
    await start(tableFormat(options({ key: 'json' })), [
      ['{"shop":"s\\u00fcd"}', '{"n":1}'],
      ['{"shop": "süd"}', '{"n":2}'],
    ]);
    await expectFound({ shop: '', '1': '' });
    expect(await query({ where: { $search: 'SUD' }, count: true })).to.include({ count: 1 });
  });

  it('does not find an envelope, or the fields that keepFields has dropped', async () => {
    const event = J({
      before: { name: 'old' },
      after: { name: 'new', pin: 4711 },
      source: { connector: 'mysql' },
      op: 'u',
    });
    await start(tableFormat(options({ value: 'debezium' })), [['k', event]]);
    await expectFound({ new: 'k', '4711': 'k', old: '', mysql: '' });
    await start(tableFormat(options({ value: 'debezium', keep: { fields: ['name'] } })), [['k', event]]);
    await expectFound({ new: 'k', '4711': '' });
  });

  it('finds the key, headers and plain text of a record, but not its place or time', async () => {
    await start(recordsFormat(options({ key: 'long' })), [
      [long(10_643), '{"level":"info"}', { trace: 'Abc-9' }],
      [long(7), 'ERROR disk "a" is full'],
      [long(10_643), null],
    ]);
    await expectFound({ '10643': '0:0,0:2', 'abc-9': '0:0', 'disk "a"': '0:1', trace: '', '12': '', '2': '' });
    const stream = await LiveStream.open(node.port, { q: { where: { $search: 'full' }, count: true } });
    ends.unshift(() => stream.close());
    expect(await stream.until('q')).not.to.have.property('hints');
    write(node.log, [long(8), '{}', { state: 'full' }]);
    await stream.until('q', ({ count }) => count === 2);
    write(node.log, [long(9), Buffer.from('\xff full', 'latin1')]);
    expect(await stream.until('q', ({ hints }) => hints?.[0]?.code === 'values_undecoded')).to.include({ count: 2 });
  });

  for (const [kind, formatOf] of [
    ['keys', tableFormat],
    ['records', recordsFormat],
  ] as const) {
    it(`finds bytes by their hex or their UUID, in a table of ${kind}`, async () => {
      const uuid = 'fbff7ac1-58cc-4372-a567-0e02b2c3d4ff';
      const hex = uuid.replaceAll('-', '');
      const id = Buffer.from(hex, 'hex');
      const base64 = id.toString('base64');
      const schema = registered({ type: 'record', name: 'Span', fields: [{ name: 'id', type: 'bytes' }] });
      const server = await scriptedRegistry({ 'schemas/ids/1': schema });
      const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
      ends.push(
        () => registry.stop(),
        () => server.stop(),
      );
      const avro = (bytes: Buffer) => Buffer.concat([Buffer.from('000000000120', 'hex'), bytes]);
      await start(formatOf(options({ registry })), [
        ['a', avro(id)],
        ['b', J({ id: base64 })],
        ['c', J({ text: 'x'.repeat(600_000), id: base64 })],
        [id, '{}'],
        ['other', avro(Buffer.from(id).reverse())],
        ['similar', J({ lower: base64.toLowerCase(), longer: `AAAA${base64}` })],
      ]);
      // The first search fetches the schema, so only the later ones can rule rows out by their bytes.
      for (const $search of [hex, uuid.toUpperCase(), `0x${hex}`, `\\x${hex}`, hex]) {
        expect(await query({ where: { $search }, count: true }), $search).to.include({ count: 4 });
      }
    });
  }

  it('filters a scan and a watch', async () => {
    await start(plain, [
      ['order-1', '{}'],
      ['b', '{"of":"order-1"}'],
      ['c', '{}'],
    ]);
    const where = J({ $search: 'ORDER' });
    const { entries } = (await ask(node, 'GET', `/rpc/scan?where=${encodeURIComponent(where)}`)).json();
    expect((entries as { key: string }[]).map(({ key }) => key)).to.deep.equal(['b', 'order-1']);
    const stop = new AbortController();
    ends.unshift(() => stop.abort());
    const query = new WatchFilter(Filter.parse(where), node.table.format, stop.signal);
    const page = await node.table.watch({
      keys: { prefix: Buffer.alloc(0) },
      query,
      limit: 9,
      waitMs: 0,
      after: 'start',
    });
    expect(page.changes.map(({ key }) => String(key))).to.deep.equal(['b', 'order-1']);
  });

  it('finds a key by its schema in the registry, also in a watch that meets the schema first', async () => {
    const schema = (name: string) => registered({ type: 'record', name, fields: [{ name: 'id', type: 'long' }] });
    const server = await scriptedRegistry({ 'schemas/ids/1': schema('Old'), 'schemas/ids/2': schema('New') });
    ends.push(() => server.stop());
    // The ids are 10643 and 10644.
    const first = Buffer.from('0000000001a6a601', 'hex');
    const second = Buffer.from('0000000002a8a601', 'hex');
    const started = await nodeOver([[first, '{}']], 'auto', { key: 'auto', server });
    node = started;
    ends.unshift(() => started.stop());
    await expectFound({ '10643': '{"id":10643}', id: '' });
    const stop = new AbortController();
    ends.unshift(() => stop.abort());
    const query = new WatchFilter(Filter.parse(J({ $search: '10644' })), node.table.format, stop.signal);
    const request = { keys: { prefix: Buffer.alloc(0) }, query, limit: 9 };
    const { position } = await node.table.watch({ ...request, waitMs: 0, after: 'now' });
    const watching = node.table.watch({ ...request, waitMs: 5_000, after: position });
    write(node.log, [second, '{}']);
    expect((await watching).changes.map(({ key, gone }) => [key, gone])).to.deep.equal([[second, undefined]]);
  });

  it('goes by the shown text of a time, as $contains and $prefix do, with columns and indexes too', async () => {
    const fields = [{ field: 'at', type: 'string', name: 'io.debezium.time.ZonedTimestamp' }];
    const times = ['2026-03-01T00:30:12.5+02:00', '2026-02-28T23:00:00Z'];
    await start(
      tableFormat(options({ value: 'connect' })),
      times.map((at, i) => [`k${i}`, wrapped(fields, J({ at }))]),
    );
    await expectFound({ '12.5+02': 'k0', '5000': '', '22:30': '' });
    const cases = [
      [{ $contains: '12.5+02' }, 'k0'],
      [{ $contains: '5000' }, ''],
      [{ $not: { $contains: '03-01' } }, 'k1'],
      [{ $prefix: '2026-03' }, 'k0'],
      [{ $prefix: '2026-02-28T2' }, 'k1'],
      [{ $prefix: '2026-02-28T23:00:00.' }, ''],
    ] as const;
    for (const indexes of [[], [['at']]]) {
      node.table.indexes!.set(indexes);
      await until(() => node.table.indexes!.all.every(({ isBuilt }) => isBuilt));
      // A sort makes even a small table use columns.
      for (const [at, expected] of cases) {
        for (const sort of [[], ['none']]) expect(await keys({ at }, { sort }), J([at, sort])).to.equal(expected);
      }
    }
  });

  for (const [kind, formatOf] of [
    ['keys', tableFormat],
    ['records', recordsFormat],
  ] as const) {
    it(`lets an index examine only the matches of a date's $prefix in plain text, in a table of ${kind}`, async () => {
      const rows = ['02-28T10', '03-01T09', '03-01T10', '03-02T10'].map(
        (at): Written => [at, J({ at: `2026-${at}:00Z` })],
      );
      await start(formatOf(options({})), rows);
      node.table.indexes!.set([['at']]);
      await until(() => node.table.indexes!.all.every(({ isBuilt }) => isBuilt));
      const where = { at: { $prefix: '2026-03-01T10' } };
      expect(await query({ where, count: true })).to.include({ count: 1, examined: 1, index: 'at' });
    });

    it(`goes by the stored text and digits of fields with types, in a table of ${kind}`, async () => {
      const types = { ts: 'time', ms: 'epoch_ms', price: 'number' } as const;
      await start(formatOf(options({ types })), [
        ['k', '{"ts":"2026-03-01 00:30:12.5+02","ms":1772359200123,"price":"019.90"}'],
      ]);
      const found = [
        { $search: '01 00:30' },
        { $search: '9200123' },
        { $search: '019.90' },
        { ts: { $contains: '12.5+02' } },
        { ms: { $contains: '9200123' } },
        { price: { $contains: '.90' } },
        { ts: { $prefix: '2026-03-01 0' } },
        { ms: { $prefix: '1772' } },
        { price: { $prefix: '019' } },
      ];
      const missed = [
        { $search: '5000' },
        { $search: '10:00' },
        { ts: { $contains: '22:30' } },
        { ms: { $prefix: '2026' } },
      ];
      for (const indexes of [[], [['ts'], ['ms'], ['price']]]) {
        node.table.indexes!.set(indexes);
        await until(() => node.table.indexes!.all.every(({ isBuilt }) => isBuilt));
        for (const where of [...found, ...missed]) {
          const counts = [(await query({ where })).entries.length, (await query({ where, count: true })).count];
          expect(counts, J([where, indexes])).to.deep.equal(Array(2).fill(Number(found.includes(where as never))));
        }
      }
    });
  }

  it('leaves the other conditions to their columns, and sees the key of a row that changes during a query', async () => {
    const bench = await new QueryBench().fill(3_000, (i) => ({ odd: i % 2, ...(i === 2_001 && { rare: 'needle' }) }));
    const group = '{"values":{"rows":{"$count":{}}}}';
    const where = J({ $or: [{ $search: 'needle' }, { $search: '299' }], odd: 1 });
    // The keys 299, 1299, 2299 and the five odd ones from 2991 on have the number.
    expect((await bench.ask({ where, group })).groups).to.deep.equal(['{"rows":9}']);
    expect(bench.fields).to.deep.equal(['odd']);
    bench.msPerLook = 5;
    const running = bench.ask({ where: J({ $search: '2999' }), group });
    bench.write('{"id":2999}', null);
    expect((await running).groups).to.deep.equal(['{"rows":1}']);
  });

  it('searches a long text in several turns, and finds what lies across two pieces', async () => {
    const search = async ($search: string, text: string) => {
      const filter = Filter.parse(J({ $search }));
      const json = Buffer.from(J({ t: text }));
      const row = filter.rowOf(plain, Buffer.from('k'), { latin1: json.toString('latin1'), contentType: undefined });
      return filter.matchesInTurns(documentOf(json), row);
    };
    for (let length = 32 * 1024 - 6; length <= 32 * 1024; length += 1) {
      const text = `${'x'.repeat(length)}🙂и\u0306カ\u3099`;
      const found = await Promise.all(['x🙂йガ', '🙂и', 'йカ'].map((each) => search(each, text)));
      expect(found, `after ${length}`).to.deep.equal([true, false, false]);
    }
    let turns = 0;
    let timer = setImmediate(function count() {
      turns += 1;
      timer = setImmediate(count);
    });
    expect(await search('needle', `${'x'.repeat(2_000_000)}needle`).finally(() => clearImmediate(timer))).to.equal(
      true,
    );
    expect(turns).to.be.at.least(10);
  });

  it('refuses what it cannot search for', () => {
    const refusals = [
      [5, 'takes text'],
      ['a'.repeat(251), 'up to 250'],
      ['a\0', 'NUL'],
      ['\ud83d', 'surrogate'],
    ] as const;
    for (const [$search, why] of refusals) expect(() => Filter.parse(J({ $search }))).to.throw(why);
    expect(() => Filter.parse('{"a":{"$search":"x"}}')).to.throw('no operator "$search" at this place');
  });
});
