import { expect } from 'chai';
import type { FormatName } from '../../../../src/formats/formats.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { testCount } from '../../../support/generators/counts.ts';
import type { TestNode } from '../../../support/nodes/http-node.ts';
import { nodeOver, type Recorded, type SchemaNodeOptions } from '../../../support/nodes/schema-node.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { wrapped } from '../../../support/samples/connect-records.ts';
import { until } from '../../../support/until.ts';

const J = JSON.stringify;
const long = 'x'.repeat(300);
const numbers = [-1, 0, 1, 1.5, 12.5, 2024];
const texts = [
  '',
  'a',
  'ab',
  'a\0',
  'é',
  '1',
  '12.50',
  '2024',
  '2024-03-01',
  '2024-03-01T00:00:00.000000000',
  long.slice(0, 252),
  long.slice(0, 253),
  `${long}a`,
  `${long}b`,
];
const constants = [null, true, ...numbers, ...texts, '2024-03-01T00:00Z', '2024-03', [1], { c: 1 }];
const decimal = { type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale: '2' } };
/** A schema, and values of it. */
const types: readonly (readonly [object, readonly unknown[]])[] = [
  [{ type: 'double' }, numbers],
  [{ type: 'string' }, texts],
  [{ type: 'string' }, texts],
  [{ type: 'boolean' }, [true, false, null]],
  [{ type: 'int64' }, [1, 2024]],
  [decimal, ['BOI=', 'ZA==']],
  [{ type: 'int32', name: 'io.debezium.time.Date' }, [19_783, 19_784]],
  [{ type: 'int64', name: 'io.debezium.time.Timestamp' }, [1_709_251_200_000, 1_709_251_200_001]],
  [{ type: 'array', items: { type: 'int32' } }, [[], [1], [0, 2024]]],
];
const indexLists = [[['a']], [['a', 'b']], [['b', 'a']], [['a'], ['b']]];
const tables: Record<string, readonly [FormatName, SchemaNodeOptions]> = {
  'plain JSON': ['json', {}],
  'typed rows': ['connect', {}],
  'kept rows': ['connect', { keep: {} }],
};

function storedOf(random: Random, isTyped: boolean): string {
  const names = ['a', 'b'].filter(() => random.below(8) > 0);
  const chosen = names.map(() => random.pick(types));
  const row = J(Object.fromEntries(names.map((name, i) => [name, random.pick(chosen[i]![1])])));
  if (!isTyped) return random.below(10) === 0 ? `${row.slice(0, -1)},"c":broken}` : row;
  return wrapped(
    names.map((field, i) => ({ ...chosen[i]![0], field, optional: true })),
    row,
  );
}

function queryOf(random: Random): object {
  const constant = () => random.pick(random.below(3) === 0 ? numbers : constants);
  const operator = (): object => {
    const choice = random.below(12);
    if (choice < 3) return { $eq: constant() };
    if (choice < 7) return { [random.pick(['$gt', '$gte', '$lt', '$lte'])]: constant() };
    if (choice < 9) return { $in: Array.from({ length: random.below(6) }, constant) };
    if (choice < 11) return { $prefix: random.pick(texts) };
    return random.pick([{ $not: operator() }, { $ne: constant() }, { $exists: true }]);
  };
  const field = () => ({ [random.pick(['a', 'b'])]: { ...operator(), ...(random.below(4) === 0 && operator()) } });
  const where = random.pick([{}, field(), field(), field(), { $and: [field(), field()] }, { $or: [field(), field()] }]);
  const sort = random.pick([[], [], ['a'], ['-a'], ['b'], ['-b'], ['a', '-b']]);
  if (random.below(5) === 0) return { where, count: true };
  return { where, sort, limit: random.pick([3, 200]), ...(random.below(5) === 0 && { prefix: 'k1' }) };
}

/** The first two pages. */
async function answerOf(node: TestNode, query: object, isFirst = true): Promise<unknown[]> {
  const { code, entries, count, after } = (await ask(node, 'POST', '/rpc/query', { body: J(query) })).json();
  expect(code, J(query)).to.equal(undefined);
  const rest = isFirst && after !== undefined ? await answerOf(node, { ...query, after }, false) : [];
  return [(entries as { key: string }[] | undefined)?.map(({ key }) => key).join(), count, after, ...rest];
}

describe('a query with an index', () => {
  let node: TestNode;
  afterEach(() => node.stop());

  for (const [name, [format, options]] of Object.entries(tables)) {
    for (let seed = 1; seed <= testCount(2); seed += 1) {
      it(`gets the same answers from ${name} as one without, with seed ${seed}`, async () => {
        const random = new Random(seed);
        const records = Array.from({ length: 150 }, (_, i): Recorded => [`k${i}`, storedOf(random, format !== 'json')]);
        node = await nodeOver(records, format, options);
        const queries = Array.from({ length: Math.max(50, testCount(200)) }, () => queryOf(random));
        const expected = [];
        for (const query of queries) expected.push(await answerOf(node, query));
        expect(expected.filter(([keys, count]) => keys || count).length).to.be.above(queries.length / 2);
        const indexes = node.table.indexes!;
        for (const list of indexLists) {
          indexes.set(list);
          await until(() => indexes.all.every(({ isBuilt }) => isBuilt));
          for (const [i, query] of queries.entries()) {
            expect(await answerOf(node, query), J([list, query])).to.deep.equal(expected[i]);
          }
        }
      }).timeout(60_000);
    }
  }
});
