import { expect } from 'chai';
import { Projection } from '../../../src/formats/documents/projection.ts';
import { tableFormat } from '../../../src/formats/formats.ts';
import { documentOf } from '../../../src/formats/json/bytes.ts';
import { KeptFields, keptFieldsProblem, snapshotSettings, unkeptField } from '../../../src/formats/kept/kept-fields.ts';
import { Filter } from '../../../src/query/filter.ts';
import { Grouping } from '../../../src/query/groups/grouping.ts';
import { QueryGroups } from '../../../src/query/groups/groups.ts';
import { Order } from '../../../src/query/order.ts';
import { snapshotCoverage } from '../../../src/table/replica/resume.ts';
import { testCount } from '../../support/generators/counts.ts';
import { randomJson } from '../../support/generators/random-json.ts';
import { RandomQueries } from '../../support/generators/random-queries.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { Random } from '../../support/protocol/mutations.ts';

/** Returns what filters, sorts and groups on the paths find in a row. */
function resultsOf(json: string, paths: readonly string[], filters: readonly Filter[]): unknown {
  const document = documentOf(json);
  const sorts = [paths, paths.map((path) => `-${path}`), ...paths.flatMap((path) => [[path], [`-${path}`]])];
  const values = Object.fromEntries(
    paths
      .flatMap((path) => ['$min', '$sum'].map((op) => [op + path, { [op]: path }]))
      .map(([, value], i) => [`v${i}`, value]),
  );
  const groups = new QueryGroups(new Grouping(JSON.stringify({ by: paths, values })));
  groups.add(document);
  return {
    matches: filters.map((filter) => filter.matches(document)),
    places: sorts.map((sort) => new Order(sort).placeOf(document, '').text),
    groups: [...groups.counts.keys()].map((group) => groups.stateOf(group)),
  };
}

describe('keepFields', () => {
  it('changes no filter, sort or group on the fields that it keeps', () => {
    let compared = 0;
    for (let round = 0; round < testCount(800); round += 1) {
      const random = new Random(testSeed * 10_000 + round);
      const queries = new RandomQueries(random);
      const fields = queries.paths(3).filter((path) => keptFieldsProblem([path]) === undefined);
      if (fields.length === 0) continue;
      const isKept = (names: string[]): boolean => unkeptField(fields, names) === undefined;
      const paths = [...new Set([...fields, ...queries.paths(4).filter((path) => isKept([path]))])].slice(0, 4);
      const filters = queries
        .some(10, 10, () => Filter.parse(queries.json(queries.filter(1))))
        .filter((filter) => isKept(filter.fields.map(({ path }) => path.name)));
      const kept = new KeptFields(fields);
      const twice = `{"a":${randomJson(random, 1)},"a":${queries.json(queries.document())}}`;
      for (const json of [twice, randomJson(random), ...queries.some(5, 5, () => queries.json(queries.document()))]) {
        const cut = kept.cut(json, false);
        expect(resultsOf(cut, paths, filters), `${fields} of ${json}`).to.deep.equal(resultsOf(json, paths, filters));
        compared += 1;
      }
    }
    expect(compared).to.be.above(300);
  });

  it('keeps null in place of an item without fields, which the fields of a query leave out', () => {
    const json = '{"items":["secret",{"price":9,"cost":1}],"tags":["secret"]}';
    const fields = ['items.price', 'tags.name'];
    const cut = new KeptFields(fields).cut(json, false);
    expect(cut).to.equal('{"items":[null,{"price":9}],"tags":[]}');
    for (const row of [json, cut]) expect(new Projection(fields).of(row)).to.equal('{"items":[{"price":9}],"tags":[]}');
  });

  it('shares the settings of release 0.2.0 with peers, and with snapshots unless a path cuts a field', () => {
    const keeperOf = (fields: string[]) =>
      tableFormat({ topic: 'test', key: 'string', value: 'json', registry: undefined, keep: { fields } }).keep!;
    const released = (field: string): string => `KEEP=rows (of json, rules 1), KEEP_FIELDS=["${field}"]`;
    expect(keeperOf(['a.b']).settings).to.equal(released('a.b'));
    expect(snapshotCoverage(undefined, [snapshotSettings(keeperOf(['a']))])).to.equal(`no SHARD and ${released('a')}`);
    expect(snapshotCoverage(undefined, [snapshotSettings(keeperOf(['a.b']))])).to.not.equal(
      `no SHARD and ${released('a.b')}`,
    );
  });
});
