import { deserialize, serialize } from 'node:v8';
import { expect } from 'chai';
import { avroCodec } from '../../../src/formats/avro/codec.ts';
import { protobufCodec } from '../../../src/formats/protobuf/codec.ts';
import { recordsFormat } from '../../../src/formats/records/record-format.ts';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { Copies, type OpenTables } from '../../../src/sql/copy/copies.ts';
import { Feeds } from '../../../src/sql/copy/feeds.ts';
import type { Ask } from '../../../src/sql/copy/messages.ts';
import { absentName, type CopiedTable, type Part } from '../../../src/sql/copy/shape.ts';
import type { LogAsk } from '../../../src/sql/log/answers.ts';
import { allTime } from '../../../src/sql/log/coverage.ts';
import { LogTable } from '../../../src/sql/log/log-table.ts';
import type { Wanted } from '../../../src/sql/log/wanted.ts';
import type { Notice } from '../../../src/sql/notice.ts';
import { storedNameOf } from '../../../src/sql/paths/path.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { LogFeed } from '../../../src/table/feed/log-feed.ts';
import { View } from '../../../src/table/view.ts';
import { registered, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { runCount, testCount } from '../../support/generators/counts.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { fixedTypes, untidyFields, untidyRows, untidyTypes } from '../../support/generators/untidy-rows.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { type Bytes, CopyRig, readerOf, type TopicOptions } from '../../support/rigs/copy-rig.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { logLimits, recordOf, ScriptedTopic, startMs } from '../../support/rigs/log-rig.ts';

const records = { sinceMs: undefined, bytesMax: undefined };
const never = new AbortController().signal;

/** Returns all that a statement can learn of a table, with the rows in their order. */
async function contentsOf(table: CopiedTable, connection: OpenTables['connection'], notices: readonly Notice[]) {
  const { columns, storedNames, relation, widened, contents } = table;
  const cells = storedNames.flatMap((name) => (name === absentName ? [] : `coalesce(${name}::text, 'NULL')`));
  const result = await connection.runAndReadAll(`select concat_ws(' | ', ${cells}) from ${relation}`);
  return {
    columns: columns.map(({ name, type }) => ({ name, type, ...contents!.fieldIn(name) })),
    widened: widened!.map((column) => ({ ...column, oddKey: column.oddKey() })),
    looks: contents!.looks.typing,
    notices,
    rows: result.getRows().flat(),
  };
}

describe('rows that reach SQL as vectors', () => {
  let rig: CopyRig;
  let vectorRows = 0;

  beforeEach(async () => {
    rig = await CopyRig.start();
    vectorRows = 0;
    rig.onReply = ({ pulled }) => {
      vectorRows += pulled?.vectors?.count ?? 0;
    };
  });
  afterEach(() => rig.stop());

  async function seen(part: Part = {}, copies = rig.copies, ask = rig.ask) {
    const { tables, connection, notices, close } = await copies.open(['t'], ask, part);
    return contentsOf(tables[0]!, connection, notices).finally(close);
  }

  /** Returns a function that compares the rig's copy with another one, for which all rows travel whole. */
  function comparing(part: Part = {}) {
    const feeds = new Feeds();
    const copies = new Copies(rig.instance);
    const table = async () => new TableApi(rig.topics.get('t')!.table, rig.client);
    const ask: Ask = (request) =>
      feeds.answer({ ...request, ...{ needs: undefined } }, { table, consistency: () => rig.consistency });
    return async () => {
      const contents = await seen(part);
      expect(contents).to.deep.equal(await seen(part, copies, ask));
      return contents;
    };
  }

  /** Reads the values from a log in both ways, and compares the results. Memory has only the first value. */
  async function compareLog(
    values: readonly Bytes[],
    options: TopicOptions,
    names?: ReadonlySet<string>,
    view?: View,
    more?: Partial<Wanted>,
  ) {
    const topic = await ScriptedTopic.start('t', 1);
    const connection = await rig.instance.connect();
    const format = recordsFormat({ topic: 't', key: 'auto', value: 'auto', registry: undefined, ...options });
    const read = async (usesVectors: boolean) => {
      let feed: LogFeed;
      const ask = async (request: LogAsk) => {
        if (request.kind === 'stop') return feed.close();
        if (request.kind === 'read') {
          const selection = { ...request.selection, ...(!usesVectors && { needs: undefined }) };
          feed = new LogFeed(logLimits(), 't', { ...topic.open(), format, ...(view && { view }) }, selection, never);
        }
        const batch = await feed.next();
        vectorRows += batch.vectors?.count ?? 0;
        return deserialize(serialize(batch));
      };
      const fork = { ...(await rig.copies.fork('t', rig.ask, never)), positions: [values.length] };
      const table = new LogTable({ fork, range: undefined, isPinned: false, counts: undefined, ask });
      const want = (): Wanted => {
        const wanted = fork.reader.columns.filter(({ name }) => names?.has(name) ?? true);
        const storedNames = new Set(wanted.map(({ storedName }) => storedName));
        const filter = names ? 'true' : '_offset % 7 > 0';
        return {
          storedNames,
          paths: [],
          range: allTime,
          places: undefined,
          filter,
          term: { kind: 'and', parts: [] },
          page: undefined,
          signature: '',
          ...more,
        };
      };
      while (!table.serves(want())) await table.read(want);
      const size = await connection.runAndReadAll(`select sum(strlen(t::text)) from ${table.asStored.relation} t`);
      const contents = await contentsOf(table.asStored, connection, table.notices);
      return { ...contents, paths: table.asStored.paths, textBytes: Number(size.getRows()[0]![0]) };
    };
    try {
      await rig.add(values.slice(0, 1), { ...options, table: { ...options.table, records } });
      await topic.fill(0, values.length, (i) => ({
        ...recordOf({}, startMs + i, `k${i}`),
        value: Buffer.from(values[i]!),
      }));
      const contents = await read(true);
      expect(contents).to.deep.equal(await read(false));
      return contents;
    } finally {
      connection.closeSync();
      await topic.stop();
    }
  }

  function drawn(seed: number) {
    const random = new Random(seed);
    const options = { types: [untidyTypes, fixedTypes, undefined][seed % 3] };
    const names = [...untidyFields, '_unfit', '_key', '_version', '_record_key'].filter(() => random.below(3) === 0);
    const columns = seed % 3 === 0 ? new Set([...names, '_timestamp']) : undefined;
    // Some spellings of these fields are unusual for their types, which could make all rows travel whole.
    const oftenPlain = options.types === fixedTypes ? ['int', 'amount', 'size', 'at'] : [];
    return { random, options, columns, rows: untidyRows(random, 2_000, oftenPlain) };
  }

  for (let seed = testSeed; seed < testSeed + runCount(testCount(30)); seed += 1) {
    it(`give a copy what whole rows give it (seed ${seed})`, async () => {
      const { random, options, columns, rows } = drawn(seed);
      const hasRecords = seed % 5 < 2;
      const table = hasRecords ? { records } : {};
      const topic = await rig.add(rows, { ...options, table, key: random.pick(['auto', 'json']) });
      const compare = comparing({ columns });
      await compare();
      for (let i = 0; i < 1_900; i += 1) {
        const key = hasRecords ? random.pick([`${i * i}`, `{"id":${i}}`, 'é"', i === 900 ? '\0' : 'k']) : `k${i}`;
        topic.write(key, i % 20 === 0 ? null : rows[i % 3]!, 0, i % 9 === 0 ? topic.nowMs + 1 : undefined);
      }
      await compare();
      topic.nowMs += 2;
      const all = await compare();
      expect(vectorRows).to.be.above(0);
      // DuckDB itself converts the values of a single row, from literals.
      const single = await seen({ key: hasRecords ? '0:1950' : 'k1950' });
      if (columns === undefined) expect(all.rows).to.include.members(single.rows);
    });

    it(`give a read of the log what whole rows give it (seed ${seed})`, async () => {
      const { options, columns, rows } = drawn(seed);
      await compareLog(rows, options, columns);
      expect(vectorRows).to.be.above(0);
    });
  }

  it('give a long read of the log the same sample of the fields that it wants', async () => {
    const rows = Array.from({ length: 23_000 }, (_, i) =>
      JSON.stringify({ a: i < 21_000 ? `${i}` : 'NA', ...(i % 3 < 2 && { b: { c: [`${i} ms`] } }) }),
    );
    // Both paths stop at the array, which the vector of `b` has too.
    const paths = ['x', 'y']
      .map((name) => ({ column: 'b', hops: ['c', name], isText: true, onlyChooses: false }))
      .map((path) => ({ ...path, storedName: storedNameOf('f4', path) }));
    await compareLog(rows, {}, new Set(['a', 'b']), undefined, { paths });
    expect(vectorRows).to.be.above(21_500);
  });

  it('have the types of Avro and Protobuf, although a schema is missing in the middle of a batch', async () => {
    const server = await scriptedRegistry();
    const registries = [0, 1].map(
      () => new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger }),
    );
    const random = new Random(testSeed);
    const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more });
    const fields: readonly (readonly [name: string, type: unknown, usual: unknown, rare: unknown])[] = [
      ['l', 'long', 1, '9007199254740993'],
      ['d', 'double', 0.1 + 0.2, 'NaN'],
      ['b', 'bytes', 'AP8=', ''],
      ['u', logical('string', 'uuid'), 'b68a35a7-17ad-35b3-af2a-ae46edb45450', 'x'.repeat(36)],
      ['n', logical('bytes', 'decimal', { precision: 20, scale: 2 }), '-1.10', '123456789012345678.91'],
      ['day', logical('int', 'date'), '1969-03-01', '9999-12-31'],
      ['t', logical('long', 'time-micros'), '10:00:00.000001', null],
      ['at', logical('long', 'timestamp-millis'), '2026-03-01T10:00:00.123Z', '0001-01-01T00:00:00Z'],
    ];
    const avro = JSON.stringify({
      type: 'record',
      name: 'R',
      fields: fields.map(([name, type]) => ({ name, type: ['null', type] })),
    });
    const proto = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
      message M { int32 l = 1; string s = 2; google.protobuf.Timestamp at = 3; }`;
    const codecs = [avroCodec(avro, []), protobufCodec(proto, [])];
    server.answers['schemas/ids/1'] = registered(avro);
    server.answers['schemas/ids/2'] = registered(proto, { schemaType: 'PROTOBUF' });
    const values = Array.from({ length: 1_800 }, (_, i) => {
      const id = i > 410 && random.below(2) === 0 ? 2 : 1;
      const members = fields.map(([name, , usual, rare]) => [name, i > 300 && random.below(100) === 0 ? rare : usual]);
      const row =
        id === 1 ? Object.fromEntries(members) : { l: i, s: `line\n${i}`, at: '2026-03-01T10:00:00.123456789Z' };
      return Buffer.concat([Buffer.of(0, 0, 0, 0, id), codecs[id - 1]!.write(JSON.stringify(row))]);
    });
    try {
      await compareLog(values, { registry: registries[0] });
      expect(vectorRows).to.be.above(400);
      for (const part of [{ columns: new Set(['s']) }, {}]) {
        vectorRows = 0;
        await rig.add(values, { registry: registries[1] });
        await comparing(part)();
        expect(vectorRows).to.be.above(400);
      }
      const named = { columns: new Set([...fields.map(([name]) => name), 's']) };
      await rig.add(values, { registry: registries[1] });
      const atOnce = await seen(named);
      await rig.add(values, { registry: registries[1] });
      await seen({ columns: new Set(['s']) });
      vectorRows = 0;
      await seen({ columns: new Set(['l', 'u', 'at']) });
      expect([(await seen(named)).rows, vectorRows]).to.deep.equal([atOnce.rows, 0]);
    } finally {
      await Promise.all([...registries, server].map((part) => part.stop()));
    }
  });

  const numbered = (count: number, odd: Record<number, string> = {}): string[] =>
    Array.from({ length: count }, (_, i) => odd[i] ?? `{"a":${i},"b":${i}}`);
  const typesOf = ({ columns }: Awaited<ReturnType<typeof seen>>): string =>
    columns.flatMap(({ name, type }) => (name.startsWith('_') ? [] : `${name} ${type}`)).join(', ');

  it('let a column narrow again when its odd row goes', async () => {
    const topic = await rig.add(numbered(600, { 400: '{"a":"x"}' }));
    expect((await seen()).widened).to.have.nested.property('0.oddKey', 'k400');
    topic.write('k400', null);
    expect(typesOf(await seen())).to.equal('a integer, b integer');
  });

  it('take their types from the rows that a condition rejects', async () => {
    const contents = await compareLog(numbered(600, { 490: '{"a":1.50}' }), {});
    expect([typesOf(contents), contents.rows.length]).to.deep.equal(['a numeric(5,2), b integer', 514]);
  });

  // Only one row of each field needs the field's type, and that row differs from the others in a single measure.
  const measures = [
    ['whole', '1.5', '123.5', 'numeric(4,1)'],
    ['scale', '1.50', '1.500', 'numeric(4,3)'],
    ['needed', `1${'0'.repeat(20)}.${'0'.repeat(18)}`, `0.${'0'.repeat(17)}1`, 'double precision'],
    ['bits', '2147483647', '2147483648', 'bigint'],
    ['inexact', '0.30000000000000004', '0.30000000000000005', 'numeric(17,17)'],
    ['zeros', '1.0000000001', '1.50', 'numeric(11,10)'],
  ];
  for (const oddRow of [300, 4_500, 8_999]) {
    it(`take each measure of digits from row ${oddRow}, whichever block and batch has it`, async () => {
      const rows = Array.from(
        { length: 9_000 },
        (_, i) => `{${measures.map(([name, usual, odd]) => `"${name}":${i === oddRow ? odd : usual}`)}}`,
      );
      const types = measures.map(([name, , , type]) => `${name} ${type}`).join(', ');
      const columns = new Set(['whole']);
      expect(typesOf(await compareLog(rows, {}, columns))).to.equal(types);
      await rig.add(rows);
      expect(typesOf(await seen({ columns }))).to.equal(types);
      expect(vectorRows).to.be.above(2 * 8_800);
    });
  }

  it('do not keep a path that only chooses them beside its whole value', async () => {
    const rows = Array.from({ length: 400 }, (_, i) => `{"data":{"text":"${String(i % 2).repeat(1_000)}"}}`);
    const path = { column: 'data', hops: ['text'], isText: true, onlyChooses: true };
    const storedName = storedNameOf('f3', path);
    const more = { paths: [{ ...path, storedName }], filter: `${storedName} > '1'` };
    const contents = await compareLog(rows, {}, new Set(['data']), undefined, more);
    expect(contents.textBytes).to.be.below(200 * 1_200);
    expect([contents.rows.length, contents.paths]).to.deep.equal([200, []]);
  });

  it('take nothing from hidden rows', async () => {
    const rows = numbered(1_500, { 900: '{"a":1.50,"secret":1}' });
    expect(typesOf(await compareLog(rows, {}, undefined, View.ofRecords([Buffer.from('k1')])))).to.equal(
      'a integer, b integer',
    );
    await rig.add(rows);
    rig.client = readerOf('k1');
    expect(typesOf(await seen())).to.equal('a integer, b integer');
    expect(vectorRows).to.be.above(600);
  });

  it('show one moment, although rows change after their block was decoded', async () => {
    const topic = await rig.add(numbered(9_000, { 8500: '{"late":1}' }));
    rig.onReply = async ({ pulled }) => {
      if (pulled?.serial !== 1) return;
      expect(pulled.moment).to.equal(undefined);
      for (let i = 8_000; i < 9_000; i += 2) topic.write(`k${i}`, '{"a":-1}');
      await rig.ask({ kind: 'open', table: 't' });
    };
    const part = { columns: new Set(['a', 'late']) };
    const expected = Array.from({ length: 9_000 }, (_, i) => (i === 8_500 ? 'NULL | 1' : `${i} | NULL`));
    expect((await seen(part)).rows.sort()).to.deep.equal(expected.sort());
    expect((await seen(part)).rows.filter((row) => row === '-1 | NULL')).to.have.length(500);
  });

  it('have only the columns that statements have named', async () => {
    await rig.add(numbered(600));
    await seen({ columns: new Set(['a']) });
    expect((await seen({ columns: new Set(['b']) })).rows.at(-1)).to.equal('599 | 599');
  });
});
