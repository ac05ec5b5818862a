import { expect } from 'chai';
import { runWell } from '../support/conformance/program.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { orms } from '../support/orms/orms.ts';
import { BothServers } from '../support/postgres-clients/both-servers.ts';
import { type PgBouncer, startPgBouncer } from '../support/postgres-clients/pgbouncer.ts';
import { WireClient, wire } from '../support/postgres-clients/wire-client.ts';

const types = {
  ref: 'uuid',
  title: 'text',
  seats: 'integer',
  price: 'decimal(10,2)',
  paid: 'boolean',
  opened: 'timestamptz',
  closed: 'timestamptz',
  note: 'text',
};
const createTickets = `create table tickets (_key text primary key, ref uuid, title text, seats bigint,
  price numeric(10,2), paid boolean, opened timestamptz, closed timestamptz, note text)`;
/** No ticket has a note. */
const tickets = {
  a: {
    ref: '00000000-0000-4000-8000-00000000000a',
    title: 'Zoë',
    seats: 2,
    price: 19.9,
    paid: true,
    opened: '2026-03-01T10:00:00.123Z',
    closed: '2026-07-01T12:00:00+02:00',
  },
  b: {
    ref: '00000000-0000-4000-8000-00000000000b',
    title: '',
    seats: null,
    price: 5,
    paid: false,
    opened: '2026-03-02T00:00:00Z',
  },
};

describe('ORMs and PgBouncer', function () {
  this.timeout(180_000);
  const servers = new BothServers();
  const topic = freshTopicName('tickets');
  const clients: WireClient[] = [];
  let pooler: PgBouncer;

  before(async function () {
    await servers.start(this, { tickets: { topic, types } });
    await servers.real.sql(createTickets);
    pooler = await orSkip(this, startPgBouncer(servers.port));
  });

  after(async () => {
    for (const client of clients) client.socket.destroy();
    await pooler?.server.stop();
    await servers.stop();
  });

  async function pooled(setUp = ''): Promise<WireClient> {
    const client = new WireClient(pooler.server.port);
    clients.push(client);
    await client.ask(wire.start({ user: 'postgres' }));
    await client.query(setUp);
    return client;
  }

  const linearizable = `set bitacora.consistency = 'linearizable'`;

  for (const [state, rows] of Object.entries({ empty: [], full: Object.entries(tickets) })) {
    describe(`on a table that is ${state}`, () => {
      before(async () => {
        for (const [key, row] of rows) {
          const json = JSON.stringify({ _key: key, ...row });
          await servers.real.sql(`insert into tickets select * from json_populate_record(null::tickets, '${json}')`);
          await produceRaw(servers.kafka, topic, [{ key, value: JSON.stringify(row) }]);
        }
        const client = await pooled(linearizable);
        expect(await client.query('select count(*) from tickets')).to.include(`D ${rows.length}`);
      });

      for (const [name, install] of Object.entries(orms)) {
        it(`${name} reads what it reads from PostgreSQL, also behind PgBouncer`, async function () {
          const [program, ...args] = await orSkip(this, install());
          const read = async (port: number) => (await runWell(program!, [...args, `${port}`])).stdout.split('\n');
          const lines = await servers.alike(read);
          expect(lines).to.include(`count ${rows.length}`);
          expect(await read(pooler.server.port)).to.deep.equal(lines);
        });
      }
    });
  }

  it("keeps each client's settings on a shared connection", async function () {
    if (!pooler.poolsTransactions) this.skip();
    const show = 'show bitacora.records; show bitacora.consistency';
    const [strict, plain] = [await pooled(linearizable), await pooled()];
    await strict.query(`set bitacora.records = 'complete'`);
    expect(await plain.query(show)).to.include.members(['D memory', 'D local']);
    expect(await strict.query(show)).to.include.members(['D complete', 'D linearizable']);
  });

  it('runs a shared statement after a column has widened only for a client that knows it', async function () {
    if (!pooler.poolsTransactions) this.skip();
    const client = await pooled(linearizable);
    const run = (statement: string) => [wire.bind({ statement }), wire.execute(), wire.sync];
    for (const n of ['1', '1.5']) {
      await produceRaw(servers.kafka, servers.topics.loose, [{ key: 'a', value: `{"n":${n}}` }]);
      await client.query('select n from loose');
      const prepare = [wire.parse('select n from loose', n), wire.describe('S', n)];
      expect(await client.ask(...prepare, ...run(n))).to.include(`D ${n}`);
    }
    expect(await client.ask(...run('1'))).to.include('E ERROR 0A000');
  });
});
