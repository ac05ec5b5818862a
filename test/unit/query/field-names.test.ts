import { expect } from 'chai';
import { Projection } from '../../../src/formats/documents/projection.ts';
import { documentOf } from '../../../src/formats/json/bytes.ts';
import { Filter } from '../../../src/query/filter.ts';
import { Grouping } from '../../../src/query/groups/grouping.ts';
import { QueryGroups } from '../../../src/query/groups/groups.ts';
import { Order } from '../../../src/query/order.ts';
import { sortTextsOf } from '../../../src/query/sort-values.ts';
import { fc } from '../../support/generators/fast-check.ts';

const J = JSON.stringify;
const matches = (where: object, json: string): boolean => Filter.parse(J(where)).matches(documentOf(json));

function groupsOf(field: string, json: string): unknown[] {
  const groups = new QueryGroups(new Grouping(J({ by: [field] })));
  groups.add(documentOf(json));
  return groups.counts.map((_, group) => JSON.parse(groups.jsonOf(group))[field]);
}

/** Checks that filters, groups, both ways to sort and projections agree on the one value of the field. */
function expectValue(field: string, row: object, value: number): void {
  const order = new Order([field]);
  const sortText = order.fields[0]!.textOf(documentOf(J({ [field]: value })));
  for (const json of [J(row), new Projection([field], { isQueried: true }).of(J(row))]) {
    expect(matches({ [field]: value }, json), json).to.equal(true);
    expect(matches({ [field]: { $gt: value } }, json), json).to.equal(false);
    expect(groupsOf(field, json), json).to.deep.equal([value]);
    expect(order.fields[0]!.textOf(documentOf(json)), json).to.equal(sortText);
    expect(sortTextsOf(order.fields)(documentOf(json)), json).to.deep.equal([sortText]);
  }
}

describe('a field with dots in its name', () => {
  it('is found beside an object or an array that lacks the rest of the path', () => {
    expectValue('log.level', { log: { logger: 9 }, 'log.level': 1 }, 1);
    expectValue('tags.count', { tags: [9, { name: 9 }], 'tags.count': 1 }, 1);
    expectValue('log.origin.file.line', { log: { origin: {} }, 'log.origin': { file: {}, 'file.line': 1 } }, 1);
    expectValue('a.b.c', { a: {}, 'a.b': [{ c: 1 }] }, 1);
    expectValue('a.b.c', { a: [{ b: 9 }, { b: { x: 9 } }], 'a.b.c': 1 }, 1);
  });

  it('is found if its name has escapes', () => {
    expect(matches({ 'a.b': 1 }, '{"a":{},"a\\u002eb":1}')).to.equal(true);
    expect(matches({ 'a.b.c': 1 }, '{"a.bc":{"c":9},"a\\u002eb":{"c":1}}')).to.equal(true);
  });

  it('gives way to the field inside an object or an array', () => {
    expectValue('a.b', { 'a.b': 9, a: { b: 1 } }, 1);
    expectValue('a.b', { 'a.b': 9, a: [{ b: 1 }] }, 1);
    expect([1, 9].map((n) => matches({ 'a.0': n }, '{"a.0":9,"a":[1]}'))).to.deep.equal([true, false]);
    expectValue('a.b.c', { 'a.b.c': 9, a: [{ 'b.c': 1 }] }, 1);
  });

  it('gives way to JSON in a text, and leads into it', () => {
    const holdsOne = (row: object): boolean => Filter.parse('{"a.b.c":1}').matches(documentOf(J(row), true));
    expect(holdsOne({ a: { b: '{"c":1}' }, 'a.b.c': 2 })).to.equal(true);
    expect(holdsOne({ 'a.b': '{"c":1}' })).to.equal(true);
    const placeOf = (row: object) => new Order(['a.b.c']).placeOf(documentOf(J(row), true), '');
    expect(placeOf({ 'a.b': '{"c":[3,1]}' })).to.deep.equal(placeOf({ a: { b: { c: 1 } } }));
    expect(Filter.parse('{"a.0.b":2}').matches(documentOf(J({ a: ['{"b":1}'], 'a.0.b': 2 }), true))).to.equal(true);
  });

  it('counts before the JSON in a text beside it if it has the whole name', () => {
    const document = documentOf(J({ a: '{"b":1}', 'a.b': 2 }), true);
    expect([1, 2].map((n) => Filter.parse(`{"a.b":${n}}`).matches(document))).to.deep.equal([false, true]);
    const order = new Order(['a.b', 'c']);
    expect(order.placeOf(document, '')).to.deep.equal(order.placeOf(documentOf('{"a":{"b":2}}', true), ''));
  });

  it('gives two fields of a sort the values of one item', () => {
    const items = [
      { x: 1, y: 9 },
      { x: 2, y: 3 },
    ];
    const placeOf = (row: object) => new Order(['a.b.x', 'a.b.y']).placeOf(documentOf(J(row)), '');
    expect(placeOf({ 'a.b': items })).to.deep.equal(placeOf({ a: { b: items } }));
  });

  it('is found however the path is split into names, beside members that lead nowhere', () => {
    const parts = ['a', 'b', 'c', 'd', 'e'];
    const step = fc.record({
      length: fc.integer({ min: 1, max: 5 }),
      decoy: fc.constantFrom(undefined, {}, { x: 9 }, [9], 9),
    });
    fc.assert(
      fc.property(fc.array(step, { minLength: 5, maxLength: 5 }), (steps) => {
        const rowFrom = (first: number): unknown => {
          if (first === parts.length) return 1;
          const { length, decoy } = steps[first]!;
          const name = parts.slice(first, first + length).join('.');
          return { [parts[first]!]: decoy, [name]: rowFrom(Math.min(parts.length, first + length)) };
        };
        expectValue(parts.join('.'), rowFrom(0) as object, 1);
      }),
    );
  });
});

describe('a field that begins with $', () => {
  it('can be named', () => {
    expectValue('$type', { $type: 1, type: 9 }, 1);
    expectValue('$meta.$id', { $meta: { $id: 1 } }, 1);
  });

  it('is not taken for an operator that filters lack, or for a misspelled one', () => {
    for (const where of [
      { $nor: [] },
      { $where: 'a > 1' },
      { $gt: 5 },
      { $adn: [{ a: 1 }] },
      { $match: { a: 1 } },
      { $OR: 1 },
    ]) {
      expect(() => Filter.parse(J(where)))
        .to.throw()
        .with.property('code', 'parameter_invalid');
    }
  });
});
