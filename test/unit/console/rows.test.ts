import { expect } from 'chai';
import { fieldsOf } from '../../../src/console/base/fields.ts';
import { csvOf } from '../../../src/console/rows/download.ts';
import { guarded } from '../../../src/formats/csv.ts';
import { filterOf, splitConditions } from '../../../src/query/short-filter.ts';
import { rowOf } from './samples.ts';

describe('the filter in a link of an earlier release', () => {
  for (const [text, conditions] of Object.entries({
    ' ': [],
    'category=bikes  price<500': ['category=bikes', 'price<500'],
    'a != 1 and b >= 2 AND and=and': ['a != 1', 'b >= 2', 'and=and'],
    'name="salt and \\" pepper" a^=x': ['name="salt and \\" pepper"', 'a^=x'],
    'size=["S", "] M"] b=[1, [2]]': ['size=["S", "] M"]', 'b=[1, [2]]'],
    '"unit price">=5 "a=b" = "c d"': ['"unit price">=5', '"a=b" = "c d"'],
    'a~="b c" d ~= e f=~g': ['a~="b c"', 'd ~= e', 'f=~g'],
    'note= price<5': ['note=', 'price<5'],
    '{"a": 1, "b": "c and d"}': ['{"a": 1, "b": "c and d"}'],
  })) {
    it(`separates the conditions of ${text}`, () => expect(splitConditions(text)).to.deep.equal(conditions));
  }

  it('refuses a word that belongs to no condition', () => {
    for (const text of ['name=City bike price<5', 'a=1 or a=2', 'name="City bike']) {
      expect(() => filterOf(splitConditions(text), (word) => new Error(word))).to.throw(/^(bike|or)$/);
    }
  });
});

describe("the console's rows", () => {
  const row = (key: string, value: string) => rowOf({ key, value }, 'auto');

  it('have the fields of an object, with all digits', () => {
    const { fields } = row('k', ' { "n" : 1.10, "__proto__":{"a":[1,"},"]}, "\\"":"a, b", "":9007199254740993 }');
    expect([...fields!]).to.deep.equal([
      ['n', '1.10'],
      ['__proto__', '{"a":[1,"},"]}'],
      ['"', '"a, b"'],
      ['', '9007199254740993'],
    ]);
  });

  it('have no fields for other values', () => {
    for (const value of ['{"open":1', '[{"a":1}]', '{}', 'text']) expect(row('k', value).fields).to.equal(undefined);
    expect(fieldsOf({ value: '{"a":"JSON in a string"}' }, 'json')).to.equal(undefined);
  });

  it('become CSV in which no text is a formula', () => {
    const rows = [row('=k', '{"@a":"=1+1","n":-1.50}'), row('b', '{"n":null,"o":{"x":"ñ;"}}'), row('c', '-text')];
    expect(csvOf(rows)).to.equal(`\ufeff_key,'@a,n,o,_value\n'=k,'=1+1,-1.50,,\nb,,,"{""x"":""ñ;""}",\nc,,,,'-text\n`);
    for (const text of ['=a', '+a', '-a', '@a', "'a", ' a', '', 'a=']) {
      expect(csvOf([row('k', JSON.stringify({ text }))])).to.equal(`_key,text\nk,${guarded(text)}\n`);
    }
  });
});
