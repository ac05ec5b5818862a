import { expect } from 'chai';
import type { Hint } from '../../../src/query/hints/field-check.ts';
import { ask } from '../../support/clients/http-client.ts';
import type { TestNode } from '../../support/nodes/http-node.ts';
import { nodeOver } from '../../support/nodes/schema-node.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { ExcerptRig } from '../../support/rigs/excerpt-rig.ts';
import { askLog, recordOf } from '../../support/rigs/log-rig.ts';

const J = JSON.stringify;
const rows = Array.from({ length: 400 }, (_, n) => (n === 200 ? { n, rare: 1, list: [{ k: 1 }] } : { n }));
const unknownIn = (hints: readonly Hint[] = []) =>
  hints.filter(({ code }) => code === 'field_unknown').map(({ field }) => field);

const usesOfAbsent = [
  { where: { absent: 1 } },
  { where: { absent: { $ne: 1 } } },
  { where: { absent: { $not: { $gt: 1 } }, rare: { $ne: null } }, count: true },
  { where: { $or: [{ n: 1 }, { absent: 1 }] } },
  { sort: ['absent'] },
  { group: { by: ['absent'] } },
  { group: { values: { sum: { $sum: 'absent' } } } },
  { fields: ['n', 'absent'], limit: 1 },
];
const usesOfRare = [
  { where: { rare: { $ne: null } }, count: true },
  { where: { $or: [{ rare: 1 }, { rare: 2 }] }, count: true },
  { where: { $or: [{ n: 1 }, { rare: 1 }] } },
  { where: { list: { $elemMatch: { k: 1 } } }, count: true },
  { where: { rare: { $ne: 2 } }, group: { by: ['rare'] } },
  { where: { n: 200 }, fields: ['rare'] },
  { fields: ['rare', 'list.k'], limit: 400 },
  { sort: ['-rare'], limit: 1 },
];

describe('the hint field_unknown', () => {
  let node: TestNode;
  let rig: ExcerptRig;

  before(async () => {
    node = await nodeOver(
      rows.map((row) => [`k${1_000 + row.n}`, J(row)]),
      'json',
    );
    rig = await ExcerptRig.start(new Random(1));
    for (const row of rows) await rig.topic.append(0, { records: [recordOf(row, rig.nowMs)] });
  });
  after(() => Promise.all([node.stop(), rig.stop()]));

  const ways: Record<string, (use: { group?: object; [member: string]: unknown }) => Promise<string[]>> = {
    'with a prefix': async (use) =>
      unknownIn((await ask(node, 'POST', '/rpc/query', { body: J({ ...use, prefix: 'k' }) })).json().hints as Hint[]),
    'over the log': async (use) => unknownIn((await askLog([rig], { ...use, group: J(use.group) })).hints),
  };
  for (const [way, hinted] of Object.entries(ways)) {
    it(`comes for each use of a field that no row has, ${way}`, async () => {
      for (const use of usesOfAbsent) expect(await hinted(use), J(use)).to.deep.equal(['absent']);
    });

    it(`does not come for a rare field that the result proves, ${way}`, async () => {
      for (const use of usesOfRare) expect(await hinted(use), J(use)).to.deep.equal([]);
    });
  }

  it('comes for the fields of facets', async () => {
    const facets = [
      { group: J({ by: ['grouped', 'rare'], values: { sum: { $sum: 'summed' } } }) },
      { group: J({ by: ['n'] }), where: J({ needed: 1 }) },
      { group: J({ by: ['n'] }), where: J({ negated: { $ne: 1 }, rare: { $ne: null } }) },
    ];
    const { hints } = await askLog([rig], { count: true, facets });
    expect(unknownIn(hints)).to.have.members(['grouped', 'summed', 'needed', 'negated']);
  });
});
