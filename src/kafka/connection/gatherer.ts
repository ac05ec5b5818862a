import { getOrAdd } from '../../runtime/maps.ts';

export interface GathererOptions<Question, Answer> {
  /** Only questions of one kind share a request, such as those to one broker. */
  kindOf?(question: Question): string;
  /** A request names each subject once. Questions about one subject are sent in the order in which they were asked. */
  subjectOf(question: Question): string;
  /** The part of one request that the question fills, where 1 is all of it. */
  shareOf?(question: Question): number;
  /** Sends one request, and returns the answers in the order of the questions. */
  send(questions: readonly Question[]): Promise<readonly Answer[]>;
}

interface Asked<Question, Answer> {
  readonly question: Question;
  resolve(answer: Answer): void;
  reject(error: unknown): void;
}

const usualShare = 1 / 500;

/**
 * Sends the questions of one turn of the event loop in shared requests. So callers ask about one topic or partition
 * each, and need only do that at the same time. Each answer comes from a request that was sent after its question.
 */
export class Gatherer<Question, Answer> {
  readonly #options: GathererOptions<Question, Answer>;
  readonly #asked: Asked<Question, Answer>[] = [];

  constructor(options: GathererOptions<Question, Answer>) {
    this.#options = options;
  }

  ask(question: Question): Promise<Answer> {
    if (this.#asked.length === 0) setImmediate(() => this.#sendAll());
    return new Promise((resolve, reject) => this.#asked.push({ question, resolve, reject }));
  }

  #sendAll(): void {
    const { kindOf, subjectOf, shareOf } = this.#options;
    const counts = new Map<string, number>();
    // The first round has the first question about each subject, by kind.
    const rounds: Map<string | undefined, Asked<Question, Answer>[]>[] = [];
    for (const asked of this.#asked.splice(0)) {
      const subject = subjectOf(asked.question);
      const round = counts.get(subject) ?? 0;
      counts.set(subject, round + 1);
      rounds[round] ??= new Map();
      getOrAdd(rounds[round], kindOf?.(asked.question), () => []).push(asked);
    }
    for (const group of rounds.flatMap((round) => [...round.values()])) {
      let from = 0;
      let share = 0;
      for (const [i, { question }] of group.entries()) {
        share += shareOf?.(question) ?? usualShare;
        if (share < 1 && i < group.length - 1) continue;
        void this.#send(group.slice(from, i + 1));
        from = i + 1;
        share = 0;
      }
    }
  }

  async #send(group: readonly Asked<Question, Answer>[]): Promise<void> {
    try {
      const answers = await this.#options.send(group.map(({ question }) => question));
      for (const [i, { resolve }] of group.entries()) resolve(answers[i]!);
    } catch (error) {
      for (const { reject } of group) reject(error);
    }
  }
}
