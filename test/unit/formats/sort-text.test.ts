import { expect } from 'chai';
import { plainNumber } from '../../../src/formats/numbers.ts';
import { FieldOrders, keySortText, sortedValue } from '../../../src/formats/sort-text.ts';

describe('the sort text of a value', () => {
  const textOf = (json: string, orders = new FieldOrders()) => keySortText(sortedValue(json, orders, true));

  /** In order. Those of one line are equal. */
  const values = [
    ['null'],
    ['-1e30'],
    ['-9007199254740993'],
    ['-9007199254740992'],
    ['-10', '-1e1', '-10.00'],
    ['-1.01'],
    ['-1'],
    ['-0.05', '-5e-2'],
    ['0', '-0', '0.0', '0e9'],
    ['0.05'],
    ['1'],
    ['1.001'],
    ['9'],
    ['10'],
    ['100', '1E2'],
    ['128'],
    ['9007199254740992'],
    ['9007199254740993'],
    ['""'],
    ['"\\u0000"'],
    ['"10"'],
    ['"9"'],
    ['"a"', '"\\u0061"'],
    ['"a\\u0000"'],
    ['"ab"'],
    ['"\\uffff"'],
    ['"😀"', '"\\ud83d\\ude00"'],
    ['[]', ' [ ] '],
    ['[1]'],
    ['[1,{"a":1,"b":2}]', '[1, {"b":2, "a":1}]'],
    ['[2]'],
    ['false'],
    ['true'],
  ];

  it('is the same for equal values, sorts as they do, and is never the beginning of another', () => {
    const texts = values.map((equal) => [
      ...new Set(equal.map((json) => keySortText(sortedValue(json, new FieldOrders(), false)))),
    ]);
    expect(texts.filter((each) => each.length > 1)).to.deep.equal([]);
    const all = texts.flat();
    expect(all.toSorted()).to.deep.equal(all);
    expect(all.filter((text, i) => all[i + 1]?.startsWith(text))).to.deep.equal([]);
  });

  it('is the same for an integer in a record, with and without space', () => {
    for (const number of ['1', '10', '100', '101', '1050', '9007199254740993000']) {
      expect(textOf(`{"id":${number}}`)).to.equal(textOf(`{"id": ${number}}`));
    }
    const orders = new FieldOrders();
    expect(textOf('{"id":1}', orders)).not.to.equal(textOf('{"no":1}', orders));
  });

  it('has a plain form for each number', () => {
    const numbers = values.filter(([json]) => /^[-\d]/.test(json!));
    for (const equal of numbers) {
      const plain = [...new Set(equal.map(plainNumber))];
      expect(plain.map((each) => textOf(each))).to.deep.equal([textOf(equal[0]!)]);
    }
    expect(['1.0', '-0', '12e-1', '5e-3', '1e3'].map(plainNumber)).to.deep.equal(['1', '0', '1.2', '0.005', '1000']);
  });

  it('compares fields in the order of the keys, and by name once keys disagree', () => {
    const orders = new FieldOrders();
    const isFirst = () => textOf('{"shop":"a","item":9}', orders) < textOf('{"shop":"b","item":1}', orders);
    expect([isFirst(), orders.version]).to.deep.equal([true, 0]);
    expect(textOf('{"item":9,"shop":"a"}', orders)).to.equal(textOf('{"shop":"a","item":9}', orders));
    expect([isFirst(), orders.version]).to.deep.equal([false, 1]);
  });

  it('tells fields of other names apart', () => {
    expect(new Set(['1', '{"a":1}', '{"b":1}', '[1]', '{"__proto__":1}'].map((json) => textOf(json))).size).to.equal(5);
  });

  for (const json of ['{"a":1,"a":2}', '"\\ud800"', '1e99999']) {
    it(`does not exist for ${json}`, () => void expect(() => textOf(json)).to.throw());
  }
});
