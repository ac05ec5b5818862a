import { isDeepStrictEqual } from 'node:util';
import type { Message } from 'kafkajs';
import { parseLogCursor } from '../../../src/table/log/cursor.ts';
import { type LogAnswer, logAnswerOf } from '../clients/log-lines.ts';
import { McpClient } from '../clients/mcp.ts';
import { Random } from '../protocol/mutations.ts';
import { Cluster } from './cluster.ts';
import type { Doors } from './doors.ts';
import { difference, withoutTopicId } from './rights-responses.ts';
import { shuffled } from './seeds.ts';
import type { Stage } from './stage.ts';
import { Topic } from './topic.ts';
import { type TableKind, tableKinds } from './view-cases.ts';
import {
  anyFilter,
  anyQuestion,
  contentOfPages,
  count,
  entries,
  type Filter,
  fruitless,
  type Question,
} from './view-questions.ts';
import { anyOrder, conditions, type ShownRow, secret, shownFields, stored } from './view-rows.ts';

/** `bulk` gives some records large hidden fields, so that the pieces of the two logs end at different offsets. */
export const viewLogCases = [
  { values: 'auto', bulk: true },
  { values: 'registry', bulk: false },
  { values: 'newest', bulk: false },
  { values: 'msgpack', bulk: false },
] as const;
type ViewLogCase = (typeof viewLogCases)[number];

const views = {
  shown: { table: 'events', fields: shownFields, log: true },
  numbers: { table: 'events', fields: ['no'], log: true },
  closed: { table: 'events', fields: shownFields },
};
const rights = {
  app: ['admin'],
  role: ['history:shown', 'admin:closed'],
  part: ['history:shown/a', 'read:shown'],
  narrow: ['history:numbers'],
  reader: ['read:shown'],
};
const everything: Filter = [{}, () => true];
const isInPart = ({ order }: ShownRow): boolean => order.no % 3 > 0;
const rowsOf = { role: () => true, part: isInPart };

/** Runs one seed on a poor and a rich log, and returns all faults that it shows. */
export async function runViewLogCase(stage: Stage, logCase: ViewLogCase, seed: number): Promise<readonly string[]> {
  const random = new Random(seed);
  const kind: TableKind = tableKinds[logCase.values];
  const environment = { BROKER_LIST: stage.broker.brokerList, SCHEMA_REGISTRY_URL: stage.registry.url };
  const create = (name: string) => Topic.create(stage, `view-log-${seed}-${name}`, 2, { 'cleanup.policy': 'delete' });
  const topics = await Promise.all(['a', 'b'].map(create));
  const clusters = topics.map(() => new Cluster({ size: 1, shard: false, environment, rights }));
  const run = new ViewLogRun(random, clusters);
  const startMs = Date.now() - 1_000;
  const placeOf = (no: number) => ({ partition: no % 2, timestamp: String(startMs + no) });
  const recordOf = (row: ShownRow, isRich: boolean): Message => {
    const value = stored(random, row, { condition: conditions.none, isRich, isBulky: logCase.bulk, opensTexts: true });
    return {
      key: (isInPart(row) ? 'a' : 'b') + (isRich ? secret : ''),
      value: kind.encode(JSON.parse(JSON.stringify(value)), {}, stage),
      headers: isRich ? { trace: `${secret} open` } : {},
      ...placeOf(row.order.no),
    };
  };
  const append = async (length: number): Promise<void> => {
    for (const no of Array.from({ length }, (_, i) => run.rows.length + i)) {
      const row = {
        key: { text: `${no % 2}:${no >> 1}`, bytes: Buffer.of(no % 2, no) },
        order: anyOrder(random, no),
        buyer: undefined,
        lines: [],
      };
      run.rows.push(row);
      await Promise.all(topics.map((topic, i) => topic.produce([recordOf(row, i > 0)])));
    }
  };
  try {
    await append(10);
    for (const [i, cluster] of clusters.entries()) {
      const events = { topic: topics[i]!.name, keyFormat: 'string', ...kind.settings, rows: 'records' };
      cluster.set(cluster.configFile({ tables: { events }, views }));
    }
    await Promise.all(clusters.map((cluster) => cluster.start([0])));
    await run.page();
    for (let chain = 0; chain < 3; chain += 1) {
      await run.askChain();
      await append(2);
    }
    await run.widenRights();
    await run.meetRefusals();
    const broken = ['{"', `{"${secret}","status":"open`].map((value) => ({ value, ...placeOf(run.rows.length) }));
    await Promise.all(topics.map((topic, i) => topic.produce([broken[i]!])));
    await run.meetBroken();
    await run.seekHidden();
  } catch (error) {
    run.faults.push(`FAULT the run has stopped: ${(error as Error).stack}`);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.remove()));
    await Promise.all(topics.map((topic) => topic.remove()));
  }
  return [...run.faults, ...clusters.flatMap(({ failures }) => failures)];
}

class ViewLogRun {
  readonly faults: string[] = [];
  readonly rows: ShownRow[] = [];
  readonly #random: Random;
  readonly #clusters: readonly Cluster[];

  constructor(random: Random, clusters: readonly Cluster[]) {
    this.#random = random;
    this.#clusters = clusters;
  }

  /** These pages come first, because excerpts would change where their pieces end. */
  async page(): Promise<void> {
    await this.#check('role', entries(everything), true);
    const even: Filter = [{ no: { $in: [0, 2, 4, 8] } }, ({ no }) => [0, 2, 4, 8].includes(no)];
    await this.#check('role', entries(even, { limit: 1 }), true);
    await this.#check('part', entries(even, { limit: 1 }), false);
    await this.#check('role', entries(everything, { sort: 'no' }), false);
  }

  /** Each question has a further condition. Clients that see less or more than the view ask it too. */
  async askChain(): Promise<void> {
    const random = this.#random;
    const status = random.pick(['open', 'paid', 'sent']);
    const filters: Filter[] = [
      random.pick<Filter>([anyFilter(random), [{ $search: status }, (order) => order.status === status]]),
    ];
    for (; filters.length < 4; filters.push(anyFilter(random))) {
      const where = { $and: filters.map(([each]) => each) };
      const filter: Filter = [where, (order) => filters.every(([, matches]) => matches(order))];
      await this.#ask('narrow', { tables: ['*'], where });
      await pagesOf(this.#clusters[1]!.doors(0), { tables: ['events'], where });
      for (const token of shuffled(random, ['part', 'role'] as const)) {
        const question = anyQuestion(random, filter);
        await this.#check(token, 'include' in question.body ? entries(filter) : question, random.below(2) === 0);
      }
      await this.#checkFacets(random.pick(['part', 'role']), where);
    }
  }

  /** A token with a prefix is the first to read the newest records. Its excerpt lacks one that the next token has. */
  async widenRights(): Promise<void> {
    for (const token of ['part', 'role'] as const) await this.#check(token, count(everything), false);
  }

  async meetRefusals(): Promise<void> {
    const expect = async (code: string, token: string, body: object): Promise<void> => {
      const [page] = await this.#ask(token, body);
      if (page!.code !== code) this.faults.push(`FAULT no ${code} for "${token}": ${JSON.stringify(body)}`);
    };
    for (const field of ['note', 'address', '$record', '$record.key', '$record.headers.trace', '$record.value']) {
      const bodies = [{ where: { [field]: 'a' } }, { sort: [field] }, { fields: [field] }, { group: { by: [field] } }];
      await expect('parameter_invalid', 'role', this.#random.pick(bodies));
    }
    await expect('parameter_invalid', 'role', { where: { '$record.key': 'a' }, partitioner: 'murmur2' });
    await expect('parameter_invalid', 'role', { tables: ['closed'] });
    await expect('access_denied', 'role', { tables: ['events'] });
    await expect('access_denied', 'reader', {});
    await expect('table_unknown', 'reader', { tables: ['*'] });
  }

  /** The broken record makes a gap whatever text it has, and only on the page that covers it. */
  async meetBroken(): Promise<void> {
    for (const where of [{ status: 'open' }, { $search: 'open' }, { $search: 'ecret' }, { no: { $lt: 9 } }]) {
      await this.#checkFacets('role', where);
      for (const more of [{ count: true }, { limit: 3, oldestFirst: true }, { limit: 3 }]) {
        const gaps = (await this.#ask('role', { where, ...more })).flatMap((page) => page.gaps ?? []);
        if (gaps.length === 1 && /^1 record .* operator/.test(gaps[0]!.message)) continue;
        this.faults.push(`FAULT the gaps are wrong: ${JSON.stringify({ where, ...more, gaps })}`);
      }
    }
  }

  async seekHidden(): Promise<void> {
    for (const filter of fruitless) await this.#check('role', this.#random.pick([entries, count])(filter), false);
    await this.#ask('role', { tables: ['*'] });
    const { data } = await this.#compare('role', 'search_log', ({ ports, token }) =>
      new McpClient({ port: ports.http }, token).call('search_log', { tables: ['*'] }),
    );
    if (data.entries?.length !== this.rows.length + 1) this.faults.push(`FAULT the agent got ${JSON.stringify(data)}`);
    // The view's empty result must not stand for the table's, and a pattern must not read the records twice.
    const [whole] = await pagesOf(this.#clusters[1]!.doors(0), {
      tables: ['*'],
      where: { $search: 'ecret' },
      count: true,
    });
    if (whole!.count !== this.rows.length + 1 || whole!.tables?.length !== 1) {
      this.faults.push(`FAULT the table's own client got ${JSON.stringify(whole)}`);
    }
  }

  async #check(token: keyof typeof rowsOf, { body, answer }: Question, oldestFirst: boolean): Promise<void> {
    const isStream = !(body.sort || body.count || body.group);
    const content = contentOfPages(await this.#ask(token, isStream ? { ...body, oldestFirst } : body));
    const found = isStream ? { entries: byPartition(content.entries!, oldestFirst) } : content;
    const expected = answer(this.rows.filter(rowsOf[token]));
    if (isDeepStrictEqual(found, expected)) return;
    const shown = difference(JSON.stringify(expected), JSON.stringify(found), ['the model', 'the node']);
    this.faults.push(`FAULT the result is wrong: token "${token}": ${JSON.stringify(body)}\n${shown}`);
  }

  /** A facet has the result of a query of its own. It is refused if it names a hidden field. */
  async #checkFacets(token: string, where: object): Promise<void> {
    const group = { by: ['status'], values: { all: { $count: {} } } };
    const [own] = anyFilter(this.#random);
    const facets = [{ group, where: own }, { group: { by: ['note'] } }, { group, where: { '$record.key': 'a' } }];
    const [shared] = await this.#ask(token, { where, count: true, facets });
    const [alone] = await this.#ask(token, { where: { $and: [where, own] }, group });
    const found = shared!.facets?.map(({ error, groups, gaps }) => error?.code ?? [groups, gaps]);
    if (isDeepStrictEqual(found, [[alone!.groups, alone!.gaps], 'parameter_invalid', 'parameter_invalid'])) return;
    this.faults.push(`FAULT the facets are wrong: ${JSON.stringify({ token, where, own, found, alone })}`);
  }

  #ask(token: string, body: object): Promise<LogAnswer[]> {
    return this.#compare(token, JSON.stringify(body), (doors) => pagesOf(doors, { tables: ['shown'], ...body }));
  }

  /** Offsets and times are equal in both logs, so nothing is left out of the comparison. */
  async #compare<T>(token: string, request: string, send: (doors: Doors) => Promise<T>): Promise<T> {
    const responses = await Promise.all(this.#clusters.map((cluster) => send(cluster.doors(0, token))));
    const [poor, rich] = responses.map((each) => JSON.stringify(each)) as [string, string];
    if (poor !== rich) {
      const shown = difference(poor, rich, ['the poor log', 'the rich log']);
      this.faults.push(`FAULT the responses differ: token "${token}": ${request}\n${shown}`);
    }
    return responses[1]!;
  }
}

/** The model knows a stream's order only within each partition. */
function byPartition(sent: readonly unknown[], oldestFirst: boolean): unknown[] {
  const partitionOf = (entry: unknown): number => Number.parseInt((entry as { key: string }).key, 10);
  return (oldestFirst ? sent : sent.toReversed()).toSorted((a, b) => partitionOf(a) - partitionOf(b));
}

/** Returns all pages. Cursors lack the id of their topic, and a stream's is unpacked. */
async function pagesOf(doors: Doors, body: object): Promise<LogAnswer[]> {
  const pages: LogAnswer[] = [];
  let after: string | undefined;
  do {
    const { status, text } = await doors.http('POST', '/rpc/log', { body: { ...body, after } });
    const page = logAnswerOf(status, text);
    ({ after } = page);
    const cursor = after?.startsWith('log1') && parseLogCursor(after, after.startsWith('log1a'));
    const shown = cursor ? JSON.stringify(cursor).replace(/"topicId":"[^"]*"/, '') : after && withoutTopicId(after);
    pages.push({ ...page, ...(shown && { after: shown }), ...(page.code && { text }) });
  } while (after !== undefined);
  return pages;
}
