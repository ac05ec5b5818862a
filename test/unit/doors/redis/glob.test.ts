import { ok, strictEqual } from 'node:assert';
import { expect } from 'chai';
import { type Glob, parseGlob } from '../../../../src/doors/redis/glob.ts';
import { eachSeed, fuzzCount, fuzzTimeoutMs } from '../../../support/generators/fuzz.ts';
import { damaged } from '../../../support/generators/random-json.ts';
import { metered } from '../../../support/judges/metered.ts';

/** Parts of a pattern, each with a regular expression that means the same and a text that it matches. */
const parts: readonly (readonly [pattern: string, source: string, text: string])[] = [
  ['a', 'a', 'a'],
  ['b', 'b', 'b'],
  ['\xff', '\xff', '\xff'],
  ['\\*', '\\*', '*'],
  ['?', '.', '\n'],
  ['*', '.*', ''],
  ['*', '.*', 'ab'],
  ['[c-a]', '[a-c]', 'b'],
  ['[^a\\]]', '[^a\\]]', '\0'],
  // Longer than a word of 32 bits.
  ['a'.repeat(31), 'a{31}', 'a'.repeat(31)],
];

describe('patterns of Redis', function () {
  this.timeout(fuzzTimeoutMs);
  const cases: readonly (readonly [pattern: string, prefix: string, matches: string[], others: string[]])[] = [
    ['', '', [''], ['a']],
    ['abc', 'abc', ['abc'], ['ab', 'abcd', 'Abc']],
    ['a*', 'a', ['a', 'ab*'], ['ba', '']],
    ['*a*b', '', ['ab', 'xaxbxb'], ['ba', 'abx']],
    ['a?c*', 'a', ['abc', 'a\nc'], ['ac']],
    ['a\\*\\?b', 'a*?b', ['a*?b'], ['axxb']],
    ['x[a-cz]y', 'x', ['xby', 'xzy'], ['xdy', 'x-y', 'xy']],
    ['[^a-c]', '', ['d', '^'], ['b', '']],
    ['[c-a]', '', ['b'], ['d']],
    ['[a\\]\\-c]', '', [']', '-', 'c'], ['b', '\\']],
    ['[ab', '', ['a', 'b'], ['[']],
    ['a[', 'a', [], ['a', 'a[']],
    ['a\\', 'a\\', ['a\\'], ['a']],
  ];
  for (const [pattern, prefix, matching, others] of cases) {
    it(`such as ${JSON.stringify(pattern)} match what they match in Redis`, () => {
      const glob = parseGlob(pattern) as Glob;
      expect(glob.prefix.toString()).to.equal(prefix);
      expect([...matching, ...others].filter((text) => glob.matches(text))).to.deep.equal(matching);
    });
  }

  it('match what a regular expression matches [limits]', () =>
    eachSeed(fuzzCount(10_000), (random) => {
      const chosen = Array.from({ length: random.below(7) }, () => random.pick(parts));
      const [pattern, source, fitting] = [0, 1, 2].map((i) => chosen.map((part) => part[i]).join(''));
      const text = damaged(fitting!, random, [...'ab*]']);
      const isMatch = new RegExp(`^${source!.replace(/(\.\*)+/g, '.*')}$`, 's').test(text);
      strictEqual((parseGlob(pattern!) as Glob).matches(text), isMatch, `${pattern} ${text}`);
      // A scan looks only at keys with the prefix, also for a pattern that is malformed.
      const other = parseGlob(damaged(pattern!, random, [...'[]^-\\*'])) as Glob;
      ok(!other.matches(text) || text.startsWith(other.prefix.toString('latin1')), `${pattern} ${text}`);
    }));

  it('give other requests a turn between long keys', async () => {
    const keys = ['a'.repeat(40_000), `${'a'.repeat(40_000)}b`];
    let hasHadTurn = false;
    setImmediate(() => {
      hasHadTurn = true;
    });
    const found = await (parseGlob(`*${'a'.repeat(1_000)}b`) as Glob).select(keys);
    expect({ found, hasHadTurn }).to.deep.equal({ found: [keys[1]], hasHadTurn: true });
  });

  it('read each byte of a key once', () => {
    const glob = parseGlob(`*${'a?'.repeat(500)}b*`) as Glob;
    const keys = ['a'.repeat(5_000), `${'a'.repeat(5_000)}b`];
    expect(keys.map((key) => glob.matches(metered(key, key.length)))).to.deep.equal([false, true]);
  });
});
