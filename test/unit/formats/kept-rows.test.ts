import { expect } from 'chai';
import { base64DecimalText, decimalText } from '../../../src/formats/decimals.ts';
import { DocumentReader } from '../../../src/formats/documents/documents.ts';
import { Projection } from '../../../src/formats/documents/projection.ts';
import type { KeptRow, TableFormat } from '../../../src/formats/format.ts';
import { type FormatName, tableFormat } from '../../../src/formats/formats.ts';
import type { Document } from '../../../src/formats/json/bytes.ts';
import { itemsOf, membersOf, withoutSpace } from '../../../src/formats/json/text.ts';
import type { RowKeeper } from '../../../src/formats/kept/row-keeper.ts';
import { NoteWriter, queriedRow } from '../../../src/formats/kept/row-note.ts';
import { connectTimes } from '../../../src/formats/times/numbered.ts';
import type { StoredValue } from '../../../src/store/store.ts';
import { Decoded } from '../../../src/table/watch/decoded.ts';
import { databases, readRecording } from '../../support/debezium/connectors/recording.ts';
import { testCount } from '../../support/generators/counts.ts';
import { recorded } from '../../support/nodes/schema-node.ts';
import { wrapped } from '../../support/samples/connect-records.ts';

/** The short form tries every tenth record, and every tenth byte. */
const stride = Math.ceil(100 / testCount(100));

const formatOf = (value: FormatName, keep?: { fields?: string[] }): TableFormat =>
  tableFormat({ topic: 'test', key: 'string', value, registry: undefined, keep });

/** What reads show and what queries compare; or what else the record is. */
type Meaning = readonly [shown: string, queried: string] | string;

function meaningIn({ value, deletions }: TableFormat, bytes: Buffer): Meaning {
  const kind = deletions?.kindOf(bytes, undefined) ?? 'row';
  return kind === 'row' ? viewsOf(value, bytes, undefined) : kind;
}

function meaningOfKept({ value }: TableFormat, row: KeptRow | string): Meaning {
  return typeof row === 'string' ? row : viewsOf(value, Buffer.from(row.value), row.note);
}

function viewsOf({ documents }: TableFormat['value'], bytes: Buffer, type: string | undefined): Meaning {
  const latin1 = bytes.toString('latin1');
  const shown = documents!.shown(latin1, type);
  const queried = documents!.comparable(latin1, type);
  return shown === undefined ? 'undecodable' : [withoutSpace(shown), withoutSpace(queried!)];
}

interface Field {
  readonly field: string;
  readonly name?: string;
  readonly items?: Field;
  readonly fields?: Field[];
}

/** Opens the JSON columns of a recorded row, in another way than the product does. */
function withObjects(row: string, record: string): string {
  const { schema } = JSON.parse(record) as { schema?: Field };
  const after = schema?.fields?.find(({ field }) => field === 'after');
  const columns = (after ?? schema)?.fields?.filter((each) => (each.items ?? each).name === 'io.debezium.data.Json');
  if (!columns?.length) return row;
  const open = (json: string): string => {
    if (json.startsWith('[')) return `[${itemsOf(json).map(open)}]`;
    return json === 'null' || json.includes('__debezium_unavailable') ? json : withoutSpace(JSON.parse(json));
  };
  const members = membersOf(row).map(
    ([name, json]) => `${JSON.stringify(name)}:${columns.some(({ field }) => field === name) ? open(json) : json}`,
  );
  return `{${members}}`;
}

const fixtures = ['dflt.public.items', 'dflt.public.stock', 'plain.public.items', 'flat.public.items'];
const valuesOf = (records: readonly (readonly [unknown, string | Buffer | null])[]): string[] =>
  records.flatMap(([, value]) => value?.toString() ?? []);

describe('the row that a table keeps of a record', () => {
  function compare(values: readonly string[], name: FormatName, fields?: string[]): void {
    const whole = formatOf(name);
    const kept = formatOf(name, fields ? { fields } : {});
    const keeper = kept.keep as RowKeeper;
    const projection = fields && new Projection(fields, { isQueried: true });
    expect(values).to.not.be.empty;
    for (const value of values) {
      const bytes = Buffer.from(value);
      const meaning = meaningIn(whole, bytes);
      const opened = (json: string): string => (name === 'debezium' ? withObjects(json, value) : json);
      const cut = (json: string): string => withoutSpace(projection?.of(json, true) ?? json);
      const expected = typeof meaning === 'string' ? meaning : meaning.map((json) => cut(opened(json)));
      expect(meaningOfKept(kept, keeper.rowOf(bytes, undefined))).to.deep.equal(expected);
      expect(meaningOfKept(kept, keeper.decode(bytes, undefined))).to.deep.equal(expected);
    }
  }

  for (const topic of fixtures) {
    it(`means what the record means in ${topic}`, () => {
      const values = valuesOf(recorded(topic));
      compare(values, 'debezium');
      compare(values, 'debezium', ['made', 'attrs.color', 'price', 'id', 'ratio.scale', 'absent']);
      if (!topic.startsWith('flat')) compare(values, 'connect', ['after.price', 'after.made', 'op']);
    });
  }

  for (const database of databases) {
    it(`means what the record means in each mode of ${database.name}`, function () {
      this.timeout(120_000);
      for (const { records } of readRecording(database).topics) {
        compare(
          valuesOf(records).filter((_, i) => i % stride === 0),
          'debezium',
        );
      }
    });
  }

  it('is the same by the short way as by the format, whichever byte of an event is damaged', function () {
    this.timeout(120_000);
    const kept = formatOf('debezium', {});
    const keeper = kept.keep as RowKeeper;
    const outcomes = new Set<string>();
    for (const topic of ['dflt.public.items', 'plain.public.items']) {
      const event = Buffer.from(valuesOf(recorded(topic))[0]!);
      keeper.rowOf(event, undefined);
      const start = event.indexOf('{"before"');
      // The stride comes to the letter of `op`, which can turn the event into a deletion.
      const letterAt = event.indexOf('"op":"', start) + '"op":"'.length;
      for (let at = start + ((letterAt - start) % stride); at < event.length; at += stride) {
        for (const text of ['', '"', ',', '}', '0', '-', 'd', '\\', ' ', '\n', '\xff', '\xc3\xa9']) {
          const bytes = Buffer.concat([event.subarray(0, at), Buffer.from(text, 'latin1'), event.subarray(at + 1)]);
          const expected = meaningOfKept(kept, keeper.decode(bytes, undefined));
          outcomes.add(typeof expected === 'string' ? expected : 'row');
          expect(meaningOfKept(kept, keeper.rowOf(bytes, undefined)), `${text} at ${at}`).to.deep.equal(expected);
        }
      }
    }
    expect([...outcomes]).to.have.members(['row', 'deletion', 'undecodable']);
  });

  it('has the same times by the short way, at the ends of each type', () => {
    const fields = Object.keys(connectTimes).map((name) => ({ type: 'int64', name, field: name.replaceAll('.', '_') }));
    const ends = [0n, 59n, 86_400n, 360_000n, 951_782_400n, 2_932_897n, 62_167_219_200n, 253_402_300_800n, 2n ** 53n];
    const numbers = ends
      .flatMap((end) => [0n, 3n, 6n, 9n].map((power) => end * 10n ** power))
      .flatMap((number) => [number - 1n, number, number + 1n, -number - 1n, -number]);
    const schema = JSON.stringify({ type: 'struct', fields });
    compare(
      numbers.map((number) => `{"schema":${schema},"payload":{${fields.map(({ field }) => `"${field}":${number}`)}}}`),
      'connect',
    );
    for (const type of Object.values(connectTimes)) {
      for (const number of numbers) {
        expect(type.usualJsonOf(Number(number)), `${number}`).to.be.oneOf([undefined, type.jsonOf(number, 'shown')]);
      }
    }
  });

  it('has the same dates and decimals by the short way', () => {
    const date = connectTimes['io.debezium.time.Date']!;
    // The calendar repeats after 146,097 days.
    const days = Array.from({ length: 146_098 }, (_, day) => day);
    const dateOf = (day: number): string => `"${new Date(day * 86_400_000).toISOString().slice(0, 10)}"`;
    expect(days.filter((day) => date.usualJsonOf(day) !== dateOf(day))).to.deep.equal([]);
    const ends = ['', '00', '7f', '80', 'ff', '0080', 'ff7f', '7fffff', '80000000', '0123456789', '800000000000'];
    const texts = [...ends, 'ffffffffffff', '7fffffffffffff'].map((hex) => Buffer.from(hex, 'hex').toString('base64'));
    for (const text of [...texts, 'A', '/w', '/////', '_w==', 'f Q==', 'fQ=fQ', 'é===', '=']) {
      for (const scale of [0, 2, 20, -3, 1.5, 1_001]) {
        expect(base64DecimalText(text, scale), text).to.equal(decimalText(Buffer.from(text, 'base64'), scale));
      }
    }
  });

  it('stays the same for a watcher who has looked at another row meanwhile', () => {
    const format = formatOf('debezium', {});
    const reader = new DocumentReader(format.value);
    const [first, second] = ['{"n":1}', '{"n":2}'].map((json) => {
      const { value, note } = format.keep!.rowOf(Buffer.from(json), undefined) as KeptRow;
      return new Decoded({ latin1: value, contentType: note } as StoredValue);
    });
    first!.peek(reader);
    second!.peek(reader);
    const { bytes, start, end } = first!.document(reader) as Document;
    expect(bytes.toString('utf8', start, end)).to.equal('{"n":1}');
  });

  it('has its key shown the same before and after the schema of the keys is known', () => {
    const keyFormat = () => tableFormat({ topic: 'test', key: 'connect', value: 'json', registry: undefined }).key;
    const known = keyFormat();
    const payloads = [
      '{"id":1}',
      '{"id":999999999999999}',
      '{"id":9007199254740993}',
      '{"id":-1}',
      '{"id": 2}',
      '{"id":3}}',
    ];
    for (const key of payloads.map((payload) => wrapped([{ field: 'id', type: 'int64' }], payload))) {
      known.members(key);
      expect(known.members(key)).to.equal(keyFormat().members(key));
    }
  });

  it('has a note of a few bytes', () => {
    const keeper = formatOf('debezium', {}).keep!;
    const [first, second] = valuesOf(recorded('dflt.public.items')).map((value) => Buffer.from(value));
    for (const bytes of [first!, second!, first!]) {
      expect((keeper.rowOf(bytes, undefined) as KeptRow).note!.length).to.be.within(6, 20);
    }
  });

  it('leaves text in a JSON column that is no JSON, or that UTF-8 cannot hold', () => {
    const column = { type: 'string', name: 'io.debezium.data.Json' };
    const fields = [
      { ...column, field: 'one' },
      { type: 'array', items: column, field: 'many' },
      { type: 'string', field: 'text' },
    ];
    const keeper = formatOf('connect', {}).keep!;
    const rowOf = (payload: object): unknown => {
      const record = Buffer.from(JSON.stringify({ schema: { type: 'struct', fields }, payload }));
      return JSON.parse(String((keeper.rowOf(record, undefined) as KeptRow).value));
    };
    const many = ['{"a":\n"é \\n"}', '7', null, '{broken', '"\ud800"', '['.repeat(99) + ']'.repeat(99)];
    expect(rowOf({ one: '[1, 2]', many, text: '{}' })).to.deep.equal({
      one: [1, 2],
      many: [{ a: 'é \n' }, 7, ...many.slice(2)],
      text: '{}',
    });
  });
});

describe('the note of a row', () => {
  const cases = [
    ['members that only queries see', '{"b":"1"}', '{"a":0,"b":1,"c":"","d":[]}'],
    ['all members left out', '[{},{"é":"2"}]', '[{"a":"ñ:1","b":0},{"é":2}]'],
    ['members in another order', '{"a":1,"b":"2"}', '{"b":2,"a":1}'],
    ['a time that has no text', '{"t":9e18,"u":"x"}', '{"t":"\x02:0009","u":"x"}'],
    ['arrays of other lengths', '{"a":[1,2]}', '{"a":[1]}'],
    ['a name with an escape', '{"\\u0061":"5","b":"Infinity"}', '{"\\u0061":5,"b":1e99999}'],
    ['a value that is no object', '"12.50"', '12.50'],
  ] as const;
  for (const [what, shown, queried] of cases) {
    it(`leads to what queries compare with ${what}`, () => {
      const writer = new NoteWriter();
      writer.compare(0, shown, queried);
      expect(writer.note).to.match(/^[\0-\xff]+$/);
      expect(queriedRow(shown, writer.note)).to.equal(queried);
    });
  }
});
