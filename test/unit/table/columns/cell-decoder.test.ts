import { expect } from 'chai';
import type { Field, FieldReader } from '../../../../src/formats/fields/field.ts';
import { jsonReader } from '../../../../src/formats/fields/json-fields.ts';
import { type Format, plain } from '../../../../src/formats/format.ts';
import { Chunk } from '../../../../src/store/chunk-arena.ts';
import type { EntryCursor } from '../../../../src/store/entry-layout.ts';
import { CellDecoder } from '../../../../src/table/columns/cell-decoder.ts';
import { Cells, Column } from '../../../../src/table/columns/column.ts';

/** The plain decoder of this format makes the same row of every value. */
function formatWith(fieldReader: (root: Field) => FieldReader): Format {
  const comparable = () => '{"a":7}';
  return { ...plain.value, documents: { isAsStored: () => false, shown: comparable, comparable, fieldReader } };
}

function columnsOf(...names: string[]): Column[] {
  const columns = names.map((name, i) => new Column(name, 1 << i));
  for (const { pages } of columns) pages.push(new Cells());
  return columns;
}

function entryOf(value: string, contentType?: string): EntryCursor {
  const chunk = new Chunk(new ArrayBuffer(value.length + 64));
  const valueEnd = chunk.bytes.write(value);
  const contentTypeEnd = valueEnd + chunk.bytes.write(contentType ?? '', valueEnd);
  const contentTypeStart = contentType === undefined ? -1 : valueEnd;
  return { chunk, valueStart: 0, valueEnd, contentTypeStart, contentTypeEnd, bytes: valueEnd } as EntryCursor;
}

describe('the decoder of cells', () => {
  it('charges a block for the bytes of a row, and in full for each path that has to search them again', () => {
    const workOn = (name: string): number => {
      const decoder = new CellDecoder(plain.value);
      const columns = columnsOf('a', 'b', 'c', 'd');
      decoder.decode(entryOf('{}'), 0, columns, 0);
      decoder.begin();
      decoder.decode(entryOf(`{"${name}":"${'x'.repeat(8_000)}","a":1}`), 0, columns, 0);
      return decoder.work;
    };
    expect(workOn('e')).to.be.within(1_000, 2_000);
    expect(workOn('\\u00e9')).to.be.above(4 * 8_000);
  });

  it('gives the reader the content type of each row', () => {
    const seen: unknown[] = [];
    const decoder = new CellDecoder(formatWith(() => (_bytes, _start, _end, type) => seen.push(type) > 0));
    const types = ['ab', 'ab', 'ac', 'a', '', 'abc', undefined, 'bbc'];
    const columns = columnsOf('a');
    for (const type of types) decoder.decode(entryOf('{}', type), 0, columns, 0);
    expect(seen).to.deep.equal(types);
  });

  it('leaves a row to the plain decoder if its values do not fit into the buffer of the readers', () => {
    const format = formatWith((root) => (bytes, start, end) => root.child('a')!.setText(bytes, start, end));
    const columns = columnsOf('a');
    new CellDecoder(format).decode(entryOf('x'.repeat(70_000)), 0, columns, 0);
    expect(columns[0]!.pages[0]!.numbers[0]).to.equal(7);
  });

  it('keeps no chunk of the store after a block, also in the fields of a wrapper', () => {
    const fields: Field[] = [];
    const format = formatWith((root) => {
      fields.push(root.child('a')!, root.alias(root.children));
      return jsonReader(fields[1]!);
    });
    const decoder = new CellDecoder(format);
    const columns = columnsOf('a');
    for (const value of ['{"a":"x"}', '[1]']) decoder.decode(entryOf(value), 0, columns, 0);
    expect(fields.map(({ json }) => json.bytes.length > 0)).to.deep.equal([true, true]);
    decoder.end();
    expect(fields.map(({ json }) => json.bytes.length)).to.deep.equal([0, 0]);
  });
});
