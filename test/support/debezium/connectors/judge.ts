import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import type { Answered, Answers, Database, Mode, Row } from './database.ts';
import type { RecordedTopic, Recording } from './recording.ts';

export interface Served {
  readonly port: number;
  stop(): Promise<unknown>;
}

interface Entry {
  readonly value?: Row;
  readonly decodeError?: string;
}

/**
 * Defines the tests that compare nodes with a database. `serve` starts a node over a topic. A field that is known to
 * differ must differ, so that the lists of differences stay true. A node gets one in `strideOf(mode)` questions.
 */
export function describeAnswers(
  database: Database,
  recording: () => Recording,
  serve: (topic: RecordedTopic) => Promise<Served>,
  strideOf: (mode: Mode) => number = () => 1,
): void {
  for (const mode of database.modes) {
    const settings = Object.entries(mode.settings).map((pair) => pair.join('='));
    describe(`${database.name} with ${settings.join(', ') || 'default settings'}`, () => {
      const judges: Judge[] = [];
      const nodes: Served[] = [];
      const fromAll = async (ask: (judge: Judge) => Promise<Fault[]>): Promise<Fault[]> =>
        (await Promise.all(judges.map(ask))).flat();
      const otherValues = Object.keys(mode.otherValues ?? {});
      const otherOrder = Object.keys(mode.otherOrder ?? {});
      const shownOtherwise = [...otherValues, ...Object.keys(mode.otherText ?? {})];
      const differing = [...otherValues, ...otherOrder];

      before(async () => {
        const { topics, answers } = recording();
        for (const table of database.tables) {
          nodes.push(await serve(topics.find((topic) => topic.mode === mode.name && topic.table === table)!));
          judges.push(new Judge(database, mode, table, answers[table]!, nodes.at(-1)!.port));
        }
      });

      after(() => Promise.all(nodes.map((node) => node.stop())));

      it('has each row under its key, and no other', async () => {
        const faults = await fromAll((judge) => judge.rowFaults());
        expectNone(faults.filter(({ field }) => !shownOtherwise.includes(field)));
        expect([...new Set(faults.map(({ field }) => field))], 'fields with other values').to.have.members(
          shownOtherwise,
        );
      });

      it('filters and sorts as the database does', async () => {
        const isFair = ({ fields }: Answered): boolean => !fields.some((field) => differing.includes(field));
        const filters = recording().answers[database.tables[0]!]!.questions.filter(
          (each) => isFair(each) && each.where !== '{}',
        );
        expect(filters.length, 'random questions').to.be.at.least(mode === database.modes[0] ? 200 : 100);
        expect(new Set(filters.map(({ ids }) => ids.join())).size, 'different answers').to.be.above(filters.length / 2);
        const isAsked = (question: Answered, i: number): boolean => isFair(question) && i % strideOf(mode) === 0;
        expectNone(await fromAll((judge) => judge.answerFaults(isAsked)));
      });

      for (const [field, reason] of Object.entries(mode.otherOrder ?? {})) {
        it(`is known to compare ${field} in another way: ${reason}`, async () => {
          const isAboutIt = ({ fields }: Answered): boolean =>
            fields.filter((each) => differing.includes(each)).join() === field;
          expect(await fromAll((judge) => judge.answerFaults(isAboutIt))).to.not.be.empty;
        });
      }
    });
  }
}

interface Fault {
  readonly field: string;
  readonly text: string;
}

function expectNone(faults: readonly Fault[]): void {
  const texts = [...new Set(faults.map(({ text }) => text))];
  expect(texts.length, `${texts.join('\n')}\ndifferences`).to.equal(0);
}

/** Compares one node with the answers about one table. */
class Judge {
  readonly #database: Database;
  readonly #table: string;
  readonly #answers: Answers;
  readonly #url: string;
  /** The ids of rows whose last event has no row. */
  readonly #unknown: ReadonlySet<number>;

  constructor(database: Database, mode: Mode, table: string, answers: Answers, port: number) {
    this.#database = database;
    this.#table = table;
    this.#answers = answers;
    this.#url = `http://127.0.0.1:${port}/rpc`;
    this.#unknown = new Set(answers.rows.filter(({ isUpdated }) => mode.lacksUpdates && isUpdated).map(({ id }) => id));
    if (mode.lacksUpdates) expect(this.#unknown.size, 'updated rows').to.be.above(0);
  }

  async rowFaults(): Promise<Fault[]> {
    const { keyField, rows, absentKeys, keyOrder } = this.#answers;
    const faults: Fault[] = [];
    const compare = (field: string, what: string, actual: unknown, expected: unknown): void => {
      if (isDeepStrictEqual(actual, expected)) return;
      faults.push({ field, text: `${what} is ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}` });
    };
    for (const { id, keys, row } of rows) {
      for (const key of keys) {
        const [status, { value, decodeError }] = await this.#ask<Entry>(`?${new URLSearchParams({ key })}`);
        if (this.#unknown.has(id)) {
          expect([status, decodeError?.includes('capture.mode')], `the updated row ${key}`).to.deep.equal([200, true]);
          continue;
        }
        compare(keyField, `the row of the key ${key}`, value?.id ?? decodeError ?? status, id);
        if (value?.id !== id) continue;
        const [expected, actual] = this.#database.comparable(this.#table, row, value);
        for (const field of Object.keys({ ...expected, ...actual })) {
          compare(field, field, actual[field], expected[field]);
        }
      }
    }
    for (const key of absentKeys) {
      compare(keyField, `the status of the key ${key}`, (await this.#ask(`?${new URLSearchParams({ key })}`))[0], 404);
    }
    const [, { entries }] = await this.#ask<{ entries: Entry[] }>('/scan?order=key&limit=1000');
    compare(keyField, 'the number of rows', entries.length, rows.length);
    if (keyOrder) {
      compare(
        keyField,
        'the order of keys',
        entries.map(({ value }) => value?.id),
        keyOrder,
      );
    }
    return faults;
  }

  async answerFaults(isAsked: (question: Answered, index: number) => boolean): Promise<Fault[]> {
    const faults: Fault[] = [];
    for (const { fields, where, sort, asked, ids } of this.#answers.questions.filter(isAsked)) {
      const body = `{"where":${where},"sort":${JSON.stringify(sort)},"fields":["id"]}`;
      const [status, page] = await this.#ask<{ entries: Entry[]; detail?: string }>('/query', { method: 'POST', body });
      const actual = status === 200 ? page.entries.map(({ value }) => value?.id).join() : page.detail;
      const expected = ids.filter((id) => !this.#unknown.has(id)).join();
      if (actual !== expected) {
        faults.push({ field: fields[0]!, text: `${body}\n  ${asked}\n  node:     ${actual}\n  database: ${expected}` });
      }
    }
    return faults;
  }

  async #ask<T>(path: string, init?: RequestInit): Promise<[status: number, body: T]> {
    const response = await fetch(this.#url + path, init);
    return [response.status, (await response.json()) as T];
  }
}
