import { expect } from 'chai';
import { linearizable } from '../../../src/table/consistency.ts';
import { History, type HistoryParts } from '../../../src/table/history/history.ts';
import { View } from '../../../src/table/view.ts';

describe('the searches for histories', () => {
  it('are at most 4 at a time, and one that fails frees its place', async () => {
    const history = new History({ replica: { hasCaughtUp: true } } as HistoryParts);
    const request = { text: Buffer.from('k'), limit: 1, after: undefined, consistency: linearizable };
    const search = () =>
      history.page(request, () => Promise.reject({ code: 'searched' }), View.all).catch(({ code }) => code);
    const codes = await Promise.all(Array.from({ length: 5 }, search));
    expect(codes).to.deep.equal([...Array(4).fill('searched'), 'too_many_histories']);
    expect(await search()).to.equal('searched');
  });
});
