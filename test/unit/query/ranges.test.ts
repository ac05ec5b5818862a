import { expect } from 'chai';
import { isDateAt, momentAt, momentOf } from '../../../src/formats/documents/time-value.ts';
import { documentOf } from '../../../src/formats/json/bytes.ts';
import { Span } from '../../../src/formats/times/span.ts';
import { comparableTimeJson, parseTime } from '../../../src/formats/times/time.ts';
import { Zone, zoneWork } from '../../../src/formats/times/zone.ts';
import { Filter } from '../../../src/query/filter.ts';
import { RangeIds } from '../../../src/query/groups/range-ids.ts';
import { rangesOf } from '../../../src/query/groups/ranges.ts';
import { passedOverHints } from '../../../src/query/hints/passed-over.ts';
import { parseQuery, queryAt } from '../../../src/query/query.ts';
import { relativeMs } from '../../../src/query/relative.ts';
import { shapeOf } from '../../../src/query/shape.ts';
import { testCount } from '../../support/generators/counts.ts';
import { testSeed as seed } from '../../support/generators/seeds.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { QueryBench } from '../../support/rigs/query-bench.ts';
import { until } from '../../support/until.ts';

const iso = (ms: number): string => new Date(ms).toISOString();
const groupOf = (...by: unknown[]): string => JSON.stringify({ by, values: { n: { $count: {} } } });
/** A time of a schema. */
const marked = (text: string): string => comparableTimeJson(parseTime(text)!, 'queried');

/** Makes a row of each JSON, as the field `v`. The rows have a schema if one has a marked time. */
function benchOf(values: readonly (string | undefined)[]): Promise<QueryBench> {
  const bench = new QueryBench();
  const schema = values.some((json) => json !== undefined && json.charCodeAt(1) < 6) ? 'T' : '';
  for (const [i, json] of values.entries()) {
    bench.write(`{"id":${i}}`, `${schema}{"k":${i % 2}${json === undefined ? '' : `,"v":${json}`}}`);
  }
  return bench.begin();
}

/** Returns each group as its start and count, and the hints. Rows and columns must agree. */
async function grouped(values: readonly (string | undefined)[], every: unknown, zone?: string) {
  const bench = await benchOf(values);
  const query = parseQuery({ group: groupOf({ field: 'v', every, zone }), limit: 10_000 });
  const cells = await bench.run(query, {});
  const rows = await bench.askRows(query);
  expect(bench.fields).to.deep.equal(['v']);
  expect([cells.groups, cells.passedOver]).to.deep.equal([rows.groups, rows.passedOver]);
  const groups = rows.groups!.map((json) => json.replace(/^\{"v":"?(.*?)"?,"n":(\d+)\}$/, '$1 $2'));
  return { groups, hints: passedOverHints(query.grouping!, rows.passedOver!) };
}

describe('groups by time and by range', () => {
  it(`reads the moment of a text as parseTime does, seed ${seed}`, () => {
    const random = new Random(seed);
    const parts = [
      ['0000', '0099', '1900', '1969', '2000', '2024', '9999'],
      ['-00', '-01', '-02', '-03', '-04', '-12', '-13'],
      ['-00', '-01', '-28', '-29', '-30', '-31', '-32'],
      ['', 'T00:00:00', ' 23:59:59', 'T24:00:00', 'T23:59:60', 'T10:61:00', 'T25:00:00', 't1:05', 'T1x:00:00'],
      ['', '', '.', '.5', '.123', '.000001', '.999999999', '.1234567890', '.1234567891', ',5'],
      ['', 'Z', 'Z', '+01:00', '-03:30', '+0545', '+24:00', ' UTC', 'Zx', '+01:00x'],
    ];
    for (let i = 0; i < testCount(50_000); i += 1) {
      const text = parts.map((each) => random.pick(each)).join('');
      const time = parseTime(text);
      const escaped = `"${text.replace(/[+:]|^./g, (each) => `\\u00${each.charCodeAt(0).toString(16)}`)}"`;
      const documents = [documentOf(`"${text}"`), documentOf(escaped), documentOf(time ? marked(text) : '1', true)];
      for (const document of documents) {
        const moment = momentAt(document, 0);
        expect(moment, text).to.deep.equal(time === undefined ? Number.NaN : momentOf(time));
        if (time !== undefined) expect(isDateAt(document, 0), text).to.equal(time.form === 'date');
      }
    }
  });

  it('has ranges without gaps or overlaps where clocks change in the oddest ways', () => {
    const changes = [
      ['Australia/Lord_Howe', '2025-04-05T15:00Z', '2025-10-04T15:30Z'],
      ['America/St_Johns', '2006-10-29T02:31Z', '2006-04-02T03:31Z'],
      ['America/Havana', '2025-11-02T05:00Z', '2025-03-09T05:00Z'],
      ['Asia/Kathmandu', '1985-12-31T18:30Z', '1919-12-31T18:18:44Z'],
      ['Pacific/Apia', '2011-12-30T10:00Z', '1892-07-04T11:26:56Z'],
    ];
    for (const [name, ...texts] of changes) {
      for (const changeMs of texts.map(Date.parse)) {
        for (const every of ['15m', '1h', '90m', '2h', '7h', '24h', '744h', '1d', '2d', '1w', '1mo']) {
          const rangeAt = (ms: number) => Span.parse(every)!.rangeAt(ms, Zone.named(name!)!);
          for (let [ms] = rangeAt(changeMs - 26 * 3_600_000); ms < changeMs + 26 * 3_600_000; ) {
            const [start, end] = rangeAt(ms);
            const inside = [end - 1, changeMs - 1, changeMs].filter((each) => each >= start && each < end);
            const found = [start, end > start, ...inside.map(rangeAt)].join();
            expect(found, `${name} ${every} ${iso(ms)}`).to.equal([ms, true, ...inside.map(() => [ms, end])].join());
            ms = end;
          }
        }
      }
    }
  });

  it('begins ranges where the documentation says', () => {
    for (const [every, zone, at, start, hours] of [
      ['1d', 'Europe/Madrid', '2026-03-29T12:00Z', '2026-03-28T23:00Z', 23],
      ['1d', 'Europe/Madrid', '2026-10-25T12:00Z', '2026-10-24T22:00Z', 25],
      ['6h', 'Europe/Madrid', '2026-10-25T04:59Z', '2026-10-24T22:00Z', 7],
      ['1h', 'Europe/Madrid', '2026-10-25T01:30Z', '2026-10-25T01:00Z', 1],
      ['1h', 'Australia/Lord_Howe', '2025-04-05T15:10Z', '2025-04-05T14:00Z', 1.5],
      ['1h', 'Australia/Lord_Howe', '2025-10-04T15:40Z', '2025-10-04T15:30Z', 0.5],
      ['1d', 'America/Havana', '2025-11-02T04:30Z', '2025-11-02T04:00Z', 25],
      ['1d', 'America/St_Johns', '2006-10-29T02:30:30Z', '2006-10-28T02:30Z', 25],
      ['2w', 'UTC', '1970-01-04T00:00Z', '1969-12-22T00:00Z', 336],
      ['1y', 'UTC', '0050-06-01T00:00Z', '0050-01-01T00:00Z', 8_760],
    ] as const) {
      const range = Span.parse(every)!.rangeAt(Date.parse(at), Zone.named(zone)!);
      expect(range.map(iso), `${every} ${zone}`).to.deep.equal(
        [0, hours].map((h) => iso(Date.parse(start) + h * 3_600_000)),
      );
    }
  });

  it('moves no date to another day, and takes a time without a zone as UTC', async () => {
    const texts = ['2026-03-01', '2026-03-01 02:00', '2026-03-01T02:00:00-05:00'];
    for (const values of [texts.map(marked), texts.map((text) => `"${text}"`)]) {
      expect((await grouped(values, '1d', 'America/New_York')).groups).to.deep.equal([
        '2026-02-28T05:00:00.000Z 1',
        '2026-03-01T00:00:00.000Z 1',
        '2026-03-01T05:00:00.000Z 1',
      ]);
    }
  });

  it('gives infinity its own groups, and places far times and the items of arrays', async () => {
    const far = ['-infinity', '0044-03-15 10:00 BC', '1969-12-31 23:59:59.9999', '12345-06-07 10:00', 'infinity'];
    const list = `[${['2026-01-01 10:00', '2026-02-01 10:00', '2027-01-01 00:00'].map(marked)}]`;
    const { groups, hints } = await grouped([...far.map(marked), list, '[]', 'null', '""', undefined], '1y');
    const years = ['-000043', '1969', '2026', '2027', '+012345'].map((year) => `${year}-01-01T00:00:00.000Z 1`);
    expect([groups, hints]).to.deep.equal([['null 3', '-infinity 1', ...years, 'infinity 1'], []]);
  });

  it('says why rows with a value are in the group null', async () => {
    const values = ['1772359200000', '"soon"', marked('10:00'), marked('2026-03-01 10:00')];
    const times = await grouped(values, '1h');
    const numbers = await grouped(values, 1e12);
    expect([times.groups, numbers.groups]).to.deep.equal([
      ['null 3', '2026-03-01T10:00:00.000Z 1'],
      ['null 3', '1000000000000 1'],
    ]);
    expect([...times.hints, ...numbers.hints].map(({ code }) => code)).to.deep.equal(['not_a_time', 'not_a_number']);
    expect(times.hints[0]!.message).to.match(/numbers and text and times of day.*"types".*epoch_s or epoch_ms/);
    expect(numbers.hints[0]!.message).to.match(/text and times and times of day.*"1h"/);
  });

  it('divides decimals exactly, and rounds negative numbers down', async () => {
    const near = ['0.29999999999999999999', '0.3', '0.30000000000000004', '0.6', '0.7', '-0.1', '-1e-999', '0', '-0'];
    expect((await grouped(near, 0.1)).groups).to.deep.equal(['-0.1 2', '0 2', '0.2 1', '0.3 2', '0.6 1', '0.7 1']);
    expect((await grouped(near, 0.3)).groups).to.deep.equal(['-0.3 2', '0 3', '0.3 2', '0.6 2']);
    const large = ['-1e999', '-20', '-11', '9007199254740992', '9007199254740999', '9007199254741000'];
    expect((await grouped(large, 10)).groups).to.deep.equal([
      '-Infinity 1',
      '-20 2',
      '9007199254740990 2',
      '9007199254741000 1',
    ]);
    const cents = Array.from({ length: 3_000 }, (_, i) => String((((i * 7) % 3_000) - 1_500) / 100));
    const expected = Array.from({ length: 1_000 }, (_, i) => `${(3 * i - 1_500) / 100} 3`);
    expect((await grouped(cents, 0.03)).groups).to.deep.equal(expected);
  });

  it(`has the same groups and ranges of times on columns as on rows, also after writes, seed ${seed}`, async () => {
    const random = new Random(seed);
    const anyMs = (): number => Date.parse('2026-10-20') + random.below(240) * 3_600_000 + random.below(3) - 1;
    const anyTime = (): string => marked(iso(anyMs()).replace('Z', random.pick(['Z', '4Z', ''])));
    const others = [() => 'null', () => '5', () => marked('2026-10-25'), () => `[${anyTime()},${anyTime()}]`];
    const bench = await benchOf(Array.from({ length: 300 }, anyTime));
    const rounds = [[anyTime], [anyTime, ...others], [() => `"${iso(anyMs()).replace('Z', '+09:00')}"`]];
    for (const makers of rounds) {
      for (let i = 0; i < 50; i += 1) bench.write(`{"id":${random.below(300)}}`, `T{"v":${random.pick(makers)()}}`);
      for (const [low, high] of [
        ['$gt', '$lte'],
        ['$gte', '$lt'],
      ] as const) {
        for (const bounds of [
          ['2026-10-22', '2026-10-27T10:00:00.0004Z'],
          ['2026-10-22', '2026-10-27'],
          [{ $now: '-3d' }, { $now: '+2d' }],
        ]) {
          const where = JSON.stringify({ v: { [low]: bounds[0], [high]: bounds[1] } });
          const by = [{ field: 'v', every: random.pick(['1s', '1h', '1d']), zone: 'Europe/Madrid' }, 'k'];
          const group = groupOf(...by.slice(0, 1 + random.below(2)));
          const query = queryAt(parseQuery({ where, group, limit: 10_000 }), Date.parse('2026-10-25'));
          const { groups } = await bench.run(query, {});
          expect(groups, where + group).to.deep.equal((await bench.askRows(query)).groups).and.not.be.empty;
        }
      }
    }
  });

  it(`finds the range of each point, however far the points are apart, seed ${seed}`, () => {
    const random = new Random(seed);
    for (const every of ['"1h"', '"1d"', '"1mo"', '0.3', '1e9']) {
      const ranges = rangesOf(every, every.startsWith('"') ? '"Australia/Lord_Howe"' : undefined);
      const texts: string[] = [];
      const ids = new RangeIds(ranges, (text) => (texts.includes(text) ? texts.indexOf(text) : texts.push(text) - 1));
      for (let i = 0; i < testCount(10_000); i += 1) {
        const { start } = ranges.around(random.pick([0, 0, -1e12, 1.76e12]) + random.below(40) * ranges.width);
        const point = start + random.pick([0, -0.5, 0.5, random.below(1_000) * Math.ceil(ranges.width / 1_000)]);
        const id = ids.idOf(point);
        const inSlot = ids.slots[Math.floor((point - ids.base) * ids.slotsPerPoint)] || id + 1;
        expect([texts[id], inSlot], `${every} ${point}`).to.deep.equal([ranges.around(point).text(), id + 1]);
      }
    }
  });

  it('places the times of each type to the nanosecond, and tells of a value in another unit', async () => {
    const hourNanos = BigInt(Date.parse('2026-10-25T01:00Z')) * 1_000_000n;
    const inUnit = (digits: number) => [`${hourNanos - 1n}e-${digits}`, `"${hourNanos / 10n ** BigInt(digits)}"`];
    for (const [type, [before, at]] of [
      ['time', ['"2026-10-25T02:59:59.999999999+02:00"', '"2026-10-25 01:00"']],
      ['epoch_s', inUnit(9)],
      ['epoch_ms', inUnit(6)],
      ['epoch_us', inUnit(3)],
      ['epoch_ns', inUnit(0)],
    ] as const) {
      const bench = new QueryBench(undefined, { v: type });
      for (const [id, json] of [before, at, `[${before},${at}]`, '1e30'].entries()) {
        bench.write(`{"id":${id}}`, `{"v":${json}}`);
      }
      await bench.begin();
      const group = groupOf({ field: 'v', every: '1h', zone: 'Europe/Madrid' });
      for (const [where, counts, hints] of [
        ['{}', 'null 1,00 2,01 2', 'not_a_time'],
        ['{"v":{"$lt":{"$now":"0s"}}}', '00 2,01 1', ''],
        ['{"v":{"$gte":{"$now":"0s"}}}', '00 1,01 2', ''],
      ]) {
        const query = queryAt(parseQuery({ where, group }), Number(hourNanos / 1_000_000n));
        for (const { groups, passedOver } of [await bench.run(query, {}), await bench.askRows(query)]) {
          const hours = groups!.map((json) => JSON.parse(json)).map(({ v, n }) => `${v?.slice(11, 13) ?? null} ${n}`);
          const codes = passedOverHints(query.grouping!, passedOver!).map(({ code }) => code);
          expect([hours.join(), codes.join()], `${type} ${where}`).to.deep.equal([counts, hints]);
        }
      }
      expect(bench.fields).to.deep.equal(['v']);
    }
  });

  it('looks at the clock while it asks for the offsets of times that are far apart', async () => {
    const bench = await new QueryBench().fill(1_000, (i) => ({ v: iso(i * 1e10), k: 1 }));
    await bench.ask({ group: groupOf('v', 'k') });
    for (const [zone, ...others] of [['Europe/Paris'], ['Europe/Rome', 'k']]) {
      let asks = zoneWork.asks;
      let asksMax = 0;
      const monotonicMs = (): number => {
        [asks, asksMax] = [zoneWork.asks, Math.max(asksMax, zoneWork.asks - asks)];
        return 0;
      };
      const query = parseQuery({ group: groupOf({ field: 'v', every: '1d', zone }, ...others), limit: 1_000 });
      const { groups } = await bench.run(query, { clock: { ...bench.parts.clock, monotonicMs } });
      monotonicMs();
      expect(asksMax, zone).to.be.within(1, 1_000);
      expect(groups).to.deep.equal((await bench.askRows(query)).groups);
    }
  });

  it('computes the range of a huge number once for many rows', () => {
    let computed = 0;
    const ids = new RangeIds(rangesOf('7', undefined), () => computed++);
    const found = [Number.MAX_VALUE, 1, Number.MAX_VALUE, 1e300, 1e300].map((point) => ids.idOf(point));
    expect(found).to.deep.equal([0, 1, 0, 2, 2]);
  });

  it('counts the moments of a column in its memory', async () => {
    const [times, texts] = await Promise.all(
      ['2026-03-01T10:00Z', '2026_03_01T10:00Z'].map((text) => benchOf([`"${text}"`])),
    );
    for (const bench of [times!, texts!]) await bench.ask({ group: groupOf('v') });
    expect(times!.columns.bytes - texts!.columns.bytes).to.equal(8 * 4_096);
  });

  it('refuses more ranges than a query may have groups, and names the limit', async () => {
    const values = Object.fromEntries(Array.from({ length: 16 }, (_, i) => [`n${i}`, { $count: {} }]));
    const bench = await new QueryBench().fill(25_001, (i) => ({ v: iso(i * 12_000_000) }));
    const group = JSON.stringify({ by: [{ field: 'v', every: '1s', zone: 'Europe/Madrid' }], values });
    const error = await bench.ask({ group }).catch((each: unknown) => each);
    expect(error).to.include({ code: 'too_many_groups' });
    expect(String(error)).to.match(/up to 25000 groups.*make "every" larger/);
  });

  it('refuses an item of "by" that it cannot honor', () => {
    for (const [item, message] of [
      [{ every: '1h' }, 'needs "field"'],
      [{ field: 'v', evry: '1h' }, 'no member "evry"'],
      ...[undefined, '1x', '0s', '1.5h', '-1h', '1M', '10', '1001y'].map((every) => [
        { field: 'v', every },
        'up to 1000 years',
      ]),
      [{ field: 'v', every: '745h' }, 'up to 31 days'],
      ...[0, -1, 1e31, 0.1 + 0.2].map((every) => [{ field: 'v', every }, 'with up to 15 digits']),
      ...['Mars/Olympus', '', 5].map((zone) => [{ field: 'v', every: '1d', zone }, 'no time zone']),
      [{ field: 'v', every: 5, zone: 'UTC' }, 'only with a length of time'],
    ]) {
      expect(() => parseQuery({ group: groupOf(item) }), JSON.stringify(item)).to.throw(message as string);
    }
  });

  it('keeps the ranges in the shape of a query', () => {
    const by = [{ field: 'v', every: '1d', zone: 'Asia/Tokyo' }, { field: 'w', every: 5 }, 'k'];
    expect(JSON.parse(shapeOf(parseQuery({ group: groupOf(...by) }))).group.by).to.deep.equal(by);
  });
});

describe('relative constants', () => {
  const nowMs = Date.parse('2026-03-31T10:00:00Z');

  it('count months by the calendar, and end at the last day of a shorter one', () => {
    const times = ['0s', '-90m', '+2d', '-1w', '-1mo', '+1mo', '-2mo', '-1y'].map((text) =>
      iso(relativeMs(`{"$now":"${text}"}`, nowMs)).slice(0, 16),
    );
    expect(times.join(' ')).to.equal(
      '2026-03-31T10:00 2026-03-31T08:30 2026-04-02T10:00 2026-03-24T10:00 2026-02-28T10:00 2026-04-30T10:00 2026-01-31T10:00 2025-03-31T10:00',
    );
  });

  it('compare plain text as a time, also through an index', async () => {
    const later = ['2026-03-31 09:00:00.0001', '2026-03-30T22:00:00-12:00', '2026-04-01'];
    const earlier = ['2026-03-31T09:00:00Z', '2026-04-01T02:00:00+18:00', '2026-03-31'];
    const years = Array.from({ length: 200 }, (_, i) => `"${1925 + i}-01-01"`);
    const bench = await benchOf([...[...later, ...earlier, 'soon', '10:00'].map((text) => `"${text}"`), '5', ...years]);
    bench.indexes.set([['v']]);
    await until(() => bench.indexes.all[0]!.isBuilt);
    for (const [bounds, expected] of [
      [{ $gt: { $now: '-1h' }, $lt: { $now: '+1mo' } }, later],
      [{ $lte: { $now: '-1h' }, $gt: { $now: '-1mo' } }, earlier],
    ] as const) {
      const query = queryAt(parseQuery({ where: JSON.stringify({ v: bounds }) }), nowMs);
      const results = [await bench.run(query, {}), await bench.askRows(query)];
      expect(results[0]!.index).to.equal('v');
      for (const { entries } of results) {
        expect(entries.map(([, { latin1 }]) => JSON.parse(latin1).v)).to.deep.equal(expected);
      }
    }
  });

  it('are refused where they mean nothing', () => {
    for (const $now of ['1h', '-1', '-1x', '-1001y', 5, null]) {
      expect(() => Filter.parse(JSON.stringify({ v: { $gt: { $now } } }))).to.throw('$now takes a sign');
    }
    for (const v of [{ $now: '0s' }, { $prefix: { $now: '0s' } }]) {
      expect(() => Filter.parse(JSON.stringify({ v }))).to.throw('only as the bound');
    }
    expect(() => Filter.parse('{"v":{"$in":[{"$now":"0s"}]}}')).to.throw('without operators');
    const stored = documentOf('{"v":{"$now":"0s"}}');
    const matches = (operator: string) => Filter.parse(`{"v":{"${operator}":{"$now":"0s"}}}`).matches(stored);
    expect([matches('$eq'), matches('$ne')]).to.deep.equal([true, false]);
  });
});
