import { expect } from 'chai';
import { shownJson } from '../../../../src/formats/documents/documents.ts';
import type { NewRecord } from '../../../../src/kafka/protocol/record-batch.ts';
import { parseQuery, type QueryTexts } from '../../../../src/query/query.ts';
import { local } from '../../../../src/table/consistency.ts';
import type { LogTexts } from '../../../../src/table/log/log-query.ts';
import { slackMs } from '../../../../src/table/log/plan.ts';
import type { Table } from '../../../../src/table/table.ts';
import { View } from '../../../../src/table/view.ts';
import { isShortForm, runCount } from '../../../support/generators/counts.ts';
import { RandomQueries } from '../../../support/generators/random-queries.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { askLog, logLimits, ScriptedTopic, startMs } from '../../../support/rigs/log-rig.ts';

const stepMs = 10_000;
const words = ['Málaga', 'M\\u00c1LAGA', 'malaga', 'Ma\u0301laga', 'Lyon', 'ly\\u006fn', 'a\\nb', 'failed', 'FAILED'];
const damaged = ['{"city":"Málaga"', 'plain Malaga', '{"a":tru}', '\xff\xfe', '17', '', '{"$record":1,"city":"Lyon"}'];

/**
 * Fills a partition with transactions, holes of compaction, odd values, and timestamps that are late or in the future.
 */
async function fill(topic: ScriptedTopic, number: number, random: Random, queries: RandomQueries): Promise<number> {
  const partition = topic.cluster.partitions[number]!;
  const count = random.pick([0, 30, 900, 2_500]);
  let written = 0;
  const record = (offsetDelta: number): NewRecord => {
    const shiftMs = random.below(40) > 0 ? 0 : random.pick([-slackMs + 1, -stepMs, 400 * stepMs, 2 ** 41]);
    const members = queries.json(queries.document(2)).trim().slice(1, -1).trim();
    const json = `{"city":"${random.pick(words)}","n":${written}${members === '' ? '' : ','}${members}}`;
    const odd = random.below(60) === 0 ? random.pick([...damaged, null]) : json;
    written += 1;
    return {
      key: random.below(8) === 0 ? null : Buffer.from(random.pick(['eu:1', 'eu:lyon', 'us:1'])),
      value: odd === null ? null : Buffer.from(odd, odd.startsWith('\xff') ? 'latin1' : 'utf8'),
      headers: random.below(10) === 0 ? [['trace', Buffer.from(random.pick(['Malaga', 't-1']))]] : [],
      timestampMs: startMs + written * stepMs + shiftMs,
      offsetDelta,
    };
  };
  while (written < count) {
    const step = random.pick([1, 1, 1, 3]);
    const records = Array.from({ length: random.pick([1, 3, 40, 120]) }, (_, i) => record(i * step));
    const baseOffset = partition.endOffset + random.pick([0, 0, 0, 500]);
    const transaction = random.below(4) === 0 && {
      producerId: baseOffset + 1,
      producerEpoch: 0,
      isTransactional: true,
    };
    await topic.append(
      number,
      { baseOffset, records, ...transaction },
      random.pick([undefined, 'gzip', 'lz4', 'snappy']),
    );
    if (!transaction) continue;
    const isAborted = random.below(2) === 0;
    if (isAborted) partition.abortedTransactions.push({ producerId: transaction.producerId, firstOffset: baseOffset });
    const key = Buffer.from([0, 0, 0, Number(!isAborted)]);
    partition.append({ ...transaction, isControl: true, records: [{ key, value: Buffer.alloc(6), timestampMs: 1 }] });
  }
  return written;
}

/** Returns all pages of a query on the table, as lines that `ofLog` also returns. */
async function ofTable(table: Table, view: View, texts: QueryTexts): Promise<string[]> {
  const query = view.ask(parseQuery(texts.count ? texts : { ...texts, limit: 10_000 }));
  const lines: string[] = [];
  let { after } = query;
  do {
    const page = await table.query({ ...query, after }, local);
    lines.push(...(page.groups ?? []), ...(page.count === undefined ? [] : [`${page.count}`]));
    for (const [, stored] of page.entries) {
      lines.push(`${stored.partition}:${stored.offset} ${shownJson(table.format.value, stored, query.fields)}`);
    }
    ({ after } = page);
  } while (after !== undefined);
  return lines;
}

async function ofLog(topic: ScriptedTopic, texts: Parameters<typeof askLog>[1], bytesMax: number): Promise<string[]> {
  const lines: string[] = [];
  let after: string | undefined;
  do {
    const page = await askLog([topic], { ...texts, after }, { limits: logLimits({ bytesMax }) });
    lines.push(...(page.groups ?? []), ...(page.count === undefined ? [] : [`${page.count}`]));
    for (const line of page.lines) lines.push(line.replace(/^.*?"key":"(.*?)","value":(.*),"partition".*?$/s, '$1 $2'));
    ({ after } = page);
  } while (after !== undefined);
  return lines;
}

describe('a query over the log, with little memory', () => {
  for (let seed = testSeed; seed < testSeed + runCount(isShortForm ? 2 : 40); seed += 1) {
    it(`equals the same query on a table that holds everything (TEST_SEED=${seed} TEST_RUNS=1)`, async () => {
      const random = new Random(seed);
      const queries = new RandomQueries(random);
      const topic = await ScriptedTopic.start('events', random.pick([2, 3, 4]), 2);
      try {
        let longest = 1;
        for (const number of topic.cluster.partitions.keys()) {
          longest = Math.max(longest, await fill(topic, number, random, queries));
        }
        const table = await topic.table();
        for (let round = 0; round < 24; round += 1) {
          const view = random.below(4) === 0 ? View.ofRecords([Buffer.from('eu:')]) : View.all;
          topic.source = { view };
          const moment = (): string => new Date(startMs + random.below(longest) * stepMs).toISOString();
          const [early, late] = [moment(), moment()].sort();
          const since = random.below(3) === 0 && early !== late ? early : undefined;
          const until = random.below(2) === 0 ? late : undefined;
          const where = random.pick([
            '{}',
            queries.json(queries.filter()),
            JSON.stringify({ $search: random.pick(['malaga', 'lyon', 'a\nb', 't-1']) }),
            JSON.stringify({ city: random.pick(['Lyon', 'failed', { $contains: 'laga' }, { $ne: 'Lyon' }]) }),
            JSON.stringify({ '$record.time': { [random.pick(['$gt', '$gte', '$lt'])]: moment() } }),
          ]);
          const bounds = [since && { $gte: since }, until && { $lt: until }].flatMap((each) => each ?? []);
          const all = `{"$and":[${[where, ...bounds.map((each) => JSON.stringify({ '$record.time': each }))]}]}`;
          const by = [random.pick(['city', '$record.key', { field: '$record.time', every: '1h' }])];
          const shape: QueryTexts & Pick<LogTexts, 'oldestFirst'> = random.pick([
            { count: true },
            { group: JSON.stringify({ by, values: { all: { $count: {} }, n: { $sum: 'n' } } }), limit: 7 },
            { sort: [random.pick(['-$record.time', 'city', '-n'])], limit: 1_500 },
            { limit: random.pick([90, 10_000]), fields: ['n', '$record.key'] },
            { limit: 700 },
            { limit: random.pick([90, 10_000]), oldestFirst: true },
          ]);
          const isStream = !shape.count && !shape.group && !shape.sort;
          const bytesMax = isStream ? random.pick([64 * 1024, 2 ** 40]) : 2 ** 40;
          const found = await ofLog(topic, { ...shape, where, since, until } as never, bytesMax);
          const expected = await ofTable(table, view, { ...shape, where: all });
          const asked = JSON.stringify({ round, where, since, until, shape, bytesMax });
          expect(isStream ? found.toSorted() : found, asked).to.deep.equal(isStream ? expected.toSorted() : expected);
          for (const number of isStream ? topic.cluster.partitions.keys() : []) {
            const offsets = found.flatMap((line) =>
              line.startsWith(`${number}:`) ? Number.parseInt(line.slice(2), 10) : [],
            );
            expect(offsets, asked).to.deep.equal(offsets.toSorted((a, b) => (shape.oldestFirst ? a - b : b - a)));
          }
        }
      } finally {
        await topic.stop();
      }
    });
  }
});
