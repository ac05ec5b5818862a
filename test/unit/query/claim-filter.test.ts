import { expect } from 'chai';
import { ClaimFilter } from '../../../src/query/claim-filter.ts';

describe("a view's filter with $isKey", () => {
  const field = '$record.key.firm';
  const claim = { $claim: 'firm' };
  const own = { $eq: claim, $isKey: true };
  const pinnedBy = (where: object) => new ClaimFilter('v', JSON.stringify(where)).pinned;

  it('pins a field of the key that equals a claim', () => {
    expect(pinnedBy({ [field]: own })).to.deep.equal([field]);
    expect(pinnedBy({ [field]: { $isKey: true, $in: claim } })).to.deep.equal([field]);
  });

  it('pins no field that may have another value', () => {
    for (const where of [
      { $or: [{ [field]: own }, { isPublic: true }] },
      { [field]: { $not: own } },
      { [field]: { $ne: claim, $isKey: true } },
      { [field]: { $in: [claim, 'all'], $isKey: true } },
    ]) {
      expect(pinnedBy(where), JSON.stringify(where)).to.deep.equal([]);
    }
  });

  it('does not take a claim that only excludes values for the owner of a row', () => {
    const role = { $claim: 'role' };
    const where = {
      first: { $nin: [role, 'x'] },
      later: { $nin: ['"]', 7, role, role] },
      company: { $nin: ['x'], $in: ['y', { $claim: 'company' }] },
    };
    expect(new ClaimFilter('v', JSON.stringify(where)).owning).to.deep.equal(['company']);
  });

  it('judges each claim by the negations around it', () => {
    const role = { $claim: 'role' };
    const where = {
      company: { $claim: 'company' },
      level: { $lte: role, $not: { $lt: 0 } },
      barred: { $not: { $in: [role] } },
      above: { $not: { $gt: role } },
      blocked: { $not: { $elemMatch: { role } } },
      muted: { $not: { $elemMatch: { $eq: role } } },
      other: { $nin: [{ id: role }] },
      shares: { $not: { $elemMatch: { $ne: role } } },
    };
    expect(new ClaimFilter('v', JSON.stringify(where)).owning).to.deep.equal(['company', 'shares']);
  });

  it('takes a claim for the owner of a row if an exclusion is negated', () => {
    const claim = { $claim: 'company' };
    for (const where of [{ company: { $not: { $nin: ['shared', claim] } } }, { company: { $not: { $ne: claim } } }]) {
      expect(new ClaimFilter('v', JSON.stringify(where)).owning, JSON.stringify(where)).to.deep.equal(['company']);
    }
  });
});
