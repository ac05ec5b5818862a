import { expect } from 'chai';
import { Path } from '../../../src/formats/documents/path.ts';
import { RowFields } from '../../../src/formats/fields/row-fields.ts';
import { tableFormat } from '../../../src/formats/formats.ts';

describe("change events without Debezium's op", () => {
  const options = { topic: 't', key: 'string', value: 'debezium', registry: undefined } as const;
  const { value: format, deletions } = tableFormat(options);
  const { keep } = tableFormat({ ...options, keep: {} });

  for (const [json, row] of [
    ['{"after":{"id":2}}', '{"id":2}'],
    ['{"after": {"id":2}, "key": [2], "updated": "1532377312562986715.0000000000"}', '{"id":2}'],
    ['{"before":null,"after":{"id":2},"op":"INSERT"}', '{"id":2}'],
    ['{"after":null}', undefined],
    ['{"before":{"id":2},"after":null,"source":{"db":"shop"},"ts_ms":1}', undefined],
    ['{"after": null, "before": {"id": 2}}', undefined],
    ['{"after":null,"before":{"op":"c"}}', undefined],
    ['{"after":{"id":2},"op":"DELETE"}', undefined],
    // These are rows that have a column of that name.
    ['{"id":2,"after":null}', '{"id":2,"after":null}'],
    ['{"key":"a","after":{"id":3}}', '{"key":"a","after":{"id":3}}'],
    ['{"after":5}', '{"after":5}'],
  ] as const) {
    it(`take ${json} for ${row ?? 'a deletion'}`, () => {
      const bytes = Buffer.from(json);
      expect(deletions!.kindOf(bytes, undefined)).to.equal(row === undefined ? 'deletion' : 'row');
      expect(format.documents!.shown(json, undefined)).to.equal(row ?? 'null');
      const kept = keep!.rowOf(bytes, undefined);
      expect(typeof kept === 'string' ? kept : kept.value).to.equal(row ?? 'deletion');
      const fields = new RowFields(format, [Path.of('id')]);
      if (fields.read(bytes, 0, bytes.length, undefined)) expect(row).to.equal(json);
    });
  }
});
