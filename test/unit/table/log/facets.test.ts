import { expect } from 'chai';
import { parseLogRequest } from '../../../../src/table/log/log-query.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { ExcerptRig } from '../../../support/rigs/excerpt-rig.ts';
import { askLog, recordOf, withoutBlocks } from '../../../support/rigs/log-rig.ts';

describe('the facets of a query over the log', () => {
  const by = (field: string): string => JSON.stringify({ by: [field], values: { sum: { $sum: 'n' } } });
  let rig: ExcerptRig;

  beforeEach(async () => {
    rig = await ExcerptRig.start(new Random(1));
    rig.isUntidy = true;
    await rig.append(100);
  });
  afterEach(() => rig.stop());

  for (const where of ['{}', '{"level":"error"}', '{"$search":"timeout"}']) {
    it(`have the results of separate queries, also from excerpts, for ${where}`, async () => {
      const facets = [
        { group: by('host') },
        { group: by('n'), sort: ['-sum'], limit: 3 },
        { group: by('$record.partition'), where: '{"n":{"$gt":50}}' },
      ];
      const sources = [rig, { ...withoutBlocks(rig.topic), name: 'plain' }];
      const expected = [];
      for (const facet of facets) {
        const alone = await askLog(sources, { ...facet, where: `{"$and":[${where},${facet.where ?? '{}'}]}` });
        expected.push({ groups: alone.groups, hasMore: alone.after !== undefined, gaps: alone.report.gaps });
      }
      for (const main of [{ count: true }, { group: by('level') }]) {
        const shared = await askLog(sources, { where, ...main, facets }, { limits: rig.limits });
        const { count, groups } = await askLog(sources, { where, ...main });
        expect(shared).to.deep.include({ count, groups, facets: expected });
      }
    });
  }

  it('are refused one by one', async () => {
    await rig.topic.append(0, { records: [recordOf({ long: 'x'.repeat(70_000) }, rig.nowMs)] });
    const facets = [{ group: by('long') }, { group: by('host'), limit: 0 }, { group: by('host') }];
    const shared = await askLog([rig], { count: true, facets });
    const { groups } = await askLog([rig], facets[2]!);
    const outcomes = shared.facets!.map((each) => ('code' in each ? each.code : each.groups));
    expect(outcomes).to.deep.equal(['too_many_groups', 'parameter_invalid', groups]);
  });

  it('give up a topic by themselves if only they need a missing schema', async () => {
    const lacking = await ExcerptRig.start(new Random(2));
    try {
      lacking.breakRegistry();
      await lacking.topic.fill(0, 40, () => recordOf('\0\0\0\0\x01\x02', rig.nowMs));
      const sources = [rig, { name: 'lacking', open: () => lacking.open() }];
      const facets = [{ group: by('host') }, { group: '{"by":["$record.partition"]}' }];
      const alone = await Promise.all(facets.map((facet) => askLog(sources, facet)));
      expect(alone.map(({ gaps }) => gaps.includes('unreadable'))).to.deep.equal([true, false]);
      const { count, gaps } = await askLog(sources, { count: true });
      const expected = alone.map(({ groups, report }) => ({ groups, hasMore: false, gaps: report.gaps }));
      expect(await askLog(sources, { count: true, facets })).to.deep.include({ count, gaps, facets: expected });
    } finally {
      await lacking.stop();
    }
  });

  it('lose the largest ones when all together need too much memory', async () => {
    await rig.topic.fill(0, 100, (i) => recordOf({ long: `${i}`.padEnd(60_000, 'x') }, rig.nowMs));
    // Each facet of the long texts counts as 12 MB.
    const facets = [{ group: by('host') }, ...Array(6).fill({ group: by('long'), limit: 1 })];
    const [small, ...large] = (await askLog([rig], { count: true, facets })).facets!;
    expect(small).to.deep.include({ groups: (await askLog([rig], facets[0])).groups });
    expect(large.flatMap((each) => ('code' in each ? each.code : []))).to.deep.equal(['too_many_groups']);
  });

  it('must be few and small, have groups, and go with a count or groups', () => {
    const facet = { group: by('host') };
    expect(() => parseLogRequest({ facets: [facet] }, 0)).to.throw('needs "count" or "group"');
    expect(() => parseLogRequest({ count: true, facets: [{}] }, 0)).to.throw('needs "group"');
    expect(() => parseLogRequest({ count: true, facets: Array(33).fill(facet) }, 0)).to.throw('up to 32');
    const large = { ...facet, where: JSON.stringify({ host: 'x'.repeat(40_000) }) };
    expect(() => parseLogRequest({ count: true, facets: [large, large] }, 0)).to.throw('up to 65536 bytes');
  });

  it("share the query's parsed filter, which may be large", () => {
    const facets = [{ group: by('host') }, { group: by('host'), where: '{"n":1}' }];
    const request = parseLogRequest({ where: '{"at":{"$gt":{"$now":"-1d"}}}', count: true, facets }, rig.nowMs);
    for (const facet of request.facets!) {
      expect(facet).to.have.nested.property('filter.fields[0]', request.query.filter.fields[0]);
    }
  });
});
