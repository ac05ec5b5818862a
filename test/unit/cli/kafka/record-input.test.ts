import { expect } from 'chai';
import {
  doubtAbout,
  type LineRules,
  LineSplitter,
  recordReader,
  TextSplitter,
  wholeRecord,
} from '../../../../src/cli/kafka/record-input.ts';
import { FatalError } from '../../../../src/runtime/errors.ts';
import { fc } from '../../../support/generators/fast-check.ts';

const rules: LineRules = {
  format: 'line',
  keySeparator: undefined,
  key: undefined,
  headers: [],
  partition: undefined,
  nullValue: undefined,
};

function recordsOf(lines: readonly string[], changed: Partial<LineRules>) {
  return recordReader({ ...rules, ...changed })(
    lines.map((line) => Buffer.from(line)),
    0,
  );
}

describe('lines of input', () => {
  it('are the same however the stream is cut into chunks', () => {
    fc.assert(
      fc.property(
        fc.array(fc.uint8Array().map((array) => Buffer.from(array).filter((byte) => byte !== 0x0a))),
        fc.boolean(),
        fc.array(fc.nat({ max: 20 })),
        (lines, endsWithNewline, cuts) => {
          const wanted = lines.map((line) => Buffer.from(line));
          // An empty rest after the last line feed is no line.
          if (!endsWithNewline && wanted.at(-1)?.length === 0) wanted.pop();
          const text = Buffer.concat(lines.flatMap((line) => [Buffer.from(line), Buffer.from('\n')]));
          const stream = endsWithNewline || text.length === 0 ? text : text.subarray(0, -1);
          const splitter = new LineSplitter(1_000_000);
          const found: Buffer[] = [];
          const take = ({ before, lines }: { before: number; lines: Buffer[] }): void => {
            expect(before).to.equal(found.length);
            found.push(...lines);
          };
          let at = 0;
          for (const cut of cuts) {
            take(splitter.push(stream.subarray(at, at + cut)));
            at += cut;
          }
          take(splitter.push(stream.subarray(at)));
          take(splitter.finish());
          expect(found.map((line) => line.toString('hex'))).to.deep.equal(wanted.map((line) => line.toString('hex')));
        },
      ),
    );
  });

  it('keep a carriage return: it may be part of the value', () => {
    expect(new LineSplitter(10).push(Buffer.from('a\r\n')).lines.map(String)).to.deep.equal(['a\r']);
  });

  it('do not fill the memory when there is no line feed', () => {
    const splitter = new LineSplitter(10);
    splitter.push(Buffer.from('one\n1234567890'));
    expect(() => splitter.push(Buffer.from('1'))).to.throw(FatalError, 'line 2 of the input is longer than 10 bytes');
  });

  it('are values by themselves', () => {
    expect(recordsOf(['a=b', ''], {}).map(({ key, value }) => [key, String(value)])).to.deep.equal([
      [null, 'a=b'],
      [null, ''],
    ]);
  });

  it('are keys and values with a separator, which counts once', () => {
    const records = recordsOf(['a->b->c', '->', 'k->'], { keySeparator: '->' });
    expect(records.map(({ key, value }) => [String(key), String(value)])).to.deep.equal([
      ['a', 'b->c'],
      ['', ''],
      ['k', ''],
    ]);
  });

  it('without the separator are refused by their number', () => {
    const read = recordReader({ ...rules, keySeparator: '=' });
    expect(() => read([Buffer.from('a=1'), Buffer.from('b')], 40)).to.throw(
      FatalError,
      /^line 42 of the input: it does not contain the key sep/,
    );
  });

  it('are tombstones where the value is the text for null, and only where all of it is', () => {
    const records = recordsOf(['a=NULL', 'b=NULLS', 'NULL=x'], { keySeparator: '=', nullValue: 'NULL' });
    expect(records.map(({ value }) => value?.toString() ?? null)).to.deep.equal([null, 'NULLS', 'x']);
    expect(recordsOf(['', 'a'], { nullValue: '' }).map(({ value }) => value?.toString() ?? null)).to.deep.equal([
      null,
      'a',
    ]);
  });

  it('all get the key, the partition and the headers of the command, repeated names among them', () => {
    const headers = [
      ['a', '1'],
      ['b', ''],
      ['a', '2'],
    ] as const;
    const [first, second] = recordsOf(['x', 'y'], { key: 'k', partition: 3, headers });
    for (const record of [first!, second!]) {
      expect([String(record.key), record.partition]).to.deep.equal(['k', 3]);
      const texts = [...record.headers].map(([name, values]) => [name, values.map(String)]);
      expect(texts).to.deep.equal([
        ['a', ['1', '2']],
        ['b', ['']],
      ]);
    }
  });

  it('of JSON are refused by their number', () => {
    const read = recordReader({ ...rules, format: 'json' });
    expect(() => read([Buffer.from('{"value":"a"}'), Buffer.from('{}')], 0)).to.throw(
      FatalError,
      'line 2 of the input: it has no value',
    );
  });
});

describe('lines of text', () => {
  function linesOf(bytes: Buffer, chunkBytes: number, mayBeBinary = true): Buffer[] {
    const splitter = new TextSplitter(1_000, { mayBeBinary });
    const lines: Buffer[] = [];
    for (let at = 0; at < bytes.length; at += chunkBytes) {
      lines.push(...splitter.push(bytes.subarray(at, at + chunkBytes)).lines);
    }
    return [...lines, ...splitter.finish().lines];
  }

  it('are UTF-8 without BOMs and line ends, however they are saved and cut into chunks', () => {
    // U+0A0A has the byte of a line feed in UTF-16.
    const text = '\ufeffcity,Sevilla\r\n\r\n\ufeff🐈,\u0a0a\nlast\r';
    for (const bytes of [Buffer.from(text), Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
      for (const chunkBytes of [1, 2, 3, 5, 1_000]) {
        expect(linesOf(bytes, chunkBytes).map(String)).to.deep.equal(['city,Sevilla', '', '🐈,\u0a0a', 'last']);
      }
    }
  });

  it('keep bytes that are not text, also those that begin like UTF-16 or a BOM', () => {
    for (const bytes of [Buffer.from([0x61, 0, 0xf3]), Buffer.from([0xef, 0xbb]), Buffer.from([0xff])]) {
      expect(linesOf(bytes, 1)).to.deep.equal([bytes]);
    }
  });

  it('do not wait for more input', () => {
    expect(new TextSplitter(10, { mayBeBinary: true }).push(Buffer.from('\n')).lines).to.have.length(1);
  });

  it('are refused by their number if UTF-16 ends within a character', () => {
    const bytes = Buffer.from('\ufeffa\nb\n🐈', 'utf16le').subarray(0, -2);
    expect(() => linesOf(bytes, 3)).to.throw(FatalError, 'in the input, line 3 is not valid UTF-16');
  });

  it('are skipped if they are blank and no record', () => {
    expect(recordsOf(['', 'a=1', ' \t'], { keySeparator: '=' })).to.have.length(1);
    expect(recordsOf(['', '{"value":"a"}', ' '], { format: 'json' })).to.have.length(1);
  });

  it('of JSON are refused by their number if they are not UTF-8', () => {
    const read = recordReader({ ...rules, format: 'json' });
    const lines = [Buffer.alloc(0), Buffer.from('{"value":"López"}', 'latin1')];
    expect(() => read(lines, 0)).to.throw(FatalError, 'line 2 of the input: it is not UTF-8');
  });

  it('get a warning if they have the quotes of CSV', () => {
    const doubtOf = (line: string, separator: string) =>
      doubtAbout({ before: 0, lines: [Buffer.from(line)] }, separator);
    expect(doubtOf('name,"Lopez, Ana"', ',')).to.include('The quotes are written too');
    expect(doubtOf('"name";Ana', ';')).to.include('The quotes are written too');
    expect(doubtOf('name,{"a":1,"b":2}', ',')).to.equal(undefined);
    expect(doubtOf('name="Ana"', '=')).to.equal(undefined);
  });

  it('of JSON in another shape are refused with what to do', () => {
    for (const [line, advice] of [
      ['[', 'without an array around them'],
      ['[{"value":"a"}]', 'without an array around them'],
      ['{"value":"a"}\r{"value":"b"}', 'end in CR alone'],
      ['{"id":1}', 'leave out --format json'],
      ['{"value":{"a":1}}', 'Put a number or JSON into a string'],
    ] as const) {
      expect(() => recordsOf([line], { format: 'json' }), line).to.throw(FatalError, advice);
    }
  });

  it('get a warning if they seem to be saved in another way', () => {
    const doubtOf = (line: Buffer) => doubtAbout({ before: 4, lines: [Buffer.from('López'), line] });
    expect(doubtOf(Buffer.from('López', 'latin1'))).to.include('line 6 of the input is not UTF-8');
    expect(doubtOf(Buffer.from('ab', 'utf16le'))).to.include('has a zero byte');
    expect(doubtOf(Buffer.from('a\rb'))).to.include('has a carriage return');
    expect(doubtOf(Buffer.from('a\tb'))).to.equal(undefined);
  });
});

describe('the whole input as a value', () => {
  it('is left as it is, line feeds and all', () => {
    const value = Buffer.from([0x0a, 0xff, 0x00, 0x0a]);
    expect(wholeRecord(value, { ...rules, key: 'k' })).to.deep.include({ key: Buffer.from('k'), value });
  });
});
