import { expect } from 'chai';
import {
  ExportDecoder,
  ExportEncoder,
  type ExportedRecord,
  fingerprint,
} from '../../../../src/cli/kafka/export-format.ts';
import type { LoggedRecord } from '../../../../src/cli/kafka/record-json.ts';
import { FatalError } from '../../../../src/runtime/errors.ts';
import { fenceKey, homesKey } from '../../../../src/table/protocol/old-records.ts';

const header = { topic: 'prices', partitions: 2, settings: { 'cleanup.policy': 'compact' } };
const plain = { topic: 'prices', partition: 1, timestampMs: 7, value: Buffer.from('1'), headers: new Map() };
const records: LoggedRecord[] = [
  { ...plain, offset: 0, key: Buffer.from('a'), headers: new Map([['h', [Buffer.from([0xff]), null]]]) },
  { ...plain, offset: 4, key: Buffer.from('line\nfeed'), value: null, partition: 0, timestampMs: -1 },
];

function encode(logged: readonly LoggedRecord[] = records): Buffer {
  const encoder = new ExportEncoder();
  return Buffer.from(encoder.header(header) + encoder.add(logged) + encoder.trailer());
}

function decode(...chunks: Buffer[]): { header: unknown; records: ExportedRecord[] } {
  const decoder = new ExportDecoder();
  const decoded = chunks.flatMap((chunk) => decoder.push(chunk));
  decoder.finish();
  return { header: decoder.header, records: decoded };
}

describe('an export', () => {
  const expected = { header, records: records.map(({ topic, offset, ...record }) => record) };

  it('comes back whole, and byte by byte', () => {
    const bytes = encode();
    expect(decode(bytes)).to.deep.equal(expected);
    expect(decode(...Array.from(bytes, (byte) => Buffer.from([byte])))).to.deep.equal(expected);
  });

  const text = encode().toString();
  for (const [how, bytes] of Object.entries({
    'with CRLF': Buffer.from(text.replaceAll('\n', '\r\n')),
    'with a BOM': Buffer.from(`\ufeff${text}`),
    'as UTF-16': Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le'),
    'as UTF-16 without a BOM': Buffer.from(text, 'utf16le').swap16(),
    'with blank lines': Buffer.from(`\n${text.replaceAll('\n', '\n \n')} `),
    'without its last line feed': Buffer.from(text.trimEnd()),
  })) {
    it(`comes back if it was saved ${how}`, () => {
      expect(decode(bytes)).to.deep.equal(expected);
      expect(decode(...Array.from(bytes, (byte) => Buffer.from([byte])))).to.deep.equal(expected);
    });
  }

  it('is refused with the line if it was saved as Latin-1', () => {
    const saved = Buffer.from(encode([{ ...plain, offset: 0, key: Buffer.from('López') }]).toString(), 'latin1');
    expect(() => decode(saved)).to.throw(FatalError, 'line 2 of the export: it is not UTF-8');
  });

  it('leaves out what nodes write for each other', () => {
    const own = [fenceKey(0), homesKey].map((key) => ({ ...plain, offset: 9, key }));
    expect(encode([...records, ...own]).equals(encode())).to.equal(true);
  });

  it('is refused wherever it is cut before its last line feed', () => {
    const bytes = encode();
    for (let end = 0; end < bytes.length - 1; end += 1) {
      expect(() => decode(bytes.subarray(0, end)), `${end} bytes`).to.throw('the export is incomplete');
    }
  });

  it('is refused whichever byte is changed', () => {
    const bytes = encode();
    for (let at = 0; at < bytes.length; at += 1) {
      const changed = Buffer.from(bytes);
      changed[at]! ^= 1;
      expect(() => decode(changed), `byte ${at}`).to.throw(FatalError);
    }
  });

  const line = (value: unknown): Buffer => Buffer.from(`${JSON.stringify(value)}\n`);
  const first = { format: 'bitacora-export', version: 1, ...header };
  const mistakes: ReadonlyArray<[what: string, input: Buffer[], complaint: string]> = [
    ['something else', [Buffer.from('city=Sevilla\n')], 'the input is not an export'],
    ['null', [line(null)], 'the input is not an export'],
    ['a trailer without a header', [encode().subarray(encode().lastIndexOf('{'))], 'the input is not an export'],
    ['a newer version', [line({ ...first, version: 2 })], 'the export has version 2'],
    ['partitions that are no number', [line({ ...first, partitions: '2' })], 'its first line is not valid'],
    ['settings that are no text', [line({ ...first, settings: { a: 1 } })], 'its first line is not valid'],
    ['a partition that the topic lacks', [line(first), line({ value: 'a', partition: 2 })], 'line 2 of the export'],
    ['a record without a partition', [line(first), line({ value: 'a' })], 'line 2 of the export'],
    ['more lines after the last one', [encode(), encode()], 'there is more after its last line'],
    ['more text after the last line', [encode(), Buffer.from('x')], 'the export is incomplete'],
  ];
  for (const [what, input, complaint] of mistakes) {
    it(`is refused if it has ${what}`, () => {
      expect(() => decode(...input)).to.throw(complaint);
    });
  }

  it('is refused if a line never ends', () => {
    const decoder = new ExportDecoder();
    const chunk = Buffer.alloc(64 * 1024 * 1024);
    expect(() => {
      for (let i = 0; i < 8; i += 1) decoder.push(chunk);
    }).to.throw('line 1 of the input is longer than');
  });
});

describe('the fingerprint of a record', () => {
  const a = Buffer.from('a');
  const b = Buffer.from('b');
  const ab = Buffer.from('ab');
  const empty = Buffer.alloc(0);
  const record: ExportedRecord = { partition: 0, timestampMs: 7, key: a, value: b, headers: new Map() };
  const large = (last: string): Buffer => Buffer.from(last.padStart(300_000));
  const headerLists = [[null], [empty], [a], [ab], [a, b], [b, a], [a, a], [large('a')], [large('b')]];
  const changes: Array<Partial<ExportedRecord>> = [
    {},
    { partition: 1 },
    ...[-1, 8, 2 ** 32 + 7].map((timestampMs) => ({ timestampMs })),
    ...[null, empty, b, large('a'), large('b')].map((key) => ({ key })),
    ...[null, empty, a, large('a'), large('b')].map((value) => ({ value })),
    { key: ab, value: empty },
    { key: empty, value: ab },
    ...headerLists.flatMap((values) => ['h', 'i'].map((name) => ({ headers: new Map([[name, values]]) }))),
  ];
  const all = (): number[] => changes.map((change) => fingerprint({ ...record, ...change }));

  it('changes with each field', () => {
    expect(new Set(all()).size).to.equal(changes.length);
  });

  it('does not depend on the records before it', () => {
    const huge = { ...record, value: Buffer.alloc(4_000_000, 1) };
    const before = [...all(), fingerprint(huge)];
    expect([...all(), fingerprint(huge)]).to.deep.equal(before);
  });
});
