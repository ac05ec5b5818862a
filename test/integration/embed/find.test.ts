import { expect } from 'chai';
import {
  avro,
  BitacoraError,
  type FindOptions,
  type Format,
  type GroupOptions,
  json,
  type OpenTableOptions,
  openTable,
  registry,
  string,
  type TopicTable,
} from '../../../src/embed/embed.ts';
import { registered, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../../support/kafka/topics.ts';

const payment = {
  type: 'record',
  name: 'Payment',
  fields: [
    { name: 'id', type: 'long' },
    { name: 'amount', type: { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 } },
    { name: 'at', type: { type: 'long', logicalType: 'timestamp-micros' } },
  ],
};
const payments = {
  a: { id: '9007199254740993', amount: '100.00', at: '2030-01-01T00:00:00.000001Z' },
  b: { id: '9007199254740992', amount: '9.50', at: '2030-01-01T00:00:00Z' },
  c: { id: 7, amount: '20.00', at: '2029-01-01T00:00:00Z' },
};

describe(`table.find on ${kafkaName}`, () => {
  let kafka: Kafka;
  let topic: string;
  const open: { close(): Promise<void> }[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });
  beforeEach(async () => {
    topic = freshTopicName('find');
    await createTopic(kafka, topic, { partitions: 2, config: { 'cleanup.policy': 'compact' } });
  });
  afterEach(() => Promise.all(open.splice(0).map((table) => table.close())));

  async function tableOf<V, K = string>(
    options: Partial<OpenTableOptions<V, K>>,
    values: Readonly<Record<string, V>> = {},
  ) {
    const table = await openTable<V, K>({ brokers: kafka.brokerList.split(','), topic, ...options });
    open.push(table);
    await Promise.all(Object.entries(values).map(([key, value]) => table.put(key as K, value)));
    return table;
  }

  async function keysOf<V, K>(table: TopicTable<V, K>, options: FindOptions): Promise<K[]> {
    const keys: K[] = [];
    for await (const [key] of table.find(options)) keys.push(key);
    return keys;
  }

  async function groupsOf<V>(table: TopicTable<V>, options: GroupOptions): Promise<unknown[]> {
    const groups: unknown[] = [];
    for await (const group of table.groups(options)) groups.push(group);
    return groups;
  }

  async function expectTypes(table: TopicTable<object>): Promise<void> {
    const values = { ids: { $sum: 'id' }, amount: { $sum: 'amount' }, highest: { $max: 'id' } };
    expect(await groupsOf(table, { values })).to.deep.equal([
      { ids: '18014398509481992', amount: 129.5, highest: '9007199254740993' },
    ]);
    expect(await keysOf(table, { sort: ['-amount'] })).to.deep.equal(['a', 'c', 'b']);
    expect(await keysOf(table, { where: { amount: { $gt: 10 } } })).to.deep.equal(['a', 'c']);
    expect(await keysOf(table, { where: { id: 9007199254740993n } })).to.deep.equal(['a']);
    expect(await keysOf(table, { where: { at: new Date('2030-01-01') } })).to.deep.equal(['b']);
    expect(await keysOf(table, { where: { at: { $gt: new Date('2030-01-01') } } })).to.deep.equal(['a']);
  }

  it('refuses include in a query, and says why', async () => {
    const table = await tableOf({ value: json() });
    const include = { include: ['customer'] } as object;
    for (const call of [
      () => table.find(include).next(),
      () => table.count(include),
      () => table.groups({ by: ['a'], ...include }).next(),
      () => table.live(include).next(),
      () => table.entries(include).next(),
      () => table.changes(include).next(),
    ]) {
      const error = await call().catch((thrown: unknown) => thrown);
      expect(error, String(call)).to.include({ code: 'parameter_invalid' });
      expect((error as BitacoraError).detail).to.include('no other tables');
    }
  });

  it('refuses the options of nodes', async () => {
    for (const [name, setting] of Object.entries({
      relations: {},
      keep: 'rows',
      keepFields: ['a'],
      keepWhere: {},
      views: {},
    })) {
      const opening = openTable({ brokers: ['127.0.0.1:1'], topic: 't', [name]: setting });
      expect(await opening.then(() => '', String)).to.include(`openTable has no option "${name}"`);
    }
  });

  for (const indexes of [[], ['price', ['category', 'price']]]) {
    it(`filters, sorts and counts JSON with ${indexes.length} indexes, and sees its own writes`, async () => {
      const bike = (price: number) => ({ category: 'bikes', price });
      const values = {
        'eu/1': bike(450),
        'eu/2': bike(900),
        'us/1': bike(499),
        'us/2': { category: 'bells', price: 5 },
      };
      const table = await tableOf({ value: json<object>(), indexes }, values);
      const where = { category: 'bikes', price: { $lt: 500 } };
      expect(await keysOf(table, { where, sort: ['-price'] })).to.deep.equal(['us/1', 'eu/1']);
      expect([await table.count({ where }), await table.count({ where, prefix: 'eu/' })]).to.deep.equal([2, 1]);
      await table.put('eu/2', bike(1));
      const found = await table.find({ where, sort: ['price'], limit: 1 }).next();
      expect(found.value).to.deep.equal(['eu/2', table.get('eu/2')]);
    });

    it(`compares Avro's longs, decimals and times as such with ${indexes.length} indexes`, async () => {
      await expectTypes(
        await tableOf({ value: avro<object>(payment), indexes: indexes.length > 0 ? ['amount', 'at'] : [] }, payments),
      );
    });
  }

  it('does the same with a registry, also for values that were there before', async () => {
    const schema = registered(payment, { id: 1 });
    const server = await scriptedRegistry({
      'schemas/ids/1': schema,
      [`subjects/${topic}-value/versions/latest`]: schema,
    });
    try {
      const value = registry<object>({ url: server.url });
      await tableOf({ value }, payments);
      await expectTypes(await tableOf({ value, indexes: ['amount'] }));
    } finally {
      await server.stop();
    }
  });

  for (const columns of [[], ['tags', 'n']]) {
    it(`groups with ${columns.length} columns built at the start, and rounds no number`, async () => {
      const rows = { a: '{"tags":["x","y"],"n":0.1}', b: '{"tags":["x"],"n":0.00000000000000001}', c: '{"n":2}' };
      await tableOf({ value: string }, rows);
      const table = await tableOf({ value: string, columns });
      expect(table.status).to.include({ isReady: true });
      const options = { by: ['tags'], values: { rows: { $count: {} }, sum: { $sum: 'n' } } };
      expect(await groupsOf(table, { ...options, sort: ['-sum'] })).to.deep.equal([
        { tags: null, rows: 1, sum: 2 },
        { tags: 'x', rows: 2, sum: '0.10000000000000001' },
        { tags: 'y', rows: 1, sum: 0.1 },
      ]);
      await table.put('b', '{"tags":["x"],"n":0.2}');
      expect(await groupsOf(table, { ...options, where: { n: { $lt: 1 } }, limit: 1 })).to.deep.equal([
        { tags: 'x', rows: 2, sum: 0.3 },
      ]);
    });
  }

  it('follows the pages of groups', async () => {
    const numbers = Array.from({ length: 10_500 }, (_, n) => n);
    const rows = { a: { n: numbers.slice(0, 5_000) }, b: { n: numbers.slice(5_000) } };
    const table = await tableOf({ value: json<object>() }, rows);
    expect(await groupsOf(table, { by: ['n'] })).to.deep.equal(numbers.map((n) => ({ n })));
  });

  it('groups a value that a format of the user can decode only later', async () => {
    let isPrepared = false;
    const value: Format<object> = {
      encode: (each) => Buffer.from(JSON.stringify(each)),
      prepare: () => undefined,
      decode: (bytes) => JSON.parse(isPrepared ? bytes.toString() : ''),
    };
    const table = await tableOf({ value }, { a: { n: 1 } });
    expect(await groupsOf(table, { by: ['n'] })).to.deep.equal([]);
    isPrepared = true;
    expect(await groupsOf(table, { by: ['n'] })).to.deep.equal([{ n: 1 }]);
    expect(await tableOf({ value, columns: ['n'] }).catch((error) => error)).to.include({ code: 'parameter_invalid' });
  });

  it('keeps entries, counts and groups live, until the loop or the table ends', async () => {
    const table = await tableOf({ value: json<{ n: number }>() }, { a: { n: 1 }, b: { n: 2 } });
    const leaving = new AbortController();
    const top = table.live({ sort: ['-n'], limit: 1, signal: leaving.signal });
    const count = table.live({ where: { n: { $gt: 1 } }, count: true });
    const groups = table.live({ values: { sum: { $sum: 'n' } } });
    const next = async () => {
      const { entries, hasMore } = (await top.next()).value!;
      return [
        entries.map(([key, { value }]) => `${key} ${value.n}`),
        hasMore,
        (await count.next()).value,
        (await groups.next()).value,
      ];
    };
    expect(await next()).to.deep.equal([['b 2'], true, { count: 1 }, { groups: [{ sum: 3 }], hasMore: false }]);
    await table.delete('b');
    // Until the query has run again, a loop has nothing to take.
    expect(await next()).to.deep.equal([['a 1'], false, { count: 0 }, { groups: [{ sum: 1 }], hasMore: false }]);
    const ends = [top.next(), count.next(), groups.next()];
    for (const options of [
      { wher: {} },
      { limit: 10_001 },
      { count: 1 },
      { count: true, sort: ['n'] },
      { signal: 1 },
    ]) {
      const error = await table
        .live(options as FindOptions)
        .next()
        .catch((thrown: unknown) => thrown);
      expect(error, JSON.stringify(options)).to.include({ code: 'parameter_invalid' });
    }
    leaving.abort();
    expect(await ends[0]).to.include({ done: true });
    await table.close();
    for (const end of ends) expect(await end).to.include({ done: true });
  });

  it('stops a live query at its signal, also if nobody asks for the next result', async () => {
    const decoded: string[] = [];
    const value: Format<object> = {
      encode: (each) => Buffer.from(JSON.stringify(each)),
      decode: (bytes) => {
        decoded.push(bytes.toString());
        return JSON.parse(bytes.toString());
      },
    };
    const table = await tableOf({ value });
    const leaving = new AbortController();
    await table.live({ signal: leaving.signal }).next();
    leaving.abort();
    await table.put('a', { n: 1 });
    expect(decoded).to.deep.equal([]);
  });

  it('finds JSON in text, and skips other text', async () => {
    const table = await tableOf({ value: string }, { a: '{"n":1}', b: 'n is 1', c: '{"n":2}' });
    expect((await table.find({ where: { n: 1 } }).next()).value?.[1].value).to.equal('{"n":1}');
    expect(await keysOf(table, { where: { n: { $ne: 1 } } })).to.deep.equal(['c']);
  });

  it('sees what a format of the user decodes', async () => {
    const value: Format<{ id: bigint; at: Date; tags: Set<string> }> = {
      encode: ({ id, at, tags }) => Buffer.from([id, at.getTime(), ...tags].join()),
      decode: (bytes) => {
        const [id = '', at, ...tags] = bytes.toString().split(',');
        return { id: BigInt(id), at: new Date(Number(at)), tags: new Set(tags) };
      },
    };
    await tableOf({ value: string }, { undecodable: '{"id":1}' });
    const table = await tableOf(
      { value, indexes: ['tags'] },
      {
        a: { id: 2n ** 60n + 1n, at: new Date(5), tags: new Set(['x', 'y']) },
        b: { id: 2n ** 60n, at: new Date(6), tags: new Set(['x']) },
      },
    );
    expect(await keysOf(table, { sort: ['id'] })).to.deep.equal(['b', 'a']);
    expect(await keysOf(table, { where: { tags: 'y' } })).to.deep.equal(['a']);
    expect(await keysOf(table, { where: { at: new Date(6) } })).to.deep.equal(['b']);
    const late = tableOf({ value: { ...value, prepare: () => undefined }, indexes: ['tags'] });
    expect(await late.catch((thrown: unknown) => thrown)).to.include({ code: 'parameter_invalid' });
  });

  it('returns a key in JSON once, however it was spelled', async () => {
    const raw = await tableOf({ value: string }, { '{"id":1}': '{"n":1}' });
    await raw.put('{"id": 1}', '{"n":1}');
    const table = await tableOf({ key: json<object>(), value: json<object>() });
    expect(await keysOf(table, { where: { n: 1 } })).to.deep.equal([{ id: 1 }]);
    expect(await table.count()).to.equal(1);
  });

  it('refuses what it would have to drop', async () => {
    const table = await tableOf({ value: json<object>() }, { a: { n: 1 } });
    const wrong = [
      { n: 1 },
      { where: { n: undefined } },
      { where: { n: Number.NaN } },
      { where: { n: /1/ } },
      { where: { n: { $mod: 1 } } },
      { limit: 0 },
      { sort: 'n' },
    ];
    for (const [at, options] of wrong.entries()) {
      const error = await keysOf(table, options as FindOptions).catch((thrown: unknown) => thrown);
      expect(error, `${at}`).to.be.instanceOf(BitacoraError).and.include({ code: 'parameter_invalid' });
    }
    for (const options of [
      { group: {} },
      { by: 'n' },
      { values: { n: { $median: 'n' } } },
      { by: ['n'], sort: ['m'] },
    ]) {
      const error = await groupsOf(table, options as GroupOptions).catch((thrown: unknown) => thrown);
      expect(error, JSON.stringify(options)).to.include({ code: 'parameter_invalid' });
    }
    for (const columns of ['n', [5], [''], Array.from({ length: 33 }, (_, at) => `f${at}`)]) {
      const error = await tableOf({ columns: columns as string[] }).catch((thrown: unknown) => thrown);
      expect(error, JSON.stringify(columns)).to.include({ code: 'parameter_invalid' });
    }
    for (const indexes of ['n', [[]], [5]]) {
      const error = await tableOf({ indexes: indexes as unknown as string[] }).catch((thrown: unknown) => thrown);
      expect(error, JSON.stringify(indexes)).to.include({ code: 'parameter_invalid' });
    }
  });
});
