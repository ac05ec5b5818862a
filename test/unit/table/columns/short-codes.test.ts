import { expect } from 'chai';
import { Dictionary } from '../../../../src/table/columns/dictionary.ts';
import { cachedCodeAt } from '../../../../src/table/columns/short-codes.ts';

describe('the cache of short values', () => {
  it('tells values apart by each byte, and by their lengths, origins and dictionaries', () => {
    const [first, second] = [new Dictionary(), new Dictionary()];
    const origins = [
      [first, 1, false],
      [first, 1, true],
      [first, 2, true],
      [second, 2, true],
    ] as const;
    const texts = Array.from({ length: 20 }, (_, length) => 'a'.repeat(length + 1));
    texts.push(...texts.flatMap((text) => [...text].flatMap((_, i, all) => [text, all.with(i, 'b').join('')])));
    const check = (text: string, [dictionary, depth, isTyped]: (typeof origins)[number]): void => {
      const view = new DataView(new TextEncoder().encode(text).buffer);
      const code = cachedCodeAt(dictionary, view, 0, text.length, depth, isTyped);
      const { document, ...found } = dictionary.read(code);
      const value = document.bytes.toString('utf8', found.at, document.end);
      expect([value, found.depth, document.isTyped]).to.deep.equal([text, depth, isTyped]);
    };
    for (const text of texts) check(text, origins[0]);
    for (const text of texts) for (const origin of origins) check(text, origin);
  });
});
