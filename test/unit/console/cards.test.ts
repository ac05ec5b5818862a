import { expect } from 'chai';
import { splitSearch } from '../../../src/console/log/search.ts';
import { rangesOf } from '../../../src/console/rows/cards/ranges.ts';
import {
  isAbout,
  jsonOf,
  narrowed,
  rangeConditions,
  valueCondition,
  widened,
} from '../../../src/console/rows/filter/conditions.ts';
import { searchFilters } from '../../../src/console/rows/query.ts';
import { documentOf } from '../../../src/formats/json/bytes.ts';
import { Filter } from '../../../src/query/filter.ts';

const matches = (filter: string, json: string) => Filter.parse(jsonOf(filter)).matches(documentOf(json));

describe("the console's histograms", () => {
  for (const [min, max, first, last] of [
    ['6.49', '2659.99', '0 200', '2600 2800'],
    ['0.1', '0.3', '0.1 0.12', '0.3 0.32'],
    ['-43', '-1', '-45 -40', '-5 0'],
    ['-0.001', '0.0005', '-0.001 -0.0009', '0.0005 0.0006'],
    ['9007199254740993', '9007199254741004', '9007199254740993 9007199254740994', '9007199254741004 9007199254741005'],
    ['1e-300', '1.5E+300', '0 1e299', '15e299 16e299'],
  ] as const) {
    it(`have round ranges from ${min} to ${max}, which a filter takes`, () => {
      const ranges = rangesOf(min, max);
      expect([ranges[0]!, ranges.at(-1)!].map(({ from, to }) => `${from} ${to}`)).to.deep.equal([first, last]);
      const filters = ranges.map((range) => rangeConditions('n', range).join(' '));
      const holders = (number: string) => filters.filter((filter) => matches(filter, `{"n":${number}}`));
      expect([holders(min), holders(max)]).to.deep.equal([[filters[0]], [filters.at(-1)]]);
    });
  }

  it('have no ranges for one number, for arrays, or for numbers of no end', () => {
    for (const max of ['1.0', '[2]', 'null', '1e99999999']) expect(rangesOf('1', max)).to.deep.equal([]);
  });
});

describe("a click on one of the console's bars", () => {
  it('finds its value and no other, whatever the name of the field', () => {
    const values = [
      '5',
      '"5"',
      'true',
      '"true"',
      'null',
      '"null"',
      '""',
      '"and"',
      '"now"',
      '"x) or (y"',
      '"a \\" b=c"',
      '{"a":"] x"}',
      '[[1]]',
    ];
    for (const field of ['a', 'unit price', 'a<b', '{"', 'and', 'or', 'f(x', '$type']) {
      for (const value of values) {
        const filter = narrowed('z=1', [valueCondition(field, value, true)]);
        const found = values.filter((each) => matches(filter, `{"z":1,${JSON.stringify(field)}:${each}}`));
        expect(found, filter).to.deep.equal([value]);
        const without = valueCondition(field, value, true, '!=');
        const left = values.filter((each) => !matches(without, `{${JSON.stringify(field)}:${each}}`));
        expect(left, without).to.deep.equal([value]);
        expect(widened(filter, (each) => isAbout(each, field))).to.equal('z=1');
      }
    }
  });

  it('replaces only the bounds that its range makes needless', () => {
    expect(narrowed('n>=0 m<99 n<15', ['n>=10', 'n<20'])).to.equal('m<99 n<15 n>=10 n<20');
    expect(narrowed('n>=15 n<99', ['n>=10', 'n<20'])).to.equal('n>=15 n>=10 n<20');
  });

  it('narrows a filter in JSON', () => {
    expect(narrowed('{"a":1}', ['b=x'])).to.equal('{"a":1} b=x');
  });
});

describe("the console's search", () => {
  it('tells words from conditions in the box over many topics', () => {
    const conditions = 'a="x y" "unit price" >= 5 (b=1 c=["d","e"]) {"f":"g"}';
    expect(splitSearch(`ORD-1 ${conditions} "to be or x=1"`)).to.deep.equal({
      words: '"to be or x=1" ORD-1',
      conditions,
    });
  });

  it('joins words, phrases and conditions with "or"', () => {
    const whereOf = (text: string) => JSON.parse(jsonOf(splitSearch(text).conditions));
    const one = { $search: 'ORD-1' };
    const two = { $search: 'ORD-2' };
    expect(whereOf('ORD-1 or ORD-2')).to.deep.equal({ $or: [one, two] });
    expect(whereOf('"card asked" OR ORD-2 a=x')).to.deep.equal(
      JSON.parse(jsonOf('{"$search":"card asked"} or {"$search":"ORD-2"} a=x')),
    );
    const conditions = 'a="x y" "unit price" >= 5 (b=1 or c=["d","e"]) {"f":"g"}';
    expect(whereOf(conditions)).to.deep.equal(JSON.parse(jsonOf(conditions)));
    expect(whereOf('ORD-1 (ORD-2 or "or")')).to.deep.equal({ $and: [one, { $or: [two, { $search: 'or' }] }] });
  });

  it('asks for each word, and for words in double quotes together', () => {
    expect(searchFilters('10643 "a b" 10643')).to.deep.equal(['{"$search":"10643"}', '{"$search":"a b"}']);
  });
});
