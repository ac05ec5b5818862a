import { expect } from 'chai';
import { plain } from '../../../../src/formats/format.ts';
import { parseQuery } from '../../../../src/query/query.ts';
import type { StoredValue } from '../../../../src/store/store.ts';
import { type Candidate, RowMatcher } from '../../../../src/table/execute/row-matcher.ts';
import { View } from '../../../../src/table/view.ts';

/** Lays the values one after the other into a buffer, each behind the key `k`. */
function candidatesOf(values: readonly string[]): Candidate[] {
  const bytes = Buffer.from(values.map((value) => `k${value}`).join(''));
  const chunk = { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length) };
  let valueEnd = 0;
  return values.map((value) => {
    const keyStart = valueEnd;
    valueEnd += 1 + Buffer.byteLength(value);
    const place = { chunk, keyStart, keyEnd: keyStart + 1, valueStart: keyStart + 1, valueEnd };
    const copy = () => ({ latin1: Buffer.from(value).toString('latin1') }) as StoredValue;
    return { ...place, contentTypeStart: -1, contentTypeEnd: -1, bytes: valueEnd - keyStart, keyText: 'k', copy };
  });
}

async function match(where: object, values: readonly string[]) {
  const ids: number[] = [];
  const sink = { paths: [], add: (id: number) => ids.push(id) > 0 };
  const matcher = new RowMatcher(View.all.ask(parseQuery({ where: JSON.stringify(where) })), plain, plain.value, sink);
  let steps = 0;
  matcher.expectNeighbors();
  for (const [id, candidate] of candidatesOf(values).entries()) {
    expect(matcher.match(id, candidate)).to.equal(undefined);
    if (!matcher.hasLargeRow) continue;
    await matcher.matchLarge(async () => {
      steps += 1;
    });
  }
  return { ids, notJson: matcher.notJson, hasStepped: steps > 0 };
}

describe('a matcher of rows that are in no store', () => {
  const values = ['{"city":"Lyon"}', '{"city":"Málaga"}', 'no JSON', '{"city":"M\\u00e1laga"}', '{"town":"Málaga"}'];

  it('gives the sink the rows that pass the filter, and counts those that are not JSON', async () => {
    expect(await match({ city: 'Málaga' }, values)).to.deep.equal({ ids: [1, 3], notJson: 1, hasStepped: false });
    expect((await match({ $search: 'MALAGA' }, values)).ids).to.deep.equal([1, 3, 4]);
  });

  it('tests a large row in steps', async () => {
    const large = JSON.stringify({ note: 'x'.repeat(2_000_000), city: 'Lyon' });
    const found = await match({ city: 'Lyon', note: { $contains: 'x' } }, [large, '{"city":"Lyon","note":"x"}']);
    expect(found).to.deep.equal({ ids: [0, 1], notJson: 0, hasStepped: true });
  });
});
