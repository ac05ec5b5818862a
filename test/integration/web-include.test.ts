import { expect } from 'chai';
import { connect, type Database, type DatabaseError, ExactNumber } from '../../src/web/web.ts';
import { kafkaName, type OwnKafka, ownKafka } from '../support/kafka/kafka.ts';
import { adaId, startRelatedTables } from '../support/samples/related-tables.ts';
import { until } from '../support/until.ts';

interface Order {
  id: number;
  customer_id: number | null;
}
interface Related {
  customer: { id: number; name: string };
  lines: { order_id: number; position: number; serial: number; $included: { order: Order } }[];
}

describe(`includes in the web client, on ${kafkaName}`, () => {
  let kafka: OwnKafka;
  let tables: Awaited<ReturnType<typeof startRelatedTables>>;
  let db: Database;
  const orders = () => db.table<Order, Related>('orders');

  before(async function () {
    kafka = await ownKafka(this);
    tables = await startRelatedTables(kafka.brokerList);
    db = connect({ url: tables.node.url });
  });
  after(async () => {
    await tables?.stop();
    await kafka?.stop();
  });

  it('looks up a row with named relations, and says which list is cut', async () => {
    const { included, cut, positions } = (await orders().get(1, { include: ['customer', 'lines.order'] }))!;
    expect(included.customer).to.deep.equal({ id: new ExactNumber(adaId), name: 'Ada <b>' });
    expect(included.lines.map(({ $included }) => $included.order?.id)).to.deep.equal(Array(12).fill(1));
    expect(cut).to.deep.equal(['lines']);
    expect(positions).to.deep.equal({ orders: '0:3', customers: '0:2', lines: '0:15' });
    expect(await orders().get(4, { include: ['customer'] })).to.equal(undefined);
    expect((await orders().get(2, { include: [] }))?.included).to.deep.equal({});
  });

  it('keeps the digits of a filter in an include', async () => {
    const where = { serial: 9007199254740993n };
    const include = { lines: { table: 'lines', on: { order_id: 'id' }, where, fields: ['position'] } } as const;
    const found = { lines: [{ position: 3 }] };
    expect((await orders().get(1, { include }))?.included).to.deep.equal(found);
    const { entries } = await orders().query({ include, sort: ['id'] });
    expect(entries.map(({ included }) => included)).to.deep.equal([found, { lines: [] }, { lines: [] }]);
  });

  it("passes on the node's refusal", async () => {
    const asking = orders().query({ include: { lines: { table: 'lines', on: { position: 'id' } } } });
    expect(await asking.catch(({ code }: DatabaseError) => code)).to.equal('index_missing');
  });

  it('has a new live result when only an included row changes', async () => {
    const names: unknown[] = [];
    const stop = orders().live({ where: { id: 3 }, include: ['customer'] }, ({ entries }) =>
      names.push(entries[0]?.included.customer?.name),
    );
    try {
      await until(() => names.length === 1);
      await db.table('customers').put(7, { id: 7, name: 'Cy' });
      await until(() => names.length === 2);
    } finally {
      stop();
    }
    expect(names).to.deep.equal([undefined, 'Cy']);
  });
});
