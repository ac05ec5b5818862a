import { expect } from 'chai';
import { TopicCatalog } from '../../../../src/broker/groups/consumer/topic-catalog.ts';
import type { KafkaError } from '../../../../src/kafka/protocol/errors.ts';
import { paced } from '../../../../src/runtime/turns.ts';

describe('the pattern of a subscription', () => {
  const catalogOf = (...names: string[]) => new TopicCatalog(names.map((name) => ({ name, id: name, partitions: 1 })));
  const catalog = catalogOf('ab', 'Ab', 'AB', 'a-1', 'a.1');
  const refusalOf = (pattern: string) =>
    catalog.matching(pattern, paced()).then(
      () => undefined,
      (error: KafkaError) => error,
    );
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
    it(`reads ${pattern} as RE2 does`, async () => {
      expect((await catalog.matching(pattern, paced())).join(' ')).to.equal(names);
    });
  }

  it('is refused if it is invalid', async () => {
    for (const pattern of ['a)(b', '(?i)[', '(?x)a', '[[:none:]]']) {
      expect((await refusalOf(pattern))?.error, pattern).to.equal('INVALID_REGULAR_EXPRESSION');
    }
  });

  it('may have nested repetitions', async () => {
    expect(await catalogOf('a'.repeat(60), 'aab').matching('(a+)+b', paced())).to.deep.equal(['aab']);
  });

  it('may be long, and have ordinary counted repetitions', async () => {
    for (const pattern of ['a'.repeat(1_000), 'orders-[\\w.-]{1,249}', 'tenant-\\w{8}(-[0-9a-f]{4}){3}-\\w{12}']) {
      expect(await refusalOf(pattern), pattern).to.equal(undefined);
    }
  });

  it('is left to the classic protocol if it is too large, and is not examined again', async () => {
    const repeated = [
      '(.*\\B){1000}'.repeat(100),
      '(abc){0,1000}',
      '(abc){1000,}',
      '((abc){30}){30}',
      '(abc)\\Q\\E{999}',
    ];
    const wide = ['\\pL{900}', '(?i)[B-\\x{1e900}]', '(?i)[B-\u{1e900}]'];
    for (const pattern of ['a'.repeat(1_001), '.{999}.{999}(a){0}', ...repeated, ...wide]) {
      const refusal = await refusalOf(pattern);
      expect(refusal?.error, pattern).to.equal('UNSUPPORTED_VERSION');
      expect(await refusalOf(pattern)).to.equal(refusal);
    }
  });
});
