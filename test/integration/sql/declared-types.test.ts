import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { build } from 'esbuild';
import { flagsOf, type TypeRemedy } from '../../../src/query/hints/type-remedy.ts';
import { messagesOf, type Notice } from '../../../src/sql/notice.ts';
import { type ScriptedRegistry, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { runCount, testCount } from '../../support/generators/counts.ts';
import { fc } from '../../support/generators/fast-check.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { kafkaName, type OwnKafka, ownKafka } from '../../support/kafka/kafka.ts';
import { createTopic, produceRaw } from '../../support/kafka/topics.ts';
import { runCli } from '../../support/nodes/cli-process.ts';
import { exploreInProcess, type RunningExplorer } from '../../support/nodes/explored.ts';
import { filterOn, typedSchemas, typedTopics } from '../../support/sql/typed-rows.ts';

type Translate = (table: object, columns: object[], filter: string, zone: string) => { sql: string; notes: string[] };

/** Returns the function behind "Open in SQL". It is bundled, because the console's source needs the browser's types. */
async function consoleTranslation(): Promise<Translate> {
  const contents = `import { readAddress } from './base/address.ts'; import { DisplayZone } from './base/time.ts';
    import { translations } from './sql/translate.ts';
    export default (table, columns, filter, zone) => translations(
      readAddress('#/sql/' + table.table + '?q=' + encodeURIComponent(filter)).place, columns, { table, zone: new DisplayZone(zone) })[0];`;
  const resolveDir = fileURLToPath(new URL('../../../src/console', import.meta.url));
  const { outputFiles } = await build({ stdin: { contents, resolveDir }, bundle: true, format: 'esm', write: false });
  return (await import(`data:text/javascript,${encodeURIComponent(outputFiles[0]!.text)}`)).default;
}

interface Outcome {
  readonly rows?: unknown[][];
  /** The hint of the error, or the notices. */
  readonly advice: string;
  readonly remedy?: TypeRemedy;
}

describe(`declared types in SQL, on ${kafkaName}`, function () {
  this.timeout(240_000);
  let kafka: OwnKafka;
  let registry: ScriptedRegistry;
  let explored: RunningExplorer;

  before(async function () {
    kafka = await ownKafka(this);
    registry = await scriptedRegistry({ ...typedSchemas });
    explored = await exploreInProcess([kafka.brokerList, '--port', '0', '--schema-registry-url', registry.url]);
  });
  after(async () => {
    await explored?.stop();
    await registry?.stop();
    await kafka?.stop();
  });

  async function fill(topic: string, values: readonly (string | Buffer)[], keyOf = (i: number) => `k${i}`) {
    await createTopic(kafka, topic, { partitions: 1, config: { 'cleanup.policy': 'compact' } });
    await produceRaw(
      kafka,
      topic,
      values.map((value, i) => ({ key: keyOf(i), value })),
    );
  }

  async function run(sql: string, zone = 'UTC'): Promise<Outcome> {
    const headers = { 'Content-Type': 'application/json', Authorization: `Bearer ${explored.token}` };
    const body = JSON.stringify({ sql, zone });
    const response = await fetch(`http://127.0.0.1:${explored.port}/rpc/sql`, { method: 'POST', headers, body });
    const {
      rows,
      notices,
      noticeDetails = [],
      hint,
      detail,
      ...problem
    } = (await response.json()) as {
      rows: unknown[][];
      notices: string[];
      noticeDetails?: Notice[];
      hint?: string;
      remedy?: TypeRemedy;
      detail: string;
    };
    expect(messagesOf(noticeDetails)).to.deep.equal(notices ?? []);
    const { remedy } = noticeDetails.find(({ code }) => code === 'type_needed') ?? problem;
    const outcome = response.ok ? { rows, advice: notices.join('\n') } : { advice: hint ?? `No hint for: ${detail}` };
    if (remedy === undefined) return outcome;
    // The remedy reveals only what the text says.
    expect(outcome.advice).to.include(`${remedy.reason} With a broker, use: ${flagsOf(remedy)}`);
    return { ...outcome, remedy };
  }

  describe('a filter and its statement of "Open in SQL" select the same rows', () => {
    for (const [name, topic] of Object.entries(typedTopics)) {
      it(`in ${name} (TEST_SEED=${testSeed})`, async () => {
        const translate = await consoleTranslation();
        await fill(name, fc.sample(topic.value, { seed: testSeed, numRuns: 60 }));
        const table = await explored.read(name, topic.settings);
        const [{ columns }] = (await explored.ask('GET', `/rpc/sql?table=${name}`)).json().tables as [
          { columns: object[] },
        ];
        const filters = fc.sample(filterOn(topic), { seed: testSeed, numRuns: runCount(testCount(150)) });
        let telling = 0;
        for (const where of filters) {
          const found = await explored.ask('POST', `/rpc/query?table=${name}`, { where, limit: 100 });
          const keys = (found.json().entries as { key: string }[]).map(({ key }) => key);
          const { sql, notes } = translate(table, columns, JSON.stringify(where), 'Asia/Tokyo');
          const about = `${JSON.stringify(where)}\n${sql}`;
          expect(notes.join(), about).not.to.include('leaves out');
          const { rows, advice } = await run(sql.replace('select *', 'select _key'), 'Asia/Tokyo');
          expect(rows?.flat(), `${about}\n${advice}`).to.deep.equal(keys);
          if (keys.length > 0 && keys.length < 60) telling += 1;
        }
        expect(telling).to.be.above(filters.length / 3);
      });
    }
  });

  it('one stray number leaves the sum of a column exact, in a command and over the log', async () => {
    const usual = (i: number): string => (i % 2 === 0 ? '{"a":0.49,"b":0.49}' : '{"a":19.4,"b":19.4}');
    await fill('strays', [...Array.from({ length: 2_000 }, (_, i) => usual(i)), '{"a":1e37,"b":1e-40}']);
    const sql = 'select sum(a) = 19890 and sum(b) = 19890 as exact from strays where a < 20';
    for (const rows of ['keys', 'records']) {
      const { stdout, stderr } = await runCli(kafka, ['sql', '--json', '--rows', rows, sql]);
      expect(stdout.toString(), stderr).to.equal('{"exact":true}\n');
    }
  });

  describe('the remedy of a hint or a notice gives the right result', () => {
    const flights = [
      ['997', '5', '9s', 15, '03/01/2026'],
      ['4983', 'NA', '10s', 4, '01/02/2026'],
      ['NA', 20, '2m', 8, '12/31/2025'],
    ].map(([distance, delay, took, fare, day], i) => ({
      distance,
      delay,
      took,
      fare,
      day,
      id: i,
      tip: [0.1, 0.2, 0.1 + 0.2][i],
      mass: [0.49, 19.4, 1e37][i],
      ratio: (i + 1) / 7,
      departed: `2026-03-01T1${i}:00:00Z`,
      seen: 1772359200000 + i,
      userId: i,
      user: ['ana', 'bo', 'ana'][i],
      end: i,
      'log.level': 'warn',
      tags: ['a', `t${i}`],
      plane: ['N1', 'NA', 'N2'][i],
      spans: [{ traceId: Buffer.alloc(16, 0xf0 + i).toString('base64') }],
      ship: { city: 'Vigo', kg: `${9 + i}`, at: `2026-03-01T1${i}:00:00Z`, tax: ['1', 'NA', '3'][i] },
    }));
    const settings = { valueFormat: 'json', keyFormat: 'json', types: { id: 'number' } };
    before(() =>
      fill(
        'flights',
        flights.map((row) => JSON.stringify(row)),
        (id) => JSON.stringify({ id }),
      ),
    );

    it('if it names types', async () => {
      for (const [sql, right] of [
        ['select max(distance) from flights', 4983],
        ['select d from (select distance d from flights) f order by 1 desc nulls last limit 1', 4983],
        ["with f as (select * from flights) select count(*) from f where distance > '1000'", 1],
        ['select avg(distance + delay) from flights', 1002],
        ['select sum(distance::int) from flights', 5980],
        ['select avg(delay) from flights', 12.5],
        ["select max(nullif(distance, '0')) from flights", 4983],
        ['select count(*) from flights where distance is null', 1],
        ['select min(distance / fare) from flights where id = 1', 1245.75],
        ['select sum(tip) from flights where id < 2', 0.3],
        ['select max(took) from flights', '00:02:00'],
        ['select sum(fare) / count(*) / 2 from flights', 4.5],
        ["select count(*) from flights where departed >= '2026-03-01 11:00'", 2],
        ["select max(extract(hour from departed)) from flights where distance like '9%'", 10],
        ['select max(extract(hour from seen)) from flights', 10],
        ["select sum((ship->>'tax')::numeric) from flights", 4],
      ] as const) {
        await explored.read('flights', settings);
        const { rows, advice, remedy } = await run(sql);
        expect(rows, sql).not.to.deep.equal([[right]]);
        expect(remedy?.types, `${sql}: ${advice}`).to.deep.include({ table: 'flights', field: 'id', type: 'number' });
        const types = Object.fromEntries(remedy!.types.map(({ field, type }) => [field, type]));
        await explored.read('flights', { ...settings, types });
        const mended = await run(sql);
        expect(mended.rows, `${sql}: ${mended.advice}`).to.deep.equal([[right]]);
        expect(mended.remedy, sql).to.equal(undefined);
      }
      expect((await run("select ship->>'tax' from flights")).advice).to.include('The column _unfit has them');
      expect((await run("select ship->>'tax' from flights order by 1 desc")).advice).to.include('NULLS LAST');
      expect((await run('select sum(ratio), max(tip) from flights')).advice).to.equal('');
      expect(await run('select max(id) from flights')).to.deep.equal({ rows: [[2]], advice: '' });
    });

    it('if a calculation is inexact or slow', async () => {
      await explored.read('flights', settings);
      for (const sum of ['sum(abs(tip))', 'stddev(tip)', 'max(tip) - min(tip)', 'sum(t)']) {
        const { advice } = await run(`select ${sum} from (select tip, greatest(0, tip) t from flights) f`);
        expect(advice, sum).to.include('are not exact');
      }
      expect((await run('select sum(mass) from flights')).advice).to.include('"mass"::float8');
      expect((await run('select sum(mass::float8), count(tip) + 1 from flights')).advice).to.equal('');
    });

    it('if it is pasted into the command', async () => {
      const sql = 'select max(distance) from flights';
      const { stderr } = await runCli(kafka, ['sql', '--json', sql]);
      const flags = /use: (.*)$/m.exec(stderr)![1]!.split(' ');
      expect((await runCli(kafka, ['sql', '--json', ...flags, sql])).stdout.toString()).to.equal('{"max":4983}\n');
    });

    it('if it shows a form of SQL', async () => {
      await explored.read('flights', settings);
      const spans = 'flights, json_array_elements(spans) s';
      for (const [sql, wrong, form, right] of [
        ['select max($) from flights', 'userId', /Write (.*)\.$/, 2],
        ['select max($) from flights f', 'f.userId', /Write (.*)\.$/, 2],
        ['select max($) from flights', '"flights.userId"', /Write (.*)\.$/, 2],
        ['select max($) from flights', 'log.level', /Write (.*)\.$/, 'warn'],
        ['select max($) from flights', 'ship.city', /Write (.*), or/, 'Vigo'],
        ['select max($) from flights f', 'f.ship.city', /Write (.*), or/, 'Vigo'],
        ['select max($) from flights', 'city', /Write (.*), or/, 'Vigo'],
        ['select max($) from flights', 'end', /quotes: (.*)\.$/, 2],
        ['select count(*) from flights where "user" = $', '"ana"', /write (.*)\.$/, 2],
        ["select count(*) from flights where $ = 'ana'", 'user', /Write (".*") in/, 2],
        ['select count(*) from flights, $', 'unnest(tags)', /Write (.*) for texts/, 6],
        ['select max($) from flights', 'cardinality(tags)', /Write (.*)\.$/, 2],
        ['select max($) from flights', "ship->>'kg'", /Write (.*)\.$/, 11],
        ["select count(*) from flights where $ >= '2026-03-01 11:00'", "ship->>'at'", /Write (.*)\.$/, 2],
        ['select $ / 4 from flights where id = 0', 'fare', /Write (.*), or give/, 3.75],
        ['select count($) from flights', 'plane', /Write (.*)\.$/, 2],
        [`select count(*) from ${spans} where s->>'traceId' = $`, `'${'f1'.repeat(16)}'`, /Write (.*)\.$/, 1],
        [`select count(s->>$) from ${spans}`, "'trace_id'", /meant (.*)\.$/, 3],
        ['select avg($) from flights', 'delay', /write (\(.*\))\./, 12.5],
        ["select count(*) from flights where $ = '2'", '_key', /write (.*), or use/, 1],
        ['select count(*) from (select fare from flights group by $) g', 'id', /add (.*) to GROUP/, 3],
        ['select $ from flights where id = 1 group by id', 'fare', /write (.*)\.$/, 4],
      ] as const) {
        const { advice } = await run(sql.replace('$', wrong));
        expect(advice, wrong).to.match(form);
        const mended = await run(sql.replace('$', form.exec(advice)![1]!));
        expect(mended, `${wrong}: ${advice}`).to.deep.equal({ rows: [[right]], advice: '' });
      }
      expect((await run('select "faire" from flights')).advice).to.include('Perhaps you meant');
      expect((await run('select fare from (select id from flights) f')).advice).not.to.include('quotes');
      expect((await run('select count(*) from flights where "user" = user')).rows).to.deep.equal([[0]]);
      expect((await run('select max(day) from flights')).advice).to.include('to_timestamp');
      expect(await run('select max(departed) from flights')).to.deep.equal({
        rows: [['2026-03-01T12:00:00Z']],
        advice: '',
      });
    });
  });

  it('tells of records without a key, and of a field that an older schema lacks', async () => {
    const row = (fields: object[], payload: object) => JSON.stringify({ schema: { type: 'struct', fields }, payload });
    const id = { field: 'id', type: 'int32' };
    const newer = row([id, { field: 'cancelled', type: 'boolean', default: false }], { id: 2, cancelled: false });
    await createTopic(kafka, 'old', { partitions: 1 });
    await produceRaw(kafka, 'old', [
      { key: 'a', value: row([id], { id: 1 }) },
      { key: 'b', value: newer },
      { value: newer },
    ]);
    const sql = 'select count(*) from old where not cancelled';
    await explored.read('old', { valueFormat: 'connect', rows: 'keys', newestSchema: false });
    const { rows, advice } = await run(sql);
    expect(rows).to.deep.equal([[1]]);
    expect(advice).to.include('left out 1 record without a key').and.include('"newestSchema: true"');
    await explored.read('old', { valueFormat: 'connect', rows: 'records', newestSchema: true });
    expect(await run(sql)).to.deep.equal({ rows: [[3]], advice: '' });
  });

  it('finds a UUID that is stored in upper case without an index', async () => {
    const id = 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11';
    await fill('uuids', Array(5).fill(JSON.stringify({ id, items: [{ id }] })));
    await explored.read('uuids', { valueFormat: 'json', types: { id: 'uuid', 'items.id': 'uuid' } });
    for (const where of [{ id }, { items: { $elemMatch: { id } } }]) {
      const found = await explored.ask('POST', '/rpc/query?table=uuids', { where });
      expect(found.json().entries, JSON.stringify(where)).to.have.length(5);
    }
  });

  it('refuses to compare a text that was cut inside an emoji, and names the type that mends it', async () => {
    await fill(
      'notes',
      ['cut \ud83d', 'cut', 'whole'].map((note) => JSON.stringify({ note })),
    );
    const sql = "select note from notes where note like 'cut%' order by 1";
    const { rows, remedy } = await run(sql);
    expect([rows, remedy?.types]).to.deep.equal([undefined, [{ table: 'notes', field: 'note', type: 'text' }]]);
    await explored.read('notes', { valueFormat: 'json', types: { note: 'text' } });
    expect((await run(sql)).rows).to.deep.equal([['cut'], ['cut \ufffd']]);
  });

  it('reads a header beside a binary one', async () => {
    await createTopic(kafka, 'dead');
    await produceRaw(kafka, 'dead', [{ value: '{}', headers: { why: 'too slow', offset: Buffer.of(0, 0, 0, 42) } }]);
    const { rows } = await run("select _headers->>'why', _headers::jsonb->'offset' from dead");
    expect(rows).to.deep.equal([['too slow', { base64: 'AAAAKg==' }]]);
  });
});
