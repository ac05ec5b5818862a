import { expect } from 'chai';
import { tableFormat } from '../../../src/formats/formats.ts';
import { comparing } from '../../support/rigs/vectors.ts';

describe("change events without Debezium's op", () => {
  const options = { topic: 't', key: 'string', value: 'debezium', registry: undefined } as const;
  const { value: format, deletions } = tableFormat(options);
  const { keep } = tableFormat({ ...options, keep: {} });

  const struct = (...fields: object[]) => ({ type: 'struct', fields });
  const rowIn = (field: string) => ({ field, ...struct({ field: 'id', type: 'int32' }) });
  const typed = (payload: object, ...fields: object[]) => JSON.stringify({ schema: struct(...fields), payload });

  for (const [json, row] of [
    ['{"after":{"id":2}}', '{"id":2}'],
    ['{"after": {"id":2}, "key": [2], "updated": "1532377312562986715.0000000000"}', '{"id":2}'],
    ['{"before":null,"after":{"id":2},"op":"INSERT"}', '{"id":2}'],
    ['{"after":null}', undefined],
    ['{"before":{"id":2},"after":null,"source":{"db":"shop"},"ts_ms":1}', undefined],
    ['{"after": null, "before": {"id": 2}}', undefined],
    ['{"after":null,"before":{"op":"c"}}', undefined],
    ['{"after":{"id":2},"op":"DELETE"}', undefined],
    ['{"after":null,"key":[2],"topic":"orders"}', undefined],
    ['{"after":{"id":2},"updated":null}', '{"id":2}'],
    [typed({ after: { id: 2 } }, rowIn('after')), '{"id":2}'],
    [typed({ before: { id: 2 } }, rowIn('after'), rowIn('before')), undefined],
    // These are rows that have a column of that name.
    ['{"id":2,"after":null}', '{"id":2,"after":null}'],
    ['{"key":"a","after":{"id":3}}', '{"key":"a","after":{"id":3}}'],
    ['{"after":5}', '{"after":5}'],
    ['{"topic":"orders","after":null}', '{"topic":"orders","after":null}'],
    [typed({ after: null }, { field: 'after', type: 'int64' }), '{"after":null}'],
    [typed({ after: null }, { field: 'after', type: 'array', items: { type: 'int32' } }), '{"after":null}'],
    [typed({ after: null }, rowIn('after'), { field: 'id', type: 'int32' }), '{"after":null}'],
  ] as const) {
    it(`take ${json} for ${row ?? 'a deletion'}`, () => {
      const bytes = Buffer.from(json);
      expect(deletions!.kindOf(bytes, undefined)).to.equal(row === undefined ? 'deletion' : 'row');
      expect(format.documents!.shown(json, undefined)).to.equal(row ?? 'null');
      const kept = keep!.rowOf(bytes, undefined);
      expect(typeof kept === 'string' ? kept : kept.value).to.equal(row ?? 'deletion');
      const isRead = comparing(format, ['id'], true)(bytes);
      // Only a plain row is read from the fields of the whole value, which has no `id` if it is an event.
      if (isRead && row !== undefined) expect(json).to.include(row).and.not.to.include(`"after":${row}`);
      else expect(isRead).to.equal(false);
    });
  }
});
