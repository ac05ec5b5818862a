import avro from 'avsc';
import { expect } from 'chai';
import type { TypeList } from '../../../../src/formats/documents/types/types.ts';
import { fieldReading } from '../../../../src/formats/fields/row-fields.ts';
import { recordsFormat } from '../../../../src/formats/records/record-format.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { VectorDecoder } from '../../../../src/formats/vectors/decoder.ts';
import type { NewRecord } from '../../../../src/kafka/protocol/record-batch.ts';
import { QueryGroups } from '../../../../src/query/groups/groups.ts';
import { parseQuery, type QueryTexts } from '../../../../src/query/query.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { local } from '../../../../src/table/consistency.ts';
import { BlockSinks } from '../../../../src/table/log/block-sinks.ts';
import type { LogBlock, SinkTopic } from '../../../../src/table/log/vector-sink.ts';
import { View } from '../../../../src/table/view.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { runCount, testCount } from '../../../support/generators/counts.ts';
import { RandomQueries } from '../../../support/generators/random-queries.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { askLog, hourMs, logLimits, recordOf, ScriptedTopic } from '../../../support/rigs/log-rig.ts';
import { spansOf } from '../../../support/rigs/vectors.ts';

type Texts = Parameters<typeof askLog>[1];

const schema = {
  type: 'record',
  name: 'Event',
  fields: [
    { name: 'at', type: { type: 'long', logicalType: 'timestamp-millis' } },
    { name: 'n', type: 'double' },
    { name: 'text', type: 'string' },
  ],
};
const avroType = avro.Type.forSchema(schema as avro.Schema);
/** Madrid changes its clocks within a day after this time. */
const firstMs = Date.UTC(2026, 2, 28, 12);
const oddValues = [
  null,
  '',
  '{}',
  '{"n":1',
  '[1]',
  'text',
  '{"n":1,"n":2}',
  '{"$record":{"offset":1},"n":1.5}',
  '\0\0\0\0\x01',
];
const numbers = ['1.50', '15e-1', '-0', '9007199254740993', '0.30000000000000004', '1e400', '"1.5"', 'null', '[1.5,2]'];
const own = ['time', 'time', 'offset', 'partition', 'key', 'key.n', 'headers', 'headers.h', 'headerValues.h'];
const fields = ['at', 'at', 'at', 'n', 'n', 'text', 'text.n', ...own.map((name) => `$record.${name}`)];
const typeLists: TypeList[] = [
  {},
  {},
  { at: 'time', n: 'number' },
  { at: 'date', n: 'integer' },
  { at: 'epoch_ms', n: 'epoch_s', '$record.offset': 'epoch_s' },
];

function drawRecord(random: Random, queries: RandomQueries, hasAvro: boolean): NewRecord {
  const at = firstMs + random.below(48) * hourMs + random.pick([0, 0, -1, random.below(hourMs)]);
  const iso = new Date(at).toISOString();
  const time = random.pick([iso, iso, iso.replace('Z', '000001+05:30'), iso.slice(0, 10), [iso], at, 'soon']);
  const text = random.pick(['a', 'É\n', '{"n":1.5}', `${at}`.repeat(random.pick([1, 40, 40, 400]))]);
  const inAvro = Buffer.concat([Buffer.of(0, 0, 0, 0, 1), avroType.toBuffer({ at, n: random.below(30) / 6, text })]);
  const members = [
    `"at":${JSON.stringify(time)}`,
    `"${random.pick(['n', 'n', '\\u006e', 'text.n'])}":${random.pick(numbers)}`,
    `"text":${JSON.stringify(text)}`,
    queries.json(queries.document(2)).trim().slice(1, -1).trim(),
  ];
  const json = `{${members.filter((member) => member !== '' && random.below(10) > 0)}}`;
  const value = random.below(20) === 0 ? random.pick(oddValues) : hasAvro && random.below(3) === 0 ? inAvro : json;
  const key = random.pick([null, 'eu:1', `eu:${text}`, '{"n":2}', Buffer.of(0xff), hasAvro ? inAvro : 'us']);
  return {
    key: key === null ? null : Buffer.from(key),
    value: value === null ? null : Buffer.from(value),
    headers: queries.some(0, 2, () => ['h', Buffer.from(random.pick(['a', '1.5']))]),
    timestampMs: random.below(50) === 0 ? -1 : at,
  };
}

function drawQuery(random: Random, queries: RandomQueries): Texts {
  const field = (): string => (random.below(6) === 0 ? queries.paths(1)[0]! : random.pick(fields));
  const iso = new Date(firstMs + random.below(48) * hourMs).toISOString();
  const condition = (): object => ({
    [field()]: random.pick([
      { [random.pick(['$eq', '$ne', '$gte', '$lt'])]: random.pick([iso, iso, 1.5, '1.5', 'a']) },
      { $in: [iso, 1.5, 2, null] },
      { $exists: random.below(2) === 0 },
      { [random.pick(['$prefix', '$contains'])]: random.pick(['2026-03-29', '17', 'a', 'É']) },
    ]),
  });
  const both = { [random.pick(['$and', '$or'])]: [condition(), condition()] };
  const where = random.pick([{}, condition(), condition(), both, queries.json(queries.filter())]);
  const by = [...new Set(queries.some(0, 2, field))].map((name) =>
    random.below(2) === 0
      ? name
      : { field: name, ...random.pick([{ every: '1h' }, { every: '1d', zone: 'Europe/Madrid' }, { every: 0.5 }]) },
  );
  const values = { rows: { $count: {} }, total: { [random.pick(['$sum', '$avg', '$min', '$max'])]: field() } };
  const grouped = { group: { by, values }, limit: 1_000 };
  const sorted = { limit: random.pick([3, 20, 100]), sort: [random.pick(['', '-']) + field()] };
  return { where, ...random.pick([grouped, grouped, grouped, { count: true }, sorted, sorted]) };
}

describe('a query over blocks of the log', () => {
  let server: ScriptedRegistry;
  let topics: ScriptedTopic[];
  before(async () => {
    server = await scriptedRegistry({ 'schemas/ids/1': registered(schema) });
  });
  after(() => server.stop());
  beforeEach(async () => {
    topics = await Promise.all(['json', 'mixed'].map((name) => ScriptedTopic.start(name, 2)));
  });
  afterEach(() => Promise.all(topics.map((topic) => topic.stop())));

  /** Each query gets a new registry, so that its schema is missing in the middle of a block. */
  async function ask(texts: Texts, usesVectors: boolean, types: TypeList = {}, view = View.all) {
    const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    const format = recordsFormat({ topic: 't', key: 'auto', value: 'auto', registry, types });
    for (const topic of topics) topic.source = { format, view };
    fieldReading.isOn = usesVectors;
    try {
      const { count, groups, lines, hints, report } = await askLog(topics, texts);
      const { examined, matches, gaps } = report;
      return { count, groups, lines, hints, examined, matches, gaps };
    } finally {
      fieldReading.isOn = true;
      registry.stop();
    }
  }

  for (let seed = testSeed; seed < testSeed + runCount(testCount(6)); seed += 1) {
    it(`gives the results, hints and gaps of the plain decoder (TEST_SEED=${seed} TEST_RUNS=1)`, async () => {
      const random = new Random(seed);
      const queries = new RandomQueries(random);
      for (const topic of topics) {
        for (const length of [1, 200, 50]) {
          const records = Array.from({ length }, () => drawRecord(random, queries, topic.name === 'mixed'));
          await topic.append(1, { records });
        }
      }
      const takenBefore = fieldReading.taken;
      for (let round = 0; round < 30; round += 1) {
        const texts = drawQuery(random, queries);
        const types = random.pick(typeLists);
        const view = random.below(5) === 0 ? View.ofRecords([Buffer.from('eu:')]) : View.all;
        const found = await ask(texts, true, types, view);
        expect(found, JSON.stringify([texts, types])).to.deep.equal(await ask(texts, false, types, view));
      }
      expect(fieldReading.taken - takenBefore).to.be.above(2_000);
    });
  }

  it("agrees with a table's column of the records' times, also on later pages", async () => {
    const topic = topics[0]!;
    const timeMsOf = (i: number): number => (i % 997 === 0 ? -1 : firstMs + ((i * 7_919) % 3_001));
    await topic.append(0, { records: Array.from({ length: 9_000 }, (_, i) => recordOf({}, timeMsOf(i))) });
    const table = await topic.table();
    for (const field of ['$record.time', '-$record.time']) {
      const query = View.all.ask(parseQuery({ sort: [field], limit: 20 }));
      const first = await table.query(query, local);
      const second = await table.query({ ...query, after: first.after }, local);
      const { entries } = await askLog([topic], { sort: [field], limit: 40 });
      const offsets = [...first.entries, ...second.entries].map(([, { offset }]) => offset);
      expect(offsets, field).to.deep.equal(entries.map(({ offset }) => offset));
    }
  });

  for (const oldestFirst of [false, true]) {
    it(`keeps the matches before a batch whose schema is unavailable, with oldestFirst ${oldestFirst}`, async () => {
      server.answers['schemas/ids/2'] = (response) => void response.writeHead(503).end();
      for (let n = 0; n < 41; n += 1) {
        await topics[0]!.append(0, { records: [recordOf(n === 20 ? '\0\0\0\0\x02\x02' : { n }, firstMs + n)] });
      }
      const texts = { where: { n: { $gte: 0 } }, oldestFirst };
      const page = await ask({ ...texts, limit: 20 }, true);
      expect(page).to.deep.include({ matches: 20, examined: 20, gaps: [] });
      const longer = await ask({ ...texts, limit: 21 }, true);
      expect([longer.lines, longer.gaps.map(({ code }) => code)]).to.deep.equal([page.lines, ['unreadable']]);
    });
  }

  for (const usesVectors of [true, false]) {
    it(`puts a time into no range if it does not fit the type in its own table, with vectors ${usesVectors}`, async () => {
      const times = ['2026-03-01', '2026-03-01T10:00:00Z', ['2026-03-01T11:00:00Z']];
      for (const topic of topics) {
        const types: TypeList = topic.name === 'json' ? { at: 'date' } : {};
        const format = recordsFormat({ topic: 't', key: 'auto', value: 'json', registry: undefined, types });
        topic.source = { format, view: View.all };
        await topic.fill(0, times.length, (i) => recordOf({ at: times[i] }, firstMs));
      }
      const group = { by: [{ field: 'at', every: '1d' }], values: { rows: { $count: {} } } };
      fieldReading.isOn = usesVectors;
      try {
        const { groups } = await askLog(topics, { group });
        expect(groups).to.deep.equal(['{"at":null,"rows":2}', '{"at":"2026-03-01T00:00:00.000Z","rows":4}']);
      } finally {
        fieldReading.isOn = true;
      }
    });
  }

  it('counts the memory of its columns, and does without them if they do not fit', async () => {
    await topics[0]!.fill(0, 1, () => recordOf({ f0: 1 }, firstMs));
    const limits = logLimits();
    const sizes: number[] = [];
    for (const length of [5, 30]) {
      const where = { $or: Array.from({ length }, (_, i) => ({ [`f${i}`]: 1 })) };
      await askLog(topics, { where }, { limits, onMatch: () => void sizes.push(limits.unpacked.bytes) });
    }
    expect(sizes[0]).to.be.above(1_000_000);
    expect(sizes[1]).to.be.below(200_000);
    expect(limits.unpacked.bytes).to.equal(0);
  });

  it('keeps the meaning of numbers, times, arrays, odd names and absent values', async () => {
    const values = [
      ...['1.50', '1.5', '15e-1', '[0,1.5]', '9007199254740992', '9007199254740993', 'null'].map((n) => `{"n":${n}}`),
      ...['"2026-01-01T00:00:00.000000001Z"', '"2026-01-01T00:00:00Z"', '"soon"'].map((at) => `{"at":${at}}`),
      ...['{"a":{"b":1}}', '{"a.b":1}', '{"\\u0061":[{"b":1}]}', '{"a":{"b":2},"a":{"b":1}}'],
      ...['{"$record":{"offset":99},"n":1.5}', '{"n":1.5'],
    ];
    await topics[0]!.fill(0, values.length, (i) => recordOf(values[i], firstMs));
    for (const [where, count, gaps] of [
      ['{"n":1.5}', 4, 1],
      ['{"n":9007199254740993}', 1, 1],
      ['{"n":null}', 10, 1],
      ['{"n":{"$exists":false}}', 9, 1],
      ['{"at":{"$gt":"2026-01-01T00:00:00Z"}}', 1, 1],
      ['{"a.b":1}', 3, 1],
      ['{"$record.offset":{"$in":[0,99]}}', 1, 0],
    ] as const) {
      const found = await ask({ where, count: true }, true, { at: 'time' });
      expect([found.count, found.gaps.length], where).to.deep.equal([count, gaps]);
    }
  });
});

describe('the sink of blocks', () => {
  /** Gives the values to a sink. Returns its totals, and how often it could have paused. */
  async function take(texts: QueryTexts, values: readonly object[]) {
    const query = View.all.ask(parseQuery(texts));
    const seen = { steps: 0, left: 0 };
    const pacer = { goesOn: () => ++seen.steps > 0, yield: async () => {} };
    const sinks = new BlockSinks(pacer, query.grouping && new QueryGroups(query.grouping), () => true);
    const format = recordsFormat({ topic: 't', key: 'auto', value: 'json', registry: undefined });
    const sink = sinks.sinkFor({ query, source: { format } } as SinkTopic)!;
    const slices = spansOf(values.map((value) => JSON.stringify(value)));
    for (let first = 0; first < values.length; ) {
      const decoded = new VectorDecoder(sink.plan!).decode(slices, first);
      const rows = Uint16Array.from({ length: decoded.count }, (_, row) => row);
      const { left } = await sink.take({ slices, first, decoded, rows } as LogBlock, sink.plan!);
      seen.left += left.length;
      first += decoded.count;
    }
    return { ...seen, matches: sinks.matches, bytes: sinks.bytes };
  }

  it('takes distinct values, long texts and doubles of 17 digits without growing', async () => {
    const values = Array.from({ length: 20_000 }, (_, i) => ({ id: `${i}`.padEnd(i % 100 ? 30 : 9_000), n: i / 7 }));
    const group = '{"values":{"last":{"$max":"id"},"sum":{"$sum":"n"}}}';
    const taken = await take({ where: '{"id":{"$lt":"2"}}', group }, values);
    expect(taken).to.include({ matches: 11_112, left: 0, bytes: 0 });
  });

  it('can pause between the rows of a heavy filter, and leaves a row that needs pauses itself', async () => {
    const where = JSON.stringify({ $or: Array.from({ length: 100 }, (_, i) => ({ list: -1 - i })) });
    const values = [...Array(50).fill({ list: Array(1_000).fill(1) }), { list: Array(10_000).fill(1) }];
    expect(await take({ where, count: true }, values)).to.include({ steps: 51, left: 1 });
  });
});
