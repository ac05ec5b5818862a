import { expect } from 'chai';
import { decodeText, scriptInUtf8, TextError, toUtf8 } from '../../../src/runtime/text-file.ts';

const text = '{"name":"López 🐈"}\r\n\r\n';
const utf16 = (characters: string): Buffer => Buffer.from(characters, 'utf16le');
const saved: Readonly<Record<string, (characters: string) => Buffer>> = {
  'UTF-8': (characters) => Buffer.from(characters),
  'UTF-8 with a BOM': (characters) => Buffer.from(`\ufeff${characters}`),
  'UTF-16LE with a BOM': (characters) => utf16(`\ufeff${characters}`),
  'UTF-16BE with a BOM': (characters) => utf16(`\ufeff${characters}`).swap16(),
  'UTF-16LE': utf16,
  'UTF-16BE': (characters) => utf16(characters).swap16(),
};

describe('decodeText', () => {
  for (const [name, save] of Object.entries(saved)) {
    it(`reads ${name}`, () => {
      const bytes = save(text);
      expect(decodeText(bytes)).to.equal(text);
      expect(bytes).to.deep.equal(save(text));
      expect(decodeText(save(''))).to.equal('');
    });

    it(`reads a script in ${name} up to its final Ctrl-Z`, () => {
      for (const script of [text, `${text}\u1a1a`, `\x1a ${text}`]) {
        const ends = [save(script), save(`${script}\x1a`), save(`${script}\x1a\r\n`)];
        for (const bytes of [...ends, Buffer.concat([save(script), Buffer.of(0x1a)])]) {
          expect(scriptInUtf8(bytes).toString()).to.equal(script);
        }
      }
    });
  }

  it('does not copy UTF-8', () => {
    const bytes = Buffer.from(text);
    expect(toUtf8(bytes)).to.equal(bytes);
  });

  it('names the first line that is not UTF-8', () => {
    expect(() => decodeText(Buffer.from('a\n\nLópez\nó', 'latin1'))).to.throw(TextError, /^line 3 is not UTF-8/);
    expect(() => decodeText(Buffer.from('a\nó', 'latin1'))).to.throw(TextError, /^line 2 is not UTF-8/);
  });

  it('names the line in which UTF-16 has half a character', () => {
    expect(() => decodeText(utf16('\ufeffa\n\ud83d\nb'))).to.throw(TextError, /^line 2 is not valid UTF-16/);
    expect(() => decodeText(utf16('\ufeffa\n\nb').subarray(0, -1))).to.throw(TextError, /^line 3 is not valid UTF-16/);
  });
});
