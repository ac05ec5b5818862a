import { expect } from 'chai';
import { parseQuery } from '../../src/query/query.ts';
import { Postgres } from '../support/debezium/postgres.ts';
import { testCount } from '../support/generators/counts.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { Random } from '../support/protocol/mutations.ts';
import { QueryBench } from '../support/rigs/query-bench.ts';

const minuteMs = 60_000;
const dayMs = 86_400_000;

/** Each zone has moments at which its clocks changed. */
const changes = {
  'Europe/Madrid': ['2026-03-29T01:00Z', '2026-10-25T01:00Z', '1949-04-30T22:00Z'],
  // The first change skips midnight, and the second repeats the hour before it.
  'America/Sao_Paulo': ['2017-10-15T03:00Z', '2018-02-18T02:00Z', '1965-12-01T03:00Z', '1914-01-01T03:06:28Z'],
  // Its clocks move by half an hour.
  'Australia/Lord_Howe': ['2025-04-05T15:00Z', '2025-10-04T15:30Z'],
  'Asia/Kathmandu': ['1985-12-31T18:30Z', '1919-12-31T18:18:44Z'],
  // Until 2011, its clocks changed a minute after midnight.
  'America/St_Johns': ['2026-03-08T05:30Z', '2026-11-01T04:30Z', '2006-10-29T02:31Z', '1969-10-26T04:30Z'],
  UTC: ['1970-01-01T00:00Z', '2024-02-29T00:00Z'],
};

const truncated = (unit: string) => (zone: string) => `date_trunc('${unit}', ts, '${zone}')`;
const local = (zone: string): string => `(ts AT TIME ZONE '${zone}')`;
/** Bins the times that the zone's clocks show. */
const binned =
  (length: string, origin = '1970-01-01') =>
  (zone: string) =>
    `date_bin('${length}', ${local(zone)}, '${origin}') AT TIME ZONE '${zone}'`;
/** Bins moments from a midnight of the zone, which tells the two passes of a repeated hour apart. */
const binnedMoments = (length: string) => (zone: string) =>
  `date_bin('${length}', ts, '1970-01-01 00:00Z'::timestamptz - (${local(zone)} - ${local('UTC')}))`;

const startsInSql: Readonly<Record<string, (zone: string) => string>> = {
  '1s': truncated('second'),
  '1m': truncated('minute'),
  '1h': truncated('hour'),
  '1d': truncated('day'),
  '1w': truncated('week'),
  '1mo': truncated('month'),
  '3mo': truncated('quarter'),
  '1y': truncated('year'),
  '10y': truncated('decade'),
  '10s': binnedMoments('10 seconds'),
  '15m': binnedMoments('15 minutes'),
  '6h': binned('6 hours'),
  '2d': binned('2 days'),
  '2w': binned('14 days', '1970-01-05'),
};

/**
 * After these changes, PostgreSQL gives some times a start that lies inside another range, or after the time itself.
 * That cannot be for ranges without overlap, so the comparison leaves out so many minutes for these lengths.
 * test/unit/query/ranges.test.ts covers them.
 */
const overlaps: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  '2025-04-05T15:00Z': { '1h': 30 },
  '2025-10-04T15:30Z': { '1h': 30 },
  '1985-12-31T18:30Z': { '1h': 45 },
  '1914-01-01T03:06:28Z': { '1h': 54, '15m': 9, '1m': 1, '10s': 1 },
  '1919-12-31T18:18:44Z': { '1h': 12, '15m': 12, '1m': 1, '10s': 1 },
  '2006-10-29T02:31Z': { '1h': 59, '15m': 14, '6h': 59, '1d': 0, '2d': 0 },
};

describe('groups by time, compared with PostgreSQL', function () {
  this.timeout(180_000);
  let postgres: Postgres;

  before(async function () {
    postgres = await orSkip(this, Postgres.launch());
  });
  after(() => postgres?.stop());

  for (const [zone, texts] of Object.entries(changes)) {
    it(`equal date_trunc and date_bin in ${zone}, seed ${seed}`, async () => {
      const random = new Random(seed);
      const times = texts.flatMap((text) => {
        const changeMs = Date.parse(text);
        const near = (ms: number): number => changeMs - ms + random.below(ms / 500) * 1_000 + random.below(1_000);
        const edges = Array.from({ length: 33 }, (_, i) => changeMs + (i - 16) * 15 * minuteMs);
        const drawn = Array.from({ length: testCount(200) }, () => [near(2 * dayMs), near(20 * dayMs)]);
        return [...edges.flatMap((ms) => [ms - 1, ms]), ...drawn.flat()];
      });
      const rows = times.map((ms) => ({ ts: new Date(ms).toISOString(), ms }));
      const bench = await new QueryBench().fill(rows.length, (i) => rows[i]);
      const leftOut = (every: string): [number, number][] =>
        texts.flatMap((text): [number, number][] => {
          const minutes = overlaps[text]?.[every];
          // The minute between midnight and the change of 2006 belongs to a day that then begins again.
          const fromMs = Date.parse(text) - (text.startsWith('2006') && !/^(1h|15m)$/.test(every) ? minuteMs : 0);
          return minutes === undefined ? [] : [[fromMs, Date.parse(text) + minutes * minuteMs]];
        });
      const statements = Object.entries(startsInSql).map(([every, startIn]) => {
        const where = ['true', ...leftOut(every).map(([from, to]) => `NOT (ms >= ${from} AND ms < ${to})`)];
        return `SELECT json_agg(groups ORDER BY ts)::jsonb FROM (
          SELECT to_char((${startIn(zone)}) AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') AS ts, count(*) AS n, min(ms), max(ms)
          FROM times WHERE ${where.join(' AND ')} GROUP BY 1) groups;`;
      });
      const [, ...lines] = await postgres.sql(`CREATE TEMPORARY TABLE times AS
        SELECT * FROM json_to_recordset('${JSON.stringify(rows)}') AS given (ts timestamptz, ms bigint); ${statements.join('\n')}`);
      for (const [i, every] of Object.keys(startsInSql).entries()) {
        const values = { n: { $count: {} }, min: { $min: 'ms' }, max: { $max: 'ms' } };
        const $and = [{}, ...leftOut(every).map(([$gte, $lt]) => ({ ms: { $not: { $gte, $lt } } }))];
        const group = JSON.stringify({ by: [{ field: 'ts', every, zone }], values });
        const query = parseQuery({ where: JSON.stringify({ $and }), group, limit: 10_000 });
        for (const { groups } of [await bench.run(query, {}), await bench.askRows(query)]) {
          expect(JSON.parse(`[${groups}]`), every).to.deep.equal(JSON.parse(lines[i]!));
        }
      }
      expect(bench.fields).to.include('ts');
    });
  }
});
