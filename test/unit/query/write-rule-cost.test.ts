import { expect } from 'chai';
import { WriteRule } from '../../../src/query/write-rule.ts';

describe('the check of a write through a view', () => {
  it('does not read a long name again for each field below it', () => {
    const rule = new WriteRule('carts', 'insert', { fields: ['cart'], nested: ['cart'] });
    const fields = Object.fromEntries(Array.from({ length: 500 }, (_, i) => [`f${i}`, 1]));
    const json = JSON.stringify({ cart: { ['n'.repeat(10_000)]: fields } });
    let characters = 0;
    const types = new Map();
    types.get = (path: string) => {
      characters += path.length;
    };
    rule.writtenBy(json, types);
    expect(characters).to.be.within(1, json.length);
  });
});
