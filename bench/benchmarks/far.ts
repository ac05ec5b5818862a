import { deepStrictEqual, match } from 'node:assert/strict';
import { FarLink } from '../../test/support/kafka/far-link.ts';
import { Explored } from '../../test/support/nodes/explored.ts';
import type { Figure } from '../figures.ts';
import { type Stage, timed } from '../stage.ts';
import { damage, type FarTopic, farTopic, smallTopics } from '../support/far-topics.ts';
import { hourMs, rareNumber, weekStartMs } from '../support/log-orders.ts';
import { Kcat, MeasuredCommands } from '../support/log-readers.ts';
import { command } from '../support/nodes.ts';

type Programs = Record<string, () => Promise<unknown>> & { bitacora(): Promise<unknown> };

const delayMs = 50;
const word = rareNumber.toLowerCase();

/** Runs commands and kcat through a proxy that delays each response of Kafka. */
export async function far(stage: Stage): Promise<Figure[]> {
  const link = await FarLink.start(stage.kafka, stage.isQuick ? 1 : delayMs);
  stage.defer(() => link.stop());
  const run = new FarRun(stage, link, await Kcat.find(stage, link));
  await run.manyTopics();
  const orders = await farTopic(stage, stage.size(65_000_000));
  await run.search('65 MB', orders);
  await run.withoutNode(orders);
  await run.withNode(orders);
  await run.search('1 GB', await farTopic(stage, stage.size(1_000_000_000)));
  return [...run.figures, { ...run.commands.peakMemory, what: 'The peak memory of the searches and counts' }];
}

class FarRun {
  readonly figures: Figure[] = [];
  readonly commands: MeasuredCommands;
  readonly #stage: Stage;
  readonly #link: FarLink;
  readonly #kcat: Kcat;

  constructor(stage: Stage, link: FarLink, kcat: Kcat) {
    this.commands = new MeasuredCommands(link);
    this.#stage = stage;
    this.#link = link;
    this.#kcat = kcat;
  }

  async manyTopics(): Promise<void> {
    const count = this.#stage.size(200);
    const prefix = await smallTopics(this.#stage, count);
    let groups = 0;
    await this.#compare('A search through 200 small topics', {
      bitacora: () => hasLines(this.commands.run(`${prefix}*`, 'search', word), 1),
      'kcat with grep': () =>
        hasLines(
          this.#kcat.piped(
            `-X auto.offset.reset=earliest -G ${prefix}${++groups} '^${prefix}.*'`,
            `grep -i ${word} | uniq`,
          ),
          1,
        ),
    });
  }

  search(size: string, { name }: FarTopic): Promise<void> {
    return this.#compare(`A search through ${size}`, {
      bitacora: () => hasLines(this.commands.run(name, 'search', word), 1),
      'kcat with grep': () => hasLines(this.#kcat.piped(`-C -t ${name}`, `grep -i ${word}`), 1),
    });
  }

  async withoutNode({ name, timesMs }: FarTopic): Promise<void> {
    const broker = ['--broker-list', this.#link.brokerList];
    const counts = async (flags: string, count: number): Promise<void> =>
      deepStrictEqual((await this.#kcat.piped(`-C -t ${name} ${flags}`, 'wc -l')).map(Number), [count]);
    let files = 0;
    await this.#compare('An export of 65 MB', {
      bitacora: async () => {
        const { stderr } = await command(['export', ...broker, '--topic', name, this.#stage.file(`${++files}.export`)]);
        match(stderr.replaceAll(',', ''), new RegExp(`\\b${timesMs.length} records`));
      },
      kcat: () => counts('-J', timesMs.length),
    });
    await this.#compare('The newest 100 matches', {
      bitacora: () => hasLines(this.commands.run(name, 'search', 'failed'), 100),
      'kcat with grep': () => hasLines(this.#kcat.piped(`-C -t ${name} -o -100`, 'grep failed | tail -100'), 100),
    });
    const [sinceMs, untilMs] = [weekStartMs + 48 * hourMs, weekStartMs + 49 * hourMs];
    const range = ['--since', new Date(sinceMs).toISOString(), '--until', new Date(untilMs).toISOString()];
    const count = timesMs.filter((ms) => ms >= sinceMs && ms < untilMs).length;
    await this.#compare('A count of one old hour', {
      bitacora: async () => deepStrictEqual(await this.commands.run(name, 'search', '--count', ...range), [{ count }]),
      kcat: () => counts(`-o s@${sinceMs} -o e@${untilMs}`, count),
    });
    const explored = await Explored.start(broker);
    this.#stage.defer(() => explored.stop());
    await this.#compare(
      '`explore`, from a click to the first rows',
      {
        bitacora: async () => match((await explored.open(name)).text, /ORD-/),
      },
      1,
    );
    const close = () => explored.ask('DELETE', `/explore/table?topic=${name}`);
    await close();
    const readAll = async (): Promise<void> => deepStrictEqual((await explored.read(name)).keys, timesMs.length);
    await this.#compare('`explore`, from a click to the whole table', { bitacora: readAll }, 1);
    await close();
  }

  async withNode({ name }: FarTopic): Promise<void> {
    const { url } = await this.#stage.startNode({
      BROKER_LIST: this.#link.brokerList,
      KAFKA_TOPIC: name,
      VALUE_FORMAT: 'json',
    });
    const { since, rows } = await damage(this.#stage, name);
    const prints = (pattern: RegExp, ...words: string[]): Programs => ({
      bitacora: async () => match((await command([...words, '--node', url, '--json'])).stdout, pattern),
    });
    await this.#compare('The history of a key', {
      ...prints(/wrong.*ORD-/s, 'history', '7'),
      'kcat with grep': () => hasLines(this.#kcat.piped(`-C -t ${name} -K :`, 'grep ^7:'), 2),
    });
    await this.#compare('A diff of 1,000 rows', prints(new RegExp(`"changed":${rows},`), 'diff', '--since', since));
    await this.#compare(
      "The table's first undo, of those rows",
      prints(new RegExp(`"restore":${rows},`), 'undo', '--since', since, '--yes'),
      1,
    );
  }

  async #compare(what: string, programs: Programs, rounds = 3): Promise<void> {
    const counting = Object.entries(programs).map(
      ([name, work]) => [name, () => timed(() => this.#link.tripsOf(work))] as const,
    );
    const results = Object.entries(await this.#stage.alternate(Object.fromEntries(counting), rounds));
    const roundsOf = (member: 'ms' | 'result') =>
      Object.fromEntries(results.map(([name, all]) => [name, all.map((each) => each[member])])) as Record<
        'bitacora',
        number[]
      >;
    this.figures.push({ what, unit: 'ms', rounds: roundsOf('ms') });
    this.figures.push({ what: `${what}, in round trips`, unit: 'round trips', rounds: roundsOf('result') });
  }
}

async function hasLines(lines: Promise<readonly unknown[]>, count: number): Promise<void> {
  const all = await lines;
  deepStrictEqual(all.length, count, `${all.length} lines, beginning with ${JSON.stringify(all.slice(0, 3))}`);
}
