import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import { type LiveEvent, LiveStream } from '../../clients/live-stream.ts';
import { ignoreTimeout, until } from '../../until.ts';
import type { Answer, Entry } from './answers.ts';
import type { Question } from './questions.ts';
import type { Selection } from './relations.ts';
import type { ByTable, Round, Shop } from './shop.ts';
import { type Keep, ShopNode } from './shop-node.ts';

type Sent = Omit<Entry, 'cut'> & { readonly cut?: readonly string[] };

interface Page {
  readonly entries: readonly Sent[];
  readonly positions: Readonly<Record<string, string>>;
}

const keeps: readonly Keep[] = ['all', 'rows'];
const queriesPerStream = 32;
const settleWithinMs = 60_000;

const answerOf = (entries: readonly Sent[]): Answer =>
  entries.map(({ value, included, cut = [] }) => ({ value, included, cut: cut.toSorted() }));

const bodyOf = ({ meaning, include }: Question): object => ({ ...meaning, include });

const tablesIn = ({ table, include = {} }: Selection): string[] => [table, ...Object.values(include).flatMap(tablesIn)];

/** Defines the tests that compare includes with PostgreSQL's answers. The shop must not have begun its rounds. */
export function describeIncludes(shop: () => Shop): void {
  const nodes = new Map<Keep, ShopNode>();
  const results: LiveResults[] = [];
  /** With what each node showed after the round. */
  const rounds: (Round & { shown: Answer[][] })[] = [];
  let answers: readonly Answer[];

  before(async () => {
    for (const keep of keeps) {
      nodes.set(keep, await ShopNode.start(shop(), keep));
      results.push(await LiveResults.open(nodes.get(keep)!, shop().liveQuestions));
    }
    for await (const round of shop().rounds()) {
      rounds.push({ ...round, shown: await Promise.all(results.map((each) => each.after(round))) });
    }
    answers = await shop().answers();
  });

  after(async () => {
    for (const each of results) each.close();
    await Promise.all([...nodes.values()].map((node) => node.stop()));
  });

  it('has questions that find rows, miss rows, nest, and are cut', () => {
    const texts = answers.map((answer) => JSON.stringify(answer));
    expect(texts).to.have.length(1_000);
    expect(new Set(texts).size, 'different answers').to.be.above(700);
    for (const pattern of [
      /"(my_)?customer":null/,
      /"(my_)?replaced":\{/,
      /ines":\[\]/,
      /\$included/,
      /"cut":\["\w+"/,
      /"cut":\["\w+\./,
    ]) {
      expect(texts.filter((text) => pattern.test(text)).length, String(pattern)).to.be.above(5);
    }
    for (const [i, { liveAnswers }] of rounds.slice(1).entries()) {
      expect(liveAnswers, `live answers of round ${i + 1}`).to.not.deep.equal(rounds[i]!.liveAnswers);
    }
  });

  for (const [k, keep] of keeps.entries()) {
    describe(`with keep: ${keep}`, () => {
      it('includes the rows of json_agg in look-ups and queries', async () => {
        for (const [i, question] of shop().questions.entries()) {
          const page = await ask(nodes.get(keep)!, question, i % 4 === 1 ? 'GET' : 'POST');
          const what = `question ${i}, ${JSON.stringify(question)}`;
          expect(answerOf(page?.entries ?? []), what).to.deep.equal(answers[i]);
          if (page) expectPositions(page, question, rounds.at(-1)!.recordCounts, what);
        }
      });

      it('has the rows of json_agg in live results after each round of changes', () => {
        for (const [r, { shown, liveAnswers }] of rounds.entries()) {
          for (const [i, question] of shop().liveQuestions.entries()) {
            expect(shown[k]![i], `round ${r}, ${JSON.stringify(question)}`).to.deep.equal(liveAnswers[i]);
          }
        }
      });
    });
  }
}

async function ask(node: ShopNode, question: Question, method: 'GET' | 'POST'): Promise<Page | undefined> {
  const { table, ...members } = { ...question.meaning, include: question.include };
  const text = (member: unknown): string => (Array.isArray(member) ? member.join() : JSON.stringify(member));
  if (question.key !== undefined) {
    const entry = await node.ask<Sent & Page>('/rpc', { table, key: question.key, include: text(question.include) });
    return entry && { entries: [entry], positions: entry.positions };
  }
  if (method === 'POST') return node.ask('/rpc/query', { table }, members);
  const parameters = Object.entries(members).map(([name, member]) => [name, text(member)]);
  return node.ask('/rpc/query', { table, ...Object.fromEntries(parameters) });
}

function expectPositions(
  { positions }: Page,
  { meaning }: Question,
  recordCounts: ByTable<number>,
  what: string,
): void {
  const sumOf = (position: string): number =>
    position.split(',').reduce((sum, part) => sum + Number(part.split(/[:@]/)[1]), 0);
  const actual = Object.entries(positions).map(([table, position]) => [table, sumOf(position)]);
  const expected = Object.entries(recordCounts).filter(([table]) => tablesIn(meaning).includes(table));
  expect(actual, `positions of ${what}`).to.have.deep.members(expected);
}

/** The live results of one node. */
class LiveResults {
  readonly #node: ShopNode;
  readonly #streams: readonly LiveStream[];
  #hasDiffered = false;

  private constructor(node: ShopNode, streams: readonly LiveStream[]) {
    this.#node = node;
    this.#streams = streams;
  }

  static async open(node: ShopNode, questions: readonly Question[]): Promise<LiveResults> {
    const queries = questions.map((question, i) => [i, bodyOf(question)]);
    const streams: LiveStream[] = [];
    while (queries.length > 0) {
      streams.push(await LiveStream.open(node.node.port, Object.fromEntries(queries.splice(0, queriesPerStream))));
    }
    return new LiveResults(node, streams);
  }

  /** Returns the results once they are those of the round, or else as they are at the deadline. */
  async after({ recordCounts, liveAnswers }: Round): Promise<Answer[]> {
    await this.#node.applied(recordCounts);
    const eventOf = (i: number): LiveEvent | undefined =>
      this.#streams[Math.floor(i / queriesPerStream)]!.eventsOf(String(i)).at(-1);
    const shown = (i: number): Answer => {
      const { result, error } = eventOf(i) ?? {};
      if (error) throw new Error(`live query ${i} failed: ${JSON.stringify(error)}`);
      return answerOf(this.#node.parse(JSON.stringify(result?.entries ?? [])));
    };
    // The node has this thread too. Comparing all results at each look would leave its queries no time.
    const verdicts = new Map<LiveEvent, boolean>();
    const areEqual = (): boolean =>
      liveAnswers.every((answer, i) => {
        const event = eventOf(i);
        if (event !== undefined && !verdicts.has(event)) verdicts.set(event, isDeepStrictEqual(shown(i), answer));
        return event !== undefined && verdicts.get(event);
      });
    // One difference fails the test, so later rounds need not wait.
    if (!this.#hasDiffered) {
      await until(areEqual, { what: 'live results', timeoutMs: settleWithinMs }).catch(ignoreTimeout);
    }
    this.#hasDiffered ||= !areEqual();
    return liveAnswers.map((_, i) => shown(i));
  }

  close(): void {
    for (const stream of this.#streams) stream.close();
  }
}
