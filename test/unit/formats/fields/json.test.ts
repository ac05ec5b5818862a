import { expect } from 'chai';
import type { Reached } from '../../../../src/formats/documents/path.ts';
import { textAt, timeMarkAt } from '../../../../src/formats/documents/value-text.ts';
import { fieldTree } from '../../../../src/formats/fields/field.ts';
import { jsonReader } from '../../../../src/formats/fields/json-fields.ts';
import type { Format, KeptRow } from '../../../../src/formats/format.ts';
import { type FormatName, type TableFormatOptions, tableFormat } from '../../../../src/formats/formats.ts';
import { documentOf, isValid, missing } from '../../../../src/formats/json/bytes.ts';
import { recordsFormat } from '../../../../src/formats/records/record-format.ts';
import { headerMembers } from '../../../../src/formats/records/record-headers.ts';
import { headBytes, writeHead, writeRowKey } from '../../../../src/formats/records/record-row.ts';
import { cellChecker } from '../../../support/rigs/cells.ts';

const options: TableFormatOptions = { topic: 't', key: 'auto', value: 'auto', registry: undefined };

function meaningOf({ document, at, depth }: Reached): unknown {
  return at === missing ? 'missing' : [textAt(document, at), timeMarkAt(document, at), document.isTyped, depth];
}

/**
 * Returns a function that tells whether the reader takes a row, and fails if it then differs from the plain decoder.
 */
function checker(format: Format, names: readonly string[]): (row: string | Buffer, note?: string) => boolean {
  const check = cellChecker(format, names, meaningOf);
  return (row, note) => {
    // The bytes after the row would mend most rows that end too early.
    const bytes = Buffer.concat([Buffer.from('{"'), Buffer.from(row), Buffer.from('"}]}"}0000')]);
    return check(bytes, 2, bytes.length - 10, note);
  };
}

describe('the field reader of JSON', () => {
  const comparable = (latin1: string): string | undefined => {
    const bytes = Buffer.from(latin1, 'latin1');
    return isValid(documentOf(bytes)) ? bytes.toString() : undefined;
  };
  const documents = { isAsStored: () => false, shown: comparable, comparable, fieldReader: jsonReader };
  const format = { ...tableFormat(options).value, documents };
  const names = ['a', 'b.c', 'b.d.e', 'l.0.x', 'é', 'w', 'w.x'];

  it('takes rows in any order and spelling, also after a row with other names', () => {
    const check = checker(format, names);
    const rows = [
      '{"a":1,"b":{"c":"x","d":{"e":null}},"l":[{"x":2}],"é":"ü😀","w":{"x":true}}',
      '{"b":{"d":[{"e":1}],"c":-0},"a":"\\"\\u00e9\\n"}',
      ' { "a" : -12.50 , "b" : { } , "l" : [ 1 , [ ] ] }\n',
      ' { "a" :   1e3 , "b" : "{\\"c\\":1}" }',
      '{"\\u0061":1,"\\u00e9":2}',
      '{"ab":1,"":2}',
      '{"b.c":1,"b":{"c":2}}',
      '{"b":{"d.e":1}}',
      '{"b.d":{"e":1},"a":3}',
      '{"w.x":1,"w":{}}',
      '{"b":{},"b.c":1}',
      ...['123456789012345', '9007199254740993', '0.30000000000000004', '1E400'].map((number) => `{"a":${number}}`),
      '{}',
      `{"${'n'.repeat(80)}":1,"a":2}`,
      JSON.stringify({ ...Array.from({ length: 200 }, (_, i) => i), a: 'last' }),
    ];
    for (const first of rows) {
      for (const row of rows.flatMap((each) => [first, each])) expect(check(row), row).to.equal(true);
    }
    for (const row of ['{"a":1,"a":2}', '{"b":{},"b":{"c":1}}', '[{"a":1}]', '"a"', '7', 'false']) {
      expect(check(row), row).to.equal(false);
    }
  });

  it('takes no row that is cut off or damaged so that it is not JSON', () => {
    const check = checker(format, names);
    const row = Buffer.from(
      '{"a":-10.5,"n":[0,1e+2,true,false,null,{}],"b":{"c":"a longer text\\u00e9\\t"},"é":"€😀"}',
    );
    let taken = 0;
    for (let at = 0; at < row.length; at += 1) {
      expect(check(row.subarray(0, at))).to.equal(false);
      for (const byte of Buffer.from('\0\x1f "\\,:.-0e}]{\x7f\x80\xa0\xc0\xed\xf4\xff', 'latin1')) {
        check(row);
        if (check(Buffer.from(row).fill(byte, at, at + 1))) taken += 1;
      }
    }
    expect(taken).to.be.within(100, 600);
    expect(check(`{"a":${'['.repeat(100)}${']'.repeat(100)}}`)).to.equal(false);
  });

  it('notices damage at each byte of names and unwanted integers of any length', () => {
    const check = checker(format, names);
    for (const length of [1, 3, 4, 5, 12, 13, 21, 52, 53]) {
      const row = Buffer.from(`{"${'n'.repeat(length)}":${'9'.repeat(length)},"a":1}`);
      for (let at = 0; at < row.length; at += 1) {
        for (const byte of Buffer.from('\0"/0:\xb9', 'latin1')) {
          expect(check(row)).to.equal(true);
          check(Buffer.from(row).fill(byte, at, at + 1));
        }
      }
    }
  });

  it('declines a row that is cut off at the very end of its buffer', () => {
    const read = jsonReader(fieldTree([['a']]));
    const row = '{"a":true,"other":false,"last":"a longer text"}';
    const reads = (text: string) => read(Buffer.from(text), 0, text.length, undefined);
    for (let end = 0; end < row.length; end += 1) {
      expect([reads(row), reads(row.slice(0, end))]).to.deep.equal([true, false]);
    }
  });

  it('applies the setting types', () => {
    const types = { a: 'epoch_ms', 'b.c': 'number', 'w.x': 'time' } as const;
    const check = checker(tableFormat({ ...options, types }).value, names);
    expect(check('{"a":1767225600123,"b":{"c":"12.50"},"w":{"x":"2026-03-01 10:00:00+01"}}')).to.equal(true);
    expect(check('{"a":"soon","b":{"c":7},"w":null}')).to.equal(true);
  });
});

describe('the field reader of records', () => {
  const own = ['time', 'partition', 'offset', 'key', 'headers.h', 'headers.x.y', 'headerValues.h'];
  const names = ['a', 'b.c', ...own.map((name) => `$record.${name}`)];
  const checkerOf = (key: FormatName, fields = names) => checker(recordsFormat({ ...options, key }).value, fields);

  function record(
    key: string | null,
    value: string | null,
    headers: string[] = [],
    timeMs = 1_767_225_600_007,
  ): Buffer {
    const json = headers.length === 0 ? '' : headerMembers(headers.map((name, i) => [name, Buffer.from(`v${i}`)]));
    const head = Buffer.alloc(headBytes);
    writeRowKey(head, 3, 2 ** 33);
    writeHead(head, timeMs, key?.length ?? -1, json.length, value === null);
    return Buffer.concat([head, Buffer.from(`${key ?? ''}${json}${value ?? ''}`, 'latin1')]);
  }

  it('takes the fields of the value and of $record', () => {
    const check = checkerOf('auto');
    for (const row of [
      record('k"\n', '{"a":1,"b":{"c":2}}', ['h', 'h', 'x.y']),
      record(null, '{"b.c":1}', ['h']),
      record('', '{"b":"{\\"c\\":5}"}', [], -1),
      record('k', null, ['other'], 2 ** 50),
    ]) {
      expect(check(row), `${row}`).to.equal(true);
    }
  });

  it('reads a key by its format', () => {
    expect(checkerOf('int')(record('\0\0\0\x07', '{}'))).to.equal(true);
    expect(checkerOf('json')(record('{broken', '{}'))).to.equal(true);
    for (const key of ['json', 'auto'] as const) {
      expect(checkerOf(key, ['$record.key.id'])(record('{"id":4}', 'text'))).to.equal(true);
    }
  });

  it('declines values without fields, values that pose as a record, and keys in base64', () => {
    const check = checkerOf('auto');
    for (const value of [
      '{"a":1',
      'text',
      '[1]',
      '{"a":1,"$record":{}}',
      '{"a":1,"$record.key":"k"}',
      '{"\\u0024record":1}',
    ]) {
      expect([check(record('k', value)), check(record('k', '{"a":1}'))], value).to.deep.equal([false, true]);
    }
    expect([check(record('\xff', '{}')), checkerOf('bytes')(record('k', '{}'))]).to.deep.equal([false, false]);
    expect(checkerOf('auto', ['$record.value'])(record('k', '1'))).to.equal(false);
  });
});

describe('the field reader of kept rows', () => {
  const { value: format, keep } = tableFormat({ ...options, value: 'connect', keep: {} });
  const day = { type: 'int32', name: 'org.apache.kafka.connect.data.Date' };
  const fields = [
    { field: 'text', type: 'string' },
    { field: 'price', type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale: '2' } },
    { field: 'day', ...day },
    { field: 'at', type: 'string', name: 'io.debezium.time.ZonedTimestamp' },
    { field: 'clock', type: 'int32', name: 'org.apache.kafka.connect.data.Time' },
    { field: 'days', type: 'array', items: day },
  ];
  const payload = {
    text: 'é€😀',
    price: 'BOI=',
    day: 20_000,
    at: '2026-03-01T10:00:00+01:00',
    clock: 1_500,
    days: [1],
  };
  const kept = keep!.rowOf(Buffer.from(JSON.stringify({ schema: { type: 'struct', fields }, payload })), undefined);
  const { value, note } = kept as KeptRow;

  it('applies the note to the wanted values, also after text beyond ASCII', () => {
    expect(checker(format, ['text', 'price', 'day', 'at', 'clock'])(value, note)).to.equal(true);
  });

  it('declines a row whose note changes a part of a wanted value', () => {
    expect(checker(format, ['days'])(value, note)).to.equal(false);
  });
});
