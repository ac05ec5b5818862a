import { expect } from 'chai';
import { entryLine, memberOf, valueBytes } from '../../../../src/cli/print/entry-text.ts';
import { itemsOf } from '../../../../src/formats/json/text.ts';
import { fc } from '../../../support/generators/fast-check.ts';

describe('an entry on the command line', () => {
  it('is a line with the bytes of its key and value', () => {
    const base64 = Buffer.from([0xff]).toString('base64');
    const lineOf = (entry: object) => entryLine(JSON.stringify(entry), 'raw').toString('latin1');
    expect(lineOf({ key: 'a', value: 'b\n' })).to.equal('a\tb\n\n');
    expect(lineOf({ key: base64, keyEncoding: 'base64', value: base64, encoding: 'base64' })).to.equal('\xff\t\xff\n');
    expect(lineOf({ key: 'a', partition: 0 })).to.equal('a\n');
  });

  it('has the JSON of a value that is not text, with all digits and spaces', () => {
    for (const value of ['12345678901234567890', '{ "value": [1.10, "]"] }', 'null', '[]']) {
      expect(valueBytes(`{"key":"\\"value\\":","value":${value},"partition":0}`).toString()).to.equal(value);
    }
  });

  it('is found in any valid JSON', () => {
    fc.assert(
      fc.property(fc.array(fc.jsonValue()), fc.jsonValue(), (items, last) => {
        const texts = items.map((item) => JSON.stringify(item));
        expect(itemsOf(`[${texts.join()}]`)).to.deep.equal(texts);
        const json = `{"items":[${texts.join()}],"last":${JSON.stringify(last)}}`;
        expect(memberOf(json, 'last')).to.equal(JSON.stringify(last));
      }),
    );
  });
});
