import { expect } from 'chai';
import { TopicCatalog } from '../../../../src/broker/groups/consumer/topic-catalog.ts';

describe('the pattern of a subscription', () => {
  const catalogOf = (...names: string[]) => new TopicCatalog(names.map((name) => ({ name, id: name, partitions: 1 })));
  const catalog = catalogOf('ab', 'Ab', 'AB', 'a-1', 'a.1');
  const matches = {
    '(?i)ab': 'ab Ab AB',
    '((?i)a)b': 'ab Ab',
    '(?i:\\Qa\\E)b': 'ab Ab',
    '(?is)a(?-i)B': 'AB',
    '(?i)x|\\bA[^B]\\d?': 'a-1 a.1',
    '\\A[[:upper:]]\\pL\\z': 'Ab AB',
    '(?P<name>a)[\\d-.]{2}': 'a-1 a.1',
    '\\x{61}[[:^alpha:]]1': 'a-1 a.1',
  };
  for (const [pattern, names] of Object.entries(matches)) {
    it(`reads ${pattern} as RE2 does`, () => {
      expect(catalog.matching(pattern).join(' ')).to.equal(names);
    });
  }

  it('is refused if it is invalid', () => {
    for (const pattern of ['a)(b', '(?i)[', '(?x)a', '[[:none:]]']) {
      expect(() => catalog.matching(pattern), pattern)
        .to.throw()
        .with.property('error', 'INVALID_REGULAR_EXPRESSION');
    }
  });

  it('may have nested repetitions', () => {
    expect(catalogOf('a'.repeat(60), 'aab').matching('(a+)+b')).to.deep.equal(['aab']);
  });

  it('is left to the classic protocol if it takes too long, and is not searched for again', async () => {
    const slow = catalogOf(...Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(249, 'a')));
    const search = async () => slow.matching('(.*\\B){1000}'.repeat(100));
    const refusal = await search().catch((error: unknown) => error);
    expect(refusal).to.include({ error: 'UNSUPPORTED_VERSION' });
    expect(await search().catch((error: unknown) => error)).to.equal(refusal);
  });
});
