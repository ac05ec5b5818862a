import { expect } from 'chai';
import type { Field, FieldReader } from '../../../../src/formats/fields/field.ts';
import { jsonReader } from '../../../../src/formats/fields/json-fields.ts';
import { fieldReading } from '../../../../src/formats/fields/row-fields.ts';
import { type Format, plain } from '../../../../src/formats/format.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { keyHash } from '../../../../src/store/key-hash.ts';
import { Column } from '../../../../src/table/columns/column.ts';
import { Block, RowPages } from '../../../../src/table/columns/row-pages.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';

/** The plain decoder of this format makes the same row of every value. */
function formatWith(fieldReader: (root: Field) => FieldReader): Format {
  const comparable = () => '{"a":7}';
  return { ...plain.value, documents: { isAsStored: () => false, shown: comparable, comparable, fieldReader } };
}

/** Fills a column from the values. Returns its numbers, and the number of rows in each block. */
function fill(format: Format, field: string, values: readonly string[], types: readonly (string | undefined)[] = []) {
  const store = new ArenaStore({ tombstoneRetentionMs: 0, ordered: true, hash: keyHash([1, 2]) });
  for (const [offset, value] of values.entries()) {
    const meta = { partition: 0, offset, timestampMs: 1, contentType: types[offset] };
    new PlainStore(store).put(Buffer.from(`${offset}`), Buffer.from(value), meta);
  }
  const pages = new RowPages({ rows: store.rows!, format });
  const columns = [new Column(field, 1)];
  const counts: number[] = [];
  for (const block = new Block(); block.end < values.length; counts.push(block.count)) {
    pages.fill(block, block.end, values.length, columns, columns, 1, undefined);
  }
  return { counts, numbers: [...columns[0]!.pages[0]!.numbers.subarray(0, values.length)] };
}

describe('the decoder of cells', () => {
  for (const [kind, members, rowsMax] of [
    ['usual rows', '"a":{"b":#}', 256],
    ['rows that the path has to search again', '"a.b":#', 64],
    ['declined rows', '"a":{"b":#},"a":0', 16],
  ] as const) {
    it(`ends a block after ${rowsMax} KiB of ${kind}, and decodes few of them twice`, () => {
      const ids = Array.from({ length: 1_000 }, (_, id) => id);
      const rows = ids.map((id) => `{"pad":"${'x'.repeat(1_024)}",${members.replace('#', `${id}`)}}`);
      const before = fieldReading.taken + fieldReading.declined;
      const { counts, numbers } = fill(plain.value, 'a.b', rows);
      expect(numbers).to.deep.equal(ids);
      expect(counts.reduce((sum, count) => sum + count)).to.equal(ids.length);
      expect(Math.max(...counts)).to.be.within(0.8 * rowsMax, rowsMax);
      expect(fieldReading.taken + fieldReading.declined - before).to.be.within(1_000, 1_400);
    });
  }

  it('gives the reader the content type of each row', () => {
    const seen: unknown[] = [];
    const format = formatWith(() => (_bytes, _start, _end, type) => seen.push(type) > 0);
    const types = ['ab', 'ab', 'ac', 'a', '', 'abc', undefined, 'bbc'];
    fill(format, 'a', Array(types.length).fill('{}'), types);
    expect(seen).to.deep.equal(types);
  });

  it('leaves a row to the plain decoder if its values do not fit into the buffer of the readers', () => {
    const format = formatWith((root) => (bytes, start, end) => root.child('a')!.setText(bytes, start, end));
    expect(fill(format, 'a', ['\0'.repeat(200_000)]).numbers).to.deep.equal([7]);
  });

  it('keeps no chunk of the store after a block, also in the fields of a wrapper', () => {
    const fields: Field[] = [];
    const format = formatWith((root) => {
      fields.push(root.child('a')!, root.alias(root.children));
      return jsonReader(fields[1]!);
    });
    fill(format, 'a', ['{"a":"x"}', '[1]']);
    expect(fields.map(({ json }) => json.end > 0 && json.bytes.length)).to.deep.equal([0, 0]);
  });
});
