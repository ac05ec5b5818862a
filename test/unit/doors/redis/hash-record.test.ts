import { expect } from 'chai';
import { Fields, fieldOf, hashType } from '../../../../src/doors/redis/data/hash-record.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { fc } from '../../../support/generators/fast-check.ts';

/** Pieces that can mislead a search in JSON. */
const piece = fc.constantFrom('a', 'b', ':', ',', '"', '\\', '":"', 'null', '}', 'base64:', '\xc3\xbc', '\xff', '\n');
const bytes = fc.oneof(
  fc.constantFrom('a', ':', ','),
  fc.array(piece, { maxLength: 3 }).map((pieces) => pieces.join('')),
);

describe('the record of a hash', () => {
  it('is JSON, and gives back the bytes of each field, all at once or one by one', () => {
    const property = fc.property(fc.array(fc.tuple(bytes, bytes), { maxLength: 3 }), bytes, (pairs, other) => {
      const expected = new Map(pairs);
      const written = new Fields(undefined);
      for (const [name, value] of pairs) written.set(name, value);
      const item = { latin1: written.latin1, contentType: hashType, expiresAtMs: undefined };
      const json = new TextDecoder('utf-8', { fatal: true }).decode(Buffer.from(item.latin1, 'latin1'));
      expect(Object.keys(JSON.parse(json))).to.have.length(expected.size);
      const read = new Fields(item);
      expect(read.names).to.deep.equal([...expected.keys()]);
      for (const name of [...expected.keys(), other]) {
        expect([read.get(name), fieldOf(item, name)]).to.deep.equal([expected.get(name), expected.get(name)]);
      }
    });
    fc.assert(property, { numRuns: testCount(20_000) });
  }).timeout(60_000);

  it('is read with the escapes and space of other writers', () => {
    const item = {
      latin1: ' { "\\u00fc" : "\\ud83d\\ude00\\/" , "n":null }\n',
      contentType: undefined,
      expiresAtMs: undefined,
    };
    expect(new Fields(item).names).to.deep.equal(['\xc3\xbc']);
    expect(fieldOf(item, '\xc3\xbc')).to.equal(Buffer.from('😀/').toString('latin1'));
  });
});
