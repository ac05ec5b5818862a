import { expect } from 'chai';
import { loadModule } from 'libpg-query';
import { avroCodec } from '../../../src/formats/avro/codec.ts';
import { protobufCodec } from '../../../src/formats/protobuf/codec.ts';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { Catalogue } from '../../../src/sql/catalogue/catalogue.ts';
import { Postgres } from '../../../src/sql/catalogue/postgres.ts';
import { absentName } from '../../../src/sql/copy/shape.ts';
import { Dialect } from '../../../src/sql/dialect/dialect.ts';
import { cellsOf } from '../../../src/sql/encoded-rows.ts';
import { wantedOf } from '../../../src/sql/log/wanted.ts';
import { pathsMax } from '../../../src/sql/paths/path.ts';
import { routeOf } from '../../../src/sql/routing/route.ts';
import { registered, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { CopyRig } from '../../support/rigs/copy-rig.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { pathStatements } from '../../support/sql/paths.ts';

describe('the columns of paths into JSON', function () {
  this.timeout(60_000);
  let postgres: Postgres;
  let catalogue: Catalogue;
  let rig: CopyRig;
  let dialect: Dialect;

  before(async () => {
    await loadModule();
    postgres = await Postgres.start();
    catalogue = new Catalogue(postgres);
    rig = await CopyRig.start({ memory_limit: '100MB', temp_directory: '' });
    dialect = await Dialect.start(postgres, rig.instance);
  });
  after(async () => {
    await rig.stop();
    await postgres.stop();
  });

  /** Returns the statement's first rows, and what the copy stores. */
  async function run(text: string) {
    const { tables, connection, close } = await rig.copies.open(['t'], rig.ask, routeOf(text).part);
    const { columns, storedNames, paths } = tables[0]!;
    catalogue.define(tables[0]!);
    const result = await dialect.run({ text }, tables, connection);
    const rows = cellsOf({ length: 0, bytes: (await result.next()) ?? Buffer.alloc(0) }).map(String);
    result.close();
    await close();
    const hasWhole = storedNames[columns.findIndex(({ name }) => name === 'data')] !== absentName;
    return { rows, hasWhole, pathCount: paths!.length };
  }

  async function wantedOfLog(text: string) {
    const { table } = await rig.copies.fork('t', rig.ask, new AbortController().signal);
    catalogue.define(table);
    return wantedOf(dialect.foresee({ text }, [table]), [table], postgres)[0]!;
  }

  it('stand in for the whole value, in a copy and over the log', async () => {
    await rig.add(['{"id":1,"data":{"a":1}}']);
    for (const text of pathStatements(new Random(testSeed))) {
      expect((await run(text)).hasWhole, text).to.equal(false);
      expect([...(await wantedOfLog(text)).storedNames], text).not.to.include('f2');
    }
    const { filter, paths, page } = await wantedOfLog(`select id from t where data->'a'->>0 = 'x' limit 3`);
    expect(filter).to.include(paths[0]!.storedName);
    expect(page?.count).to.equal(3);
  });

  it('follow changes, outlast a new copy, and are not part of `*`', async () => {
    const topic = await rig.add(['{"id":1,"data":{"a":1}}', '{"id":2,"data":{"a":2}}']);
    await run(`select data->>'a' from t`);
    topic.write('k0', null);
    topic.write('k1', '{"id":2,"data":{"a":3,"b":4}}');
    expect(await run(`select data->>'a' from t`)).to.deep.equal({ rows: ['3'], hasWhole: false, pathCount: 1 });
    expect(await run(`select id, data->'b' from t`)).to.deep.equal({ rows: ['2,4'], hasWhole: false, pathCount: 2 });
    expect((await run('select * from t')).rows).to.deep.equal(['2,{"a":3,"b":4},k1,0-3,2026-01-01 00:00:00+00,']);
  });

  it('are filled without the whole object being sent', async () => {
    await rig.add(Array(1_000).fill('{"data":{"user":{"name":"Zo\\u00eb"},"tags":[1, 2.0],"other":1}}'));
    const sent = new Set<string>();
    rig.onReply = ({ pulled }) => {
      for (const key of pulled?.vectors?.vectors.keys() ?? []) sent.add(key);
    };
    const { rows } = await run(`select data->'user'->>'name', data->'tags'->1 is null, count(*) from t group by 1, 2`);
    expect(rows).to.deep.equal(['Zoë,f,1000']);
    expect([...sent]).to.have.members(['["data","user","name"]', '["data","tags"]']);
  });

  it('are read beside NUL in a name that many rows repeat', async () => {
    await rig.add(Array.from({ length: 400 }, (_, id) => `{"id":${id},"data":{"a":1,"\\u0000":2}}`));
    expect((await run(`select data->'a' from t where id = 399`)).rows).to.deep.equal(['1']);
  });

  describe('under a schema', () => {
    const record = (name: string, fields: object[]) => ({ type: 'record', name, fields });
    const data = record(
      'D',
      ['a', 'b'].map((name) => ({ name, type: 'string' })),
    );
    const avro = JSON.stringify(record('R', [{ name: 'data', type: data }]));
    const proto = 'syntax = "proto3"; message R { D data = 1; } message D { string a = 1; string b = 2; }';
    const fields = ['a', 'b'].map((field) => ({ field, type: 'string' }));
    const struct = JSON.stringify({ type: 'struct', fields: [{ field: 'data', type: 'struct', fields }] });
    const [ofAvro, ofProto] = [avroCodec(avro, []), protobufCodec(proto, [])];
    const framed = (id: number, body: Buffer) => Buffer.concat([Buffer.of(0, 0, 0, 0, id), body]);
    for (const [name, value, odd, write] of [
      ['Avro', 'registry', '\0', (json: string) => framed(1, ofAvro.write(json))],
      ['Protobuf', 'registry', '\0', (json: string) => framed(2, ofProto.write(json))],
      ['JSON Schema', 'registry', '\ud800', (json: string) => framed(3, Buffer.from(json))],
      ['Connect', 'connect', '\ud800', (json: string) => `{"schema":${struct},"payload":${json}}`],
      ['Debezium', 'debezium', '\0', (json: string) => `{"after":${json},"source":{},"op":"c"}`],
    ] as const) {
      it(`show an odd text in base64, and its siblings, in ${name}`, async () => {
        const server = await scriptedRegistry({
          'schemas/ids/1': registered(avro),
          'schemas/ids/2': registered(proto, { schemaType: 'PROTOBUF' }),
          'schemas/ids/3': registered({ type: 'object' }, { schemaType: 'JSON' }),
        });
        const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
        try {
          const rows = Array.from({ length: 1_000 }, (_, i) => ({ data: { a: 'x', b: i === 999 ? odd : 'y' } }));
          await rig.add(
            rows.map((row) => write(JSON.stringify(row))),
            { value, registry },
          );
          expect((await run(`select count(data->>'a') from t`)).rows).to.deep.equal(['1000']);
          const shown = await run(`select data->'b'->>'base64' from t where data->>'b' <> 'y'`);
          expect(shown.rows).to.deep.equal([Buffer.from(odd).toString('base64')]);
        } finally {
          await Promise.all([registry.stop(), server.stop()]);
        }
      });
    }
  });

  it('are not stored beside the whole value, unless they choose rows of the log', async () => {
    for (const whole of ['*', 'data']) {
      await rig.add(['{"data":{"a":1,"b":2}}']);
      const text = `select ${whole}, data->'a' from t where data->>'b' = '2'`;
      expect(await run(text)).to.include({ hasWhole: true, pathCount: 0 });
      expect((await wantedOfLog(text)).paths.map(({ hops, onlyChooses }) => [hops, onlyChooses])).to.deep.equal([
        [['b'], true],
      ]);
    }
  });

  it('are limited in number', async () => {
    await rig.add(['{"data":{"a":1}}']);
    const most = Array.from({ length: pathsMax }, (_, i) => `data->${i}`);
    expect(await run(`select ${most} from t`)).to.include({ hasWhole: false, pathCount: pathsMax });
    expect(await run(`select data->'a' from t`)).to.deep.equal({ rows: ['1'], hasWhole: true, pathCount: 0 });
  });

  it('are not needed to read many fields of wide JSON in little memory', async () => {
    const wide = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`n${i}`, 'x'.repeat(40)]));
    await rig.add(Array(2_000).fill(JSON.stringify({ data: { wide } })));
    await run('select count(data) from t');
    const counts = Array.from({ length: 6 }, (_, i) => `count(data${i % 2 ? '::jsonb' : ''}->'wide'->>'n${i}')`);
    expect(await run(`select ${counts.join('+')} from t`)).to.deep.equal({
      rows: ['12000'],
      hasWhole: true,
      pathCount: 0,
    });
  });
});
