import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import type { TableKind } from '../../../../src/table/kind.ts';
import { NamedFields } from '../../../../src/table/past/named-fields.ts';
import { type PastRow, stages } from '../../../../src/table/past/rows.ts';
import type { KeyRecord } from '../../../../src/table/protocol/records.ts';

describe('a record that lands just before the write of an undo by field', () => {
  const format = tableFormat({ topic: 'test', key: 'string', value: 'json', registry: undefined });

  async function isOverrun(value: string): Promise<boolean> {
    const named = new NamedFields({ format, kind: {} as TableKind }, ['price', 'tax'], {}, true);
    const row = { lanes: [{ records: [undefined, { latin1: '{"price":2,"tax":1}' }] }] } as PastRow;
    named.wrote(row, { partition: 0, offset: 3, timestampMs: 0 }, ['price']);
    await named.note(row, stages.later, { partition: 0, offset: 2, value: Buffer.from(value) } as KeyRecord, true);
    return named.isOverrun(row);
  }

  it('is overrun only if it has changed a field that the undo has set', async () => {
    expect(await isOverrun('{"price":3,"tax":1}')).to.equal(true);
    expect(await isOverrun('{"price":2,"tax":5}')).to.equal(false);
  });
});
