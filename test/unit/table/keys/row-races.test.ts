import avsc from 'avsc';
import { expect } from 'chai';
import { addOperation } from '../../../../src/doors/redis/operations.ts';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { framingOf } from '../../../../src/formats/schema-id.ts';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { parseQuery } from '../../../../src/query/query.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { registered, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { type NodeOptions, startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { idle, until } from '../../../support/until.ts';

const linearizable = { level: 'linearizable' } as const;
const a = '{"x":1,"y":2}';
const b = '{"y":2,"x":1}';
const c = '{"x": 1, "y": 2}';
const write = (key: string, value: string | null) => ({
  key: Buffer.from(key),
  value: value === null ? null : Buffer.from(value),
});

describe('writes to a row that overlap with others', () => {
  let node: TestNode;
  let api: TableApi;
  let partitions: number;
  let stopRegistry: (() => Promise<unknown>) | undefined;

  async function start(options: NodeOptions = {}): Promise<void> {
    const format = tableFormat({ topic: 'test', key: 'json', value: 'auto', registry: undefined });
    partitions = options.partitions ?? 1;
    node = await startReadyNode({ format, ...options, partitions });
    api = new TableApi(node.table);
  }

  afterEach(async () => {
    await node.stop();
    await stopRegistry?.();
    stopRegistry = undefined;
  });

  function produce(text: string | Buffer, value: string | null): void {
    const key = Buffer.from(text);
    node.clock.wallMs += 1;
    const partition = partitioners.murmur2(key, partitions);
    node.log.appendForeign(partition, key, value === null ? null : Buffer.from(value), node.clock.wallMs);
  }

  /** The node applies nothing more until `node.log.release`, not even its own writes. */
  function fallBehind(): void {
    node.log.holdAfter(0);
    produce('0', 'unrelated');
  }

  const read = async (text = a) => (await api.reads.get(Buffer.from(text), linearizable)).reading.found?.latin1;

  it('keep a put that is acknowledged while an earlier deletion looks for other spellings', async () => {
    await start();
    const append = node.log.append.bind(node.log);
    node.log.append = async (record) => {
      if (String(record.value) === 'last') {
        await idle();
        fallBehind();
        void idle().then(() => node.log.release());
      }
      return append(record);
    };
    await api.writes.each([write(b, 'first'), write(a, null), write(a, 'last')], 'logged');
    expect(await read()).to.equal('last');
  });

  it('stay ahead of a later atomic batch of long keys while they wait for the row of another write', async () => {
    await start();
    await read();
    // The first key is not found at once, as when its schema is on its way.
    const finder = node.table.keys.finder!;
    const rowAtOnce = finder.rowAtOnce.bind(finder);
    const find = finder.find.bind(finder);
    finder.rowAtOnce = (key, view) => (String(key) === '0' ? undefined : rowAtOnce(key, view));
    finder.find = (keys, search) => idle().then(() => find(keys, search));
    const long = ['x', 'y'].map((letter) => write(`"${letter.repeat(40_000)}"`, 'other'));
    await Promise.all([
      api.writes.one(write('0', 'other'), 'applied'),
      api.writes.one(write(a, 'first'), 'applied'),
      api.writes.all([write(a, 'last'), ...long], 'applied'),
    ]);
    expect(await read()).to.equal('last');
  });

  it('count on from a value that the node has acknowledged but not read', async () => {
    await start();
    produce(a, '41');
    produce(b, null);
    await read();
    fallBehind();
    await api.writes.one(write(a, '100'), 'logged');
    const counted = api.writes.execute(addOperation, { key: Buffer.from(a), amount: 1n });
    await idle();
    node.log.release();
    expect((await counted).result).to.equal(101n);
  });

  it('judge a condition by what the write before it has made of the row', async () => {
    await start();
    produce(b, 'old');
    await read();
    await api.writes.each([write(a, '1'), { ...write(a, '2'), onlyIf: 'present' }], 'applied');
    expect(await read()).to.equal('2');
  });

  it('end as the last one says, in whatever spellings they follow each other', async () => {
    for (let seed = 1; seed <= testCount(300); seed += 1) {
      const random = new Random(seed);
      if (seed > 1) await node.stop();
      await start({ partitions: random.pick([1, 4]) });
      const spelling = () => random.pick([a, b, c]);
      for (let left = random.below(3); left > 0; left -= 1) produce(spelling(), random.below(3) ? 'foreign' : null);
      await read();
      node.clock.nowMs = () => ++node.clock.wallMs;
      const any = Array.from({ length: 2 + random.below(5) }, (_, i) =>
        write(spelling(), random.below(5) < 2 ? null : String(i)),
      );
      const writes = seed === 1 ? [write(b, '1'), write(c, null), write(a, '2'), write(a, null)] : any;
      await Promise.all(writes.map((each) => api.writes.one(each, 'applied')));
      const last = writes.at(-1)!.value?.toString();
      expect(await read(), `seed ${seed}`).to.equal(last);
      if (last === undefined) expect(node.table.store.size.values, `seed ${seed}`).to.equal(0);
    }
  });

  it('leave a live query that was away without a row that has stopped matching', async () => {
    await start();
    const other = '{"x":5,"y":5}';
    for (const key of [b, other]) produce(key, '{"state":"on"}');
    await node.table.reads.reach({ level: 'linearizable' });
    const ending = new AbortController();
    const query = api.watches.filter(parseQuery({ where: '{"state":"on"}' }).filter, ending.signal);
    const next = await api.watches.rows({ prefix: Buffer.alloc(0) }, true);
    const rows = new Set<string>();
    let after: Parameters<typeof next>[0]['after'] = 'start';
    const isCurrentAfterPage = async (): Promise<boolean> => {
      const page = await next({ after, query, limit: 1, waitMs: 0 });
      for (const { key, gone } of page.changes) rows[gone ? 'delete' : 'add'](String(key));
      after = page.position;
      return page.isCurrent;
    };
    await until(isCurrentAfterPage);
    const monotonicMs = node.clock.monotonicMs.bind(node.clock);
    node.clock.monotonicMs = () => monotonicMs() + 130_000;
    produce(b, '{"state":"off"}');
    produce(other, '{"state":"on","n":2}');
    await node.table.reads.reach({ level: 'linearizable' });
    await isCurrentAfterPage();
    produce(a, '{"state":"off"}');
    await node.table.reads.reach({ level: 'linearizable' });
    await until(isCurrentAfterPage);
    ending.abort();
    expect([...rows]).to.deep.equal([other]);
  });

  describe('with keys of a registry', () => {
    const schema = (type: string) => ({ type: 'record', name: 'Key', fields: [{ name: 'id', type }] });
    const keyOf = (id: number, number: number) =>
      Buffer.concat([framingOf({ id }), avsc.Type.forSchema(schema('int') as avsc.Schema).toBuffer({ id: number })]);

    async function startWithRegistry(options: NodeOptions) {
      const server = await scriptedRegistry({
        'schemas/ids/1': registered(schema('int')),
        'subjects/test-key/versions/latest': registered(schema('int'), { id: 1 }),
      });
      const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
      stopRegistry = async () => Promise.all([registry.stop(), server.stop()]);
      await start({ ...options, format: tableFormat({ topic: 'test', key: 'registry', value: 'string', registry }) });
      produce(keyOf(1, 42), 'old');
      await read('42');
      return server;
    }

    it('delete a spelling whose schema is on its way', async () => {
      const server = await startWithRegistry({});
      server.answers['schemas/ids/2'] = (response) =>
        void idle().then(() => response.end(JSON.stringify(registered(schema('long')))));
      produce(keyOf(2, 42), 'newer');
      await node.table.reads.reach({ level: 'linearizable' });
      await api.writes.one({ key: keyOf(1, 42), value: null }, 'applied');
      await read('42');
      expect(node.table.store.size.values).to.equal(0);
    });

    it('do not wait for a registry that is down', async () => {
      const server = await startWithRegistry({ partitions: 4, readTimeoutMs: 3_600_000 });
      server.isDown = true;
      produce(keyOf(7, 9), 'of an unknown schema');
      await node.table.reads.reach({ level: 'linearizable' });
      expect(await api.writes.one({ key: keyOf(1, 42), value: null }, 'applied')).to.include({ applied: true });
    });
  });
});
