import { Agent } from 'node:http';
import { expect } from 'chai';
import { allGroups } from '../support/clients/all-groups.ts';
import { ask } from '../support/clients/http-client.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { runCount } from '../support/generators/counts.ts';
import { testSeed } from '../support/generators/seeds.ts';
import { DuckDb } from '../support/judges/duckdb.ts';
import { type Exact, exact, exactNumber } from '../support/judges/exact-json.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import type { TestNode } from '../support/nodes/http-node.ts';
import { nodeOver } from '../support/nodes/schema-node.ts';
import { Random } from '../support/protocol/mutations.ts';
import { avroSchema, columns, type DecimalRow, encodings, randomRow, textOf } from '../support/samples/decimal-rows.ts';

const runs = runCount(1);
const keyCount = 1_500;

/** Each has a filter and its SQL. */
const questions = [
  { by: [], where: '{}', sql: 'true' },
  { by: ['shop'], where: '{}', sql: 'true' },
  { by: ['rate'], where: '{"price":{"$gte":0.05}}', sql: 'price >= 0.05' },
  { by: ['shop'], where: '{"big":{"$gt":9007199254740993}}', sql: 'big > 9007199254740993' },
  { by: ['big'], where: '{"rate":{"$in":[0.1,0.70]}}', sql: 'rate IN (0.1, 0.7)' },
  { by: [], where: '{"shop":"none"}', sql: 'false' },
];

const numberOf = (text: string | null | undefined): Exact | null => (text ? exact(text) : null);

/** The double that is nearest to the quotient. DuckDB's own `avg` rounds more than once. */
function meanOf(sum: string, count: string): Exact | null {
  if (count === '0') return null;
  const [digits, exponent = '0'] = exactNumber(sum).split('e');
  return exact(String(Number(`${(BigInt(digits!) * 10n ** 80n) / BigInt(count)}e${Number(exponent) - 80}`)));
}

describe('sums of decimals and large integers, compared with DuckDB', function () {
  this.timeout(180_000);
  const agent = new Agent({ keepAlive: true });
  let duckDb: DuckDb;
  let server: ScriptedRegistry;
  let node: TestNode | undefined;

  before(async function () {
    duckDb = await orSkip(this, DuckDb.launch());
    server = await scriptedRegistry({ 'schemas/ids/1': registered(avroSchema) });
  });
  afterEach(() => node?.stop());
  after(async () => {
    agent.destroy();
    await Promise.all([duckDb?.stop(), server?.stop()]);
  });

  async function fill(rows: Iterable<DecimalRow>): Promise<void> {
    const lists = [...rows].map(({ shop, numbers }) => [shop, ...numbers.map(textOf)].join());
    const types = ['shop TEXT', ...columns.map(({ name, type }) => `${name} ${type}`)];
    // As texts, the numbers reach their columns without being rounded to a common type.
    const cells = types.map((_, i) => `nullif(cells[${i + 1}], 'null')`);
    await duckDb.sql(`CREATE OR REPLACE TABLE sales (${types});
      INSERT INTO sales SELECT ${cells} FROM (SELECT split(unnest(split('${lists.join(';')}', ';')), ',') AS cells)`);
  }

  async function compare({ by, where, sql }: (typeof questions)[number], field: string): Promise<void> {
    const [key] = by;
    const { rows } = await duckDb.sql(`
      SELECT count(*), coalesce(sum(${field}), 0) AS total, count(${field}), min(${field}), max(${field}), ${key ?? 0} AS key
      FROM sales WHERE ${sql} ${key ? `GROUP BY ${key}` : ''} ORDER BY total DESC, key NULLS FIRST`);
    const expected = rows.map(([rows, sum, count, min, max, value]) => ({
      ...(key && { [key]: key === 'shop' ? value : numberOf(value) }),
      rows: numberOf(rows),
      sum: numberOf(sum),
      avg: meanOf(sum!, count!),
      min: numberOf(min),
      max: numberOf(max),
    }));
    const values = {
      rows: { $count: {} },
      sum: { $sum: field },
      avg: { $avg: field },
      min: { $min: field },
      max: { $max: field },
    };
    const members = `"where":${where},"group":${JSON.stringify({ ...(key && { by }), values })},"sort":["-sum"]`;
    expect(await allGroups([node!], members, agent), members).to.deep.equal(expected);
  }

  for (let seed = testSeed; seed < testSeed + runs; seed += 1) {
    for (const [name, { format, encode }] of Object.entries(encodings)) {
      it(`are equal for ${name}, also after changes, with TEST_SEED=${seed} TEST_RUNS=1`, async () => {
        const random = new Random(seed);
        const rows = new Map<string, DecimalRow>();
        node = await nodeOver([], format, { server: format === 'registry' ? server : undefined });
        for (const changes of [keyCount, keyCount / 3]) {
          for (let i = 0; i < changes; i += 1) {
            const key = `sale-${random.below(keyCount)}`;
            const row = rows.has(key) && random.below(3) === 0 ? undefined : randomRow(random);
            const value = encode(rows.get(key), row);
            node.log.appendForeign(0, Buffer.from(key), value === undefined ? null : Buffer.from(value), 1);
            if (row === undefined) rows.delete(key);
            else rows.set(key, row);
          }
          await fill(rows.values());
          expect((await ask(node, 'GET', '/rpc/scan?consistency=linearizable&limit=1')).status).to.equal(200);
          for (const question of questions) for (const column of columns) await compare(question, column.name);
        }
      });
    }
  }
});
