import { Agent } from 'node:http';
import { expect } from 'chai';
import { ask } from '../support/clients/http-client.ts';
import { runCount, testCount } from '../support/generators/counts.ts';
import { testSeed } from '../support/generators/seeds.ts';
import { startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { Random } from '../support/protocol/mutations.ts';
import { putIn } from '../support/rigs/table-writes.ts';

// ICU's collation judges which texts differ only in case and accents. mongodb.test.ts judges `$contains` on arrays and
// paths.

const runs = runCount(testCount(3));
const collator = new Intl.Collator('en', { sensitivity: 'base' });
const characters = new Intl.Segmenter('en');

/** Each list has spellings of one letter. They only make matches likely: the judge does not know them. */
const letters = [
  'a A á À ä Å ạ a\u0301 A\u0308',
  'e E é È ệ e\u0323\u0302',
  'i I í Ï İ',
  'n N ñ Ň',
  'c C ç Č',
  'o O ö Ő',
  '가 \u1100\u1161',
  '강',
  'क \u0958 क\u093c',
  'कि',
  '\u05e9 \u05e9\u05b8\u05c1',
  '\u05de \u05dd',
  '\u0663 \u06f3 3',
  'σ ς Σ',
  'α Α ά Ά',
  'е Е ё Ё',
  'ж Ж',
  'и И',
  'й Й и\u0306',
  '𐐨 𐐀',
  '東',
  '🙂',
  '1',
  '.',
  '*',
  '%',
  '\\',
  '"',
].map((list) => list.split(' '));

function contains(text: string, wanted: string): boolean {
  // A vowel sign is a letter of its own.
  const all = [...characters.segment(text)].flatMap(({ segment }) => segment.split(/(?=\u093f)/));
  return all.some((_, from) =>
    all.some((_, last) => last >= from && collator.compare(all.slice(from, last + 1).join(''), wanted) === 0),
  );
}

describe('$contains, compared with ICU', function () {
  this.timeout(120_000);
  const agent = new Agent({ keepAlive: true });
  let node: TestNode;

  beforeEach(async () => {
    node = await startReadyNode({ valueBytesMax: 100_000 });
  });
  afterEach(() => node.stop());
  after(() => agent.destroy());

  const put = (key: string, json: string): Promise<unknown> =>
    putIn(node.table, Buffer.from(key), Buffer.from(json), { wait: 'applied' });

  /** A sort by a missing field keeps the order of the keys, but makes even a small table use columns. */
  async function keysWith(text: string, sort: readonly string[] = [], isSearch = false): Promise<string[]> {
    const where = isSearch ? { $search: text } : { title: { $contains: text } };
    const body = JSON.stringify({ where, sort, limit: 1_000 });
    const answer = await ask(node, 'POST', '/rpc/query', { body, agent });
    expect(answer.status, answer.text).to.equal(200);
    return (answer.json().entries as { key: string }[]).map(({ key }) => key);
  }

  for (let seed = testSeed; seed < testSeed + runs; seed += 1) {
    it(`finds the same rows while they change, with TEST_SEED=${seed} TEST_RUNS=1`, async () => {
      const random = new Random(seed);
      const alphabet = [[' '], ...Array.from({ length: 7 }, () => random.pick(letters))];
      const textOf = (length: number): string =>
        Array.from({ length }, () => random.pick(random.pick(alphabet))).join('');
      const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
      const titles = new Map<string, string>();
      let matches = 0;
      for (let round = 0; round < 3; round += 1) {
        for (let i = 0; i < 40; i += 1) {
          const key = `k${random.below(60)}`;
          const title = textOf(random.below(8));
          // A column searches its texts in another way once it has many bytes. A text may also be too long for it.
          const padded = title + '#'.repeat(random.pick([0, 3_000, 3_500, 5_000]));
          const json = JSON.stringify({ title: random.below(4) === 0 ? [1, padded] : padded, other: textOf(3) });
          titles.set(key, title);
          await put(key, random.below(4) === 0 ? json.replace(/[^ -~]/g, escaped) : json);
        }
        for (let i = 0; i < 20; i += 1) {
          const wanted = textOf(1 + random.below(3));
          const expected = [...titles].filter(([, title]) => contains(title, wanted)).map(([key]) => key);
          expect(
            await keysWith(wanted, i % 2 === 0 ? [] : ['missing']),
            `${wanted} in ${JSON.stringify([...titles])}`,
          ).to.deep.equal(expected.sort());
          matches += expected.length;
        }
      }
      expect(matches).to.be.above(20);
    });
  }

  // ICU has no verdict on these for all languages: its default order ignores voiced marks, and keeps the letters of
  // keyboards apart.
  it('ends no match inside a character, and finds other spellings, also with $search', async () => {
    const apart = ['カード カート', 'ｶｰﾄﾞ ｶｰﾄ', 'かぎ かき', '강남 가', 'мой мои', 'Київ Киі', 'கொ கெ'];
    const alike = [
      'ｶｰﾄﾞ カード',
      'カ\u3099 ガ',
      '좋아ㅠㅠ 좋아',
      'किताबें किताब',
      'भारतीय भारत',
      'Киі\u0308в КИЇВ',
      'м\u02bcясо м’ясо',
      'Donau\u00addampfer udam',
      'a\u2011b a-b',
      '\u0643\u064a \u06a9\u06cc',
      '\u0645\u0640\u062d \u0645\u062d',
      '\u06cc\u200c\u062e \u06cc\u062e',
    ];
    const pairs = [...apart, ...alike].map((pair) => pair.split(' ') as [string, string]);
    // A column searches its texts in another way once it has many bytes.
    for (const [i, [title]] of pairs.entries()) {
      await put(`k${i}`, JSON.stringify({ title: title + '#'.repeat(3_500) }));
    }
    for (let i = 0; i < 20; i += 1) await put(`z${i}`, JSON.stringify({ title: i + '#'.repeat(3_500) }));
    for (const [i, [title, wanted]] of pairs.entries()) {
      const results = [await keysWith(wanted), await keysWith(wanted, ['missing']), await keysWith(wanted, [], true)];
      for (const keys of results) expect(keys.includes(`k${i}`), `${wanted} in ${title}`).to.equal(i >= apart.length);
    }
  });

  it('finds each letter of Latin-1 and Latin Extended-A by the plain letter that ICU takes it for', async () => {
    const all = Array.from({ length: 0x180 - 0xc0 }, (_, i) => String.fromCharCode(0xc0 + i))
      // Unicode takes these for an L and a middle dot.
      .filter((letter) => !'Ŀŀ'.includes(letter));
    await Promise.all(all.map((letter) => put(letter, JSON.stringify({ title: `(${letter})` }))));
    const missed: string[] = [];
    for (const plain of [...'abcdefghijklmnopqrstuvwxyz', 'ss']) {
      const found = await keysWith(`(${plain})`);
      missed.push(...all.filter((letter) => collator.compare(letter, plain) === 0 && !found.includes(letter)));
    }
    expect(missed.join(' ')).to.equal('');
  });
});
