import { expect } from 'chai';
import { encodeOutcomes, outcomesIn } from '../../../src/cluster/owner-calls.ts';
import type { OwnerCall } from '../../../src/table/peers.ts';
import { rowTooLarge } from '../../../src/table/write/view-write.ts';

describe('the outcomes of calls to an owner', () => {
  it('keep the limit of a view that a row exceeds', () => {
    const request = { partition: 0, calls: [{ name: 'view-change', args: {} }] } as unknown as OwnerCall;
    const body = encodeOutcomes(request, [rowTooLarge(200)], { at: 0 });
    const [outcome] = outcomesIn(JSON.parse(body).outcomes, request);
    expect(outcome).to.deep.include({ code: 'value_too_large', facts: { rowBytesMax: 200 } });
  });
});
