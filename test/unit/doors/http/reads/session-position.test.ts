import { expect } from 'chai';
import { formatPosition, parsePositions } from '../../../../../src/doors/http/session-position.ts';
import { fc } from '../../../../support/generators/fast-check.ts';

const table = { name: 'test', topic: 'test' };

describe('Bitacora-Position', () => {
  const entry = fc.tuple(fc.integer({ min: 0, max: 999_999 }), fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }));

  it('comes back as it went out, the highest position of each partition, in whatever order', () => {
    fc.assert(
      fc.property(fc.array(entry, { minLength: 1, maxLength: 50 }), (entries) => {
        const expected = new Map<number, number>();
        for (const [partition, position] of entries) {
          expected.set(partition, Math.max(position, expected.get(partition) ?? 0));
        }
        const text = entries.map(([partition, position]) => formatPosition(partition, position, undefined));
        expect([...parsePositions(text.join(','), table)]).to.have.deep.members([...expected]);
        expect([...parsePositions(text.reverse().join(' , '), table)]).to.have.deep.members([...expected]);
      }),
    );
  });
});
