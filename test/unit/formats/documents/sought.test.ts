import { expect } from 'chai';
import { folded } from '../../../../src/formats/documents/fold.ts';
import { Sought } from '../../../../src/formats/documents/sought.ts';

function mayBeIn(text: string | Buffer, sought: string): boolean {
  const bytes = Buffer.from(text);
  return new Sought(folded(sought)).mayBeIn(bytes, 0, bytes.length);
}

/** Returns the text as it is, as JSON, and as JSON in ASCII. */
function spellingsOf(text: string): string[] {
  const json = JSON.stringify(text);
  return [text, json, json.replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)];
}

describe('the shortcut of $search over stored bytes', () => {
  it('rules out no part of a text, however the text is spelled', () => {
    const parts = [...'Nu\\\n"ÉßﬃΣИЙガ강\u00ad\u0306\u0301🙂', '00e9', 'ж'.repeat(31)];
    const missed: string[][] = [];
    for (const text of parts.flatMap((a) => parts.flatMap((b) => parts.map((c) => a + b + c)))) {
      const whole = [...folded(text)];
      for (const sought of [whole, whole.slice(1), whole.slice(0, -1), whole.slice(1, -1)].map((each) =>
        each.join(''),
      )) {
        for (const spelling of spellingsOf(text)) if (!mayBeIn(spelling, sought)) missed.push([spelling, sought]);
      }
    }
    expect(missed.slice(0, 5)).to.deep.equal([]);
  });

  it('rules out text with escapes and letters beyond ASCII', () => {
    for (const spelling of spellingsOf('Платёж "принят"\n\tカード')) {
      for (const sought of ['needle', 'иголка']) expect(mayBeIn(spelling, sought), spelling).to.equal(false);
    }
  });

  it('finds a text at any place among plain bytes, escapes and accents, and within binary data', () => {
    const missed: string[] = [];
    for (const word of ['a', 'ab', 'abc', 'abcd', 'order-17', 'ord-00012345', 'x'.repeat(40)]) {
      const sought = new Sought(word);
      const upper = word.toUpperCase();
      for (const spelling of [
        upper,
        `${upper[0]}\u0301${upper.slice(1)}`,
        `${word.slice(0, -1)}\\u00${Buffer.from(word.at(-1)!).toString('hex')}`,
      ]) {
        for (let before = 0; before < 45; before += 1) {
          for (const after of ['', '.', '...é', '.'.repeat(19)]) {
            const bytes = Buffer.from(`${'.'.repeat(before)}${spelling}${after}`);
            const chunk = { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length) };
            const binary = Buffer.concat([Buffer.from('ffe2800ac3', 'hex'), Buffer.of(2), bytes, Buffer.of(0xe2)]);
            const isFound =
              sought.mayBeInWords(chunk, 0, bytes.length) && sought.mayBeInBinary(binary, 0, binary.length);
            if (!isFound) missed.push(bytes.toString());
          }
        }
      }
    }
    expect(missed.slice(0, 5)).to.deep.equal([]);
    const binary = Buffer.from('ff5c00e280c3a96e656564806c65', 'hex');
    expect(new Sought('needle').mayBeInBinary(binary, 0, binary.length)).to.equal(false);
  });

  it('finds an id as it is written and in base64, at any place, and rules out similar ids', () => {
    const wrong: string[] = [];
    const uuids = ['6ba7b810-9dad-11d1-80b4-00c04fd430c8', 'fbff7ac1-58cc-4372-a567-0e02b2c3d4ff'];
    for (const id of ['00f067aa0ba902b7', '0xa1b2c3d4e5f60718293a4b5c6d7e8f90', ...uuids]) {
      const sought = new Sought(id);
      const { base64 } = sought.id!;
      const other = id === uuids[0] ? `7${id.slice(1)}` : `${id.slice(0, -1)}1`;
      const escaped = base64.replaceAll('/', '\\/').replaceAll('=', '\\u003d');
      for (const text of [id.toUpperCase(), base64, escaped, other]) {
        for (let before = 0; before < 80; before += 1) {
          const bytes = Buffer.from(`${'.'.repeat(before)}${text}${'.'.repeat(before % 23)}`);
          const chunk = { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length) };
          const verdicts = [sought.mayBeInWords(chunk, 0, bytes.length), sought.mayBeInBinary(bytes, 0, bytes.length)];
          if (verdicts.includes(text === other)) wrong.push(bytes.toString());
        }
      }
    }
    expect(wrong.slice(0, 5)).to.deep.equal([]);
  });

  it('lets bytes pass that are not UTF-8, so that a hint can tell of them', () => {
    for (const hex of ['ff', 'd0', 'd041', 'c080', 'e08080', 'eda080', '80']) {
      expect(mayBeIn(Buffer.from(hex, 'hex'), 'needle'), hex).to.equal(true);
    }
  });
});
