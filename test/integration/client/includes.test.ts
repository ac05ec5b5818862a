import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { keyCommands } from '../../../src/cli/data/key-commands.ts';
import { queryCommand } from '../../../src/cli/data/query/query-command.ts';
import { dispatch } from '../../../src/cli/dispatch.ts';
import { Output } from '../../../src/cli/print/output.ts';
import { type Client, connect } from '../../../src/client/client.ts';
import type { QueryPageData } from '../../../src/client/wire/database-data.ts';
import { avroClientOn } from '../../support/avro/avro-rig.ts';
import { AvroSocket } from '../../support/avro/avro-socket.ts';
import { kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../../support/kafka/topics.ts';
import { ConfiguredNodes } from '../../support/nodes/configured-nodes.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';

const manyOrders = 5_001;
const rows: Readonly<Record<string, readonly string[]>> = {
  orders: ['{"id":1,"customer_id":1}', '{"id":2,"customer_id":null}'],
  customers: ['{"name":"Ada","card":9007199254740993}'],
  lines: ['{"order_id":1,"product_id":1}', '{"order_id":1,"product_id":9}'],
  products: ['{"title":"bell"}'],
  many: Array.from({ length: manyOrders }, () => '{"id":1}'),
};
const relations = {
  customer: { table: 'customers', key: 'customer_id' },
  lines: { table: 'lines', on: { order_id: 'id' } },
};
const settings: Readonly<Record<string, object>> = {
  orders: { relations },
  lines: { indexes: [['order_id']], relations: { product: { table: 'products', key: 'product_id' } } },
};

describe(`includes at the Avro port and in commands, with ${kafkaName}`, function () {
  this.timeout(60_000);
  let nodes: ConfiguredNodes<InProcessNode>;
  let node: InProcessNode;
  let db: Client;
  const topics: Record<string, string> = {};

  before(async function () {
    const kafka = await sharedKafka(this);
    const tables: Record<string, Record<string, unknown>> = {};
    for (const [name, values] of Object.entries(rows)) {
      const topic = freshTopicName(name);
      await createTopic(kafka, topic, { partitions: 1, config: { 'cleanup.policy': 'compact' } });
      await produceRaw(
        kafka,
        topic,
        values.map((value, at) => ({ key: String(at + 1), value })),
      );
      topics[name] = topic;
      tables[name] = { topic, valueFormat: 'json', ...settings[name] };
    }
    nodes = new ConfiguredNodes(kafka, InProcessNode);
    node = await (await nodes.start(tables)).ready();
    await node.until(async () => (await node.fetch('/rpc/query?table=orders&include=customer,lines.product')).ok);
    db = await connect({ nodes: [`127.0.0.1:${node.avroPort}`], table: 'orders' });
  });
  after(async () => {
    await db?.close();
    await nodes?.stop();
  });

  async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
    const list: T[] = [];
    for await (const item of items) list.push(item);
    return list;
  }

  function command(line: string) {
    const seen = { stdout: '', stderr: '' };
    const stopping = new AbortController();
    const stream = new PassThrough().on('data', (chunk) => {
      seen.stdout += chunk;
    });
    const ended = dispatch([queryCommand, ...keyCommands], [...line.split(' '), '--table', 'orders'], {
      environment: { BITACORA_URL: node.url },
      stdin: new PassThrough(),
      output: new Output(stream),
      note: (note) => {
        seen.stderr += `${note}\n`;
      },
      interrupted: () => stopping.signal,
    }).then((code) => ({ code, ...seen }));
    return Object.assign(ended, { seen, stop: () => stopping.abort() });
  }

  const oneLine = '{"lines":{"limit":1,"fields":["product_id"]}}';
  const cutNote = 'The include "lines" has more rows than are shown';

  it('refuses include in the methods that cannot honour it', async () => {
    const options = { include: ['customer'] } as object;
    const calls = {
      get: () => db.get('1', options),
      getMany: () => db.getMany(['1'], options),
      scan: () => all(db.scan(options)),
      watch: async () => db.watch(options),
    };
    for (const [method, call] of Object.entries(calls)) {
      expect(await call().then(() => '', String)).to.include(`${method} has no option "include"`);
    }
  });

  it('gives the client rows, null and lists, with all digits', async () => {
    const matches = await all(db.query({ include: ['customer', 'lines.product'] }));
    expect(matches.map(({ included }) => included)).to.deep.equal([
      {
        customer: { name: 'Ada', card: '9007199254740993' },
        lines: [
          { order_id: 1, product_id: 1, $included: { product: { title: 'bell' } } },
          { order_id: 1, product_id: 9, $included: { product: null } },
        ],
      },
      { customer: null, lines: [] },
    ]);
    expect(matches[0]).not.to.have.property('cut');
    expect((await all(db.query()))[0]).not.to.have.property('included');
    expect((await all(db.query({ include: [] }))).map(({ included }) => included)).to.deep.equal([{}, {}]);
  });

  it('tells the client of a list that was cut, and of an include that is refused', async () => {
    const include = { customer: { where: { card: 9007199254740992n } }, lines: { limit: 1, sort: ['-product_id'] } };
    const [first] = await all(db.query({ include }));
    expect(first).to.deep.include({
      included: { customer: null, lines: [{ order_id: 1, product_id: 9 }] },
      cut: ['lines'],
    });
    const refusal = await all(db.query({ include: { a: { table: 'products', on: { title: 'id' } } } })).catch(String);
    expect(refusal).to.include('index_missing');
  });

  it('keeps pages within what the client reads, however many lists are cut', async () => {
    const many = await connect({ nodes: [`127.0.0.1:${node.avroPort}`], table: 'many', timeoutMs: 60_000 });
    try {
      const list = { ...relations.lines, limit: 1 };
      const include = Object.fromEntries(Array.from({ length: 16 }, (_, at) => [`list${at}`, list]));
      const matches = await all(many.query({ include }));
      expect(new Set(matches.map(({ key }) => String(key))).size).to.equal(manyOrders);
      expect(matches.every(({ cut }) => cut?.length === 16)).to.equal(true);
    } finally {
      await many.close();
    }
  });

  it('has the positions of each table in a page', async () => {
    const client = await avroClientOn(await AvroSocket.open({ port: node.avroPort }));
    try {
      const page = (await client.value('queryIncluding', { table: 'orders', include: 'customer' })) as QueryPageData;
      const at = (table: string, position: number) => ({
        table,
        positions: [{ partition: 0, position, topic: topics[table] }],
      });
      expect(JSON.parse(JSON.stringify(page.tables))).to.deep.equal([at('orders', 2), at('customers', 1)]);
      const plain = (await client.value('query', { table: 'orders' })) as QueryPageData;
      expect([plain.tables, plain.entries[0]!.included, plain.entries[0]!.cut]).to.deep.equal([[], null, null]);
    } finally {
      client.socket.destroy();
    }
  });

  it('prints related rows as a table, as CSV and as JSON', async () => {
    const table = await command('query --fields id --include customer');
    expect(table.stdout).to.equal(
      'KEY  id  customer.name     customer.card\n  1   1  Ada            9007199254740993\n  2   2  -                             -\n',
    );
    const csv = await command(`query --fields id --include ${oneLine} --csv`);
    expect(csv.stdout).to.equal('_key,id,lines\n1,1,"[{""product_id"":1}]"\n2,2,[]\n');
    const json = await command(`query --include ${oneLine} --json --limit 1`);
    expect(JSON.parse(json.stdout)).to.deep.include({ included: { lines: [{ product_id: 1 }] }, cut: ['lines'] });
    for (const { stderr } of [csv, json]) expect(stderr).to.include(cutNote);
    expect(table.stderr).not.to.include(cutNote);
  });

  it('prints the related rows of one key', async () => {
    const named = await command('get 1 --include customer --include lines.product');
    expect(named.stdout).to.include('"card":9007199254740993').and.to.include('"title":"bell"');
    expect(named).to.include({ code: 0, stderr: '' });
    expect((await command(`get 1 --include ${oneLine}`)).stderr).to.include(cutNote);
    expect((await command('get 3 --include customer')).code).to.equal(1);
  });

  it('refuses what --include cannot mean', async () => {
    for (const [line, code, reason] of [
      ['query --include customer --count', 2, 'without --count'],
      ['query --include customer --group id', 2, 'without --count, --group'],
      ['query --include {customer}', 2, 'is not JSON'],
      [`get 1 --include customer --include ${oneLine}`, 2, 'the only one'],
      ['get 1 --include buyer', 3, '"buyer"'],
      ['query --live --include buyer', 3, '"buyer"'],
    ] as const) {
      const outcome = await command(line);
      expect(outcome, line).to.include({ code, stdout: '' });
      expect(outcome.stderr, line).to.include(reason);
    }
  });

  it('prints a live result again when an included row changes', async () => {
    const include = '{"a":{"table":"products","key":"id"},"lines":{"limit":1,"fields":["product_id"]}}';
    const live = command(`query --live --fields id --include ${include}`);
    try {
      await node.until(async () => live.seen.stderr.includes(cutNote));
      await node.fetch('/rpc?table=products&key=2', { method: 'PUT', body: '{"title":"pump"}' });
      await node.until(async () => live.seen.stdout.includes('pump'));
    } finally {
      live.stop();
    }
    const { code, stdout } = await live;
    expect(code).to.equal(0);
    expect(stdout.split('\n\n')[1]).to.equal(
      'KEY  id  a.title  lines\n  1   1  bell     [{"product_id":1}]\n  2   2  pump     []',
    );
  });
});
