import { isDeepStrictEqual } from 'node:util';
import { Random } from '../protocol/mutations.ts';
import { until } from '../until.ts';
import { HttpLiveClient } from './live-results.ts';
import { type Key, type KeySpace, keySpaces } from './rights-cases.ts';
import { expecting, http, type Probe } from './rights-probes.ts';
import { comparable, difference, pages, type Response } from './rights-responses.ts';
import { shuffled } from './seeds.ts';
import type { Stage } from './stage.ts';
import { tableKinds, type ViewCase } from './view-cases.ts';
import {
  answered,
  closedDoors,
  hiddenNames,
  hinted,
  listedTables,
  lookUps,
  questions,
  statements,
  statementWithClaims,
  toolCalls,
  withoutClaim,
} from './view-probes.ts';
import { type Content, contentOfPages, liveQuestions, type Question } from './view-questions.ts';
import { anyOrder, buyers, conditions, type ShownRow, secret, skus, some } from './view-rows.ts';
import { insertsOf, merged, removal, takesNoWrites, updatesOf, type ViewWrite, writable } from './view-rules.ts';
import { configurationOf, ownPartition, ownView, roleView, unfitClaims, ViewTwin } from './view-twin.ts';

/** A short text names this row of the view, although the rich table has a hidden key that is exactly that text. */
const shadowed = { short: '77', key: { text: '{"id":77}', bytes: Buffer.from('{"id":77}') } };

/** Runs one seed, and returns all faults that it shows. */
export async function runViewCase(stage: Stage, viewCase: ViewCase, seed: number): Promise<readonly string[]> {
  const random = new Random(seed);
  // The tables work at the same time, so each draws by itself.
  const twins = await Promise.all(
    ['a', 'b'].map((name, i) =>
      ViewTwin.create(stage, `views-${seed}-${name}`, new Random(random.next()), viewCase, i > 0),
    ),
  );
  const run = new ViewRun(random, viewCase, twins);
  try {
    await run.start();
    await run.read(true);
    await run.meetRefusals();
    await run.changeUnderLiveResults();
    if (viewCase.restart) await run.restart();
    await run.read(false);
    if (viewCase.writes) await run.write();
  } catch (error) {
    run.faults.push(`FAULT the run has stopped: ${(error as Error).stack}`);
  } finally {
    await Promise.all(twins.map((twin) => twin.remove()));
  }
  return [...run.faults, ...twins.flatMap(({ cluster }) => cluster.failures)];
}

class ViewRun {
  readonly faults: string[] = [];
  readonly #random: Random;
  readonly #case: ViewCase;
  readonly #keys: KeySpace;
  readonly #twins: readonly ViewTwin[];
  readonly #rich: ViewTwin;
  readonly #configuration: (topic: string) => object;
  /** The model: the rows of the view. */
  #rows: readonly ShownRow[] = [];
  /** The keys that only the rich table may have, outside the view. */
  #absent: readonly Key[];
  #orders = 0;

  constructor(random: Random, viewCase: ViewCase, twins: readonly ViewTwin[]) {
    this.#random = random;
    this.#case = viewCase;
    this.#keys = keySpaces[tableKinds[viewCase.table].keys];
    this.#twins = twins;
    this.#rich = twins[1]!;
    this.#configuration = configurationOf(random, viewCase);
    const collisions = this.#keys.collisions.map(({ short, bytes }) => ({ text: short, bytes }));
    const places = ['0:0', '0:1', '2:0'].map((text) => ({ text, bytes: Buffer.from(text) }));
    this.#rows = Array.from({ length: 6 + random.below(7) }, () => this.#newRow());
    // The next row that comes into the view has the first of these keys.
    const keys = [this.#keyOf(this.#orders), this.#keys.own(50), this.#keys.foreign(50)[0]!, ...collisions];
    this.#absent = this.#hasRecords ? places : keys;
  }

  get #hasRecords(): boolean {
    return this.#case.table === 'records';
  }

  async start(): Promise<void> {
    const counts = ViewTwin.foreignRowsOf(this.#random, this.#case);
    const absent = this.#absent.map(({ bytes }) => bytes);
    if (this.#keys === keySpaces.json) absent.push(Buffer.from(shadowed.short));
    await this.#atBoth(async (twin, i) => {
      await twin.fill(this.#rows, absent, counts[i]!);
      await twin.start(this.#configuration(twin.topic.name));
    });
    // So only the rich table has columns of hidden fields, and results that a view's client must not share.
    const group = JSON.stringify({ by: ['status', 'status.x'], values: { sum: { $sum: 'total' } } });
    await this.#rich.cluster.doors(0).http('GET', '/rpc/query', { query: { group } });
  }

  /** Each seed sends only some of the requests, so that it takes little time. */
  async read(isFirst: boolean): Promise<void> {
    const random = this.#random;
    const rows = this.#rows;
    const absent = this.#absent.map(({ text }) => text);
    const [token, view] = random.pick([
      ['user', ownView],
      ['role', roleView],
    ] as const);
    await this.#send('user', [...(isFirst ? [answered(ownView, rows)] : []), ...questions(random, ownView, rows, 3)]);
    if (isFirst && this.#keys === keySpaces.json) {
      await this.#send('user', [http('GET', '/rpc', { query: { table: ownView, key: shadowed.short } }, 200)]);
    }
    await this.#send('role', questions(random, roleView, rows, 1));
    const tools = shuffled(random, toolCalls(random, view, rows, absent)).slice(0, 3);
    await this.#send(
      token,
      some(random, [
        ...lookUps(random, view, rows, absent),
        ...hinted(random, view, rows),
        ...tools,
        listedTables(view),
      ]),
    );
    // The other conditions give some rows to everybody.
    if (!['none', 'either'].includes(this.#case.condition)) {
      await this.#send('nobody', questions(random, ownView, [], 1));
    }
    if (!this.#hasRecords) {
      const prefix = this.#keys.prefixes[0]!;
      const within = rows.filter(({ key }) => key.bytes.subarray(0, prefix.length).equals(prefix));
      await this.#send('part', [answered(ownView, within), ...questions(random, ownView, within, 1)]);
    }
    if (this.#case.sql) await this.#send('role', statements(rows, absent));
  }

  async meetRefusals(): Promise<void> {
    const random = this.#random;
    const key = random.pick([this.#rows[0]!.key, random.pick(this.#absent)]).text;
    await this.#send('user', some(random, hiddenNames(random, ownView)));
    await this.#send('role', some(random, closedDoors(roleView, key)));
    if (this.#case.condition === 'none') return;
    await this.#send(random.pick(['claimless', ...Object.keys(unfitClaims)]), withoutClaim(key));
    if (this.#case.sql && this.#case.restart) await this.#send('user', [statementWithClaims]);
  }

  /** Each stream must get exactly one result for each change of what the model shows, and none for any other change. */
  async changeUnderLiveResults(): Promise<void> {
    const random = this.#random;
    const asked = Object.entries(liveQuestions(random));
    const open = ({ cluster }: ViewTwin, token: string, table = ownView) => {
      const queries = Object.fromEntries(asked.map(([name, { body }]) => [name, { table, ...body }]));
      return new HttpLiveClient(token, cluster.doors(0, token), queries).open();
    };
    // These clients come first, so that the node might share their results.
    const others = await Promise.all([open(this.#rich, 'app', 'orders'), open(this.#rich, 'rival')]);
    const clients = await this.#atBoth((twin) => open(twin, 'user'));
    const sent = asked.map((): Content[] => []);
    const hear = async (change: string): Promise<void> => {
      for (const [i, [name, question]] of asked.entries()) {
        const page = firstPage(question, this.#rows);
        const pages = sent[i]!;
        if (!isDeepStrictEqual(page, pages.at(-1))) pages.push(page);
        const what = `the live result of ${JSON.stringify(question.body)} after ${change}`;
        const eventsOf = ({ stream }: HttpLiveClient) => stream.eventsOf(name).slice(pages.length - 1);
        await until(() => clients.every((client) => eventsOf(client).length > 0), { what });
        const events = clients.map(eventsOf);
        this.#compare(what, events);
        const contents = events[1]!.map(({ result = {} }) => ({
          ...contentOfPages([result]),
          hasMore: 'after' in result,
        }));
        if (isDeepStrictEqual(contents, [page])) continue;
        throw new Error(
          `${what} is wrong\n${difference(JSON.stringify([page]), JSON.stringify(contents), ['the model', 'the node'])}`,
        );
      }
    };
    await hear('the start');
    for (const { stream } of others) stream.close();
    const changes = this.#hasRecords
      ? (['add', 'add', 'line'] as const)
      : (['add', 'change', 'leave', 'line'] as const);
    for (const change of shuffled(random, changes).slice(0, 2)) {
      const absent = this.#absent.map(({ bytes }) => bytes);
      await this.#rich.changeHidden(some(random, this.#rows), absent);
      await this.#rich.catchUp();
      // A new client gets its first results from a run that has seen these changes, so the others have had their chance
      // too.
      (await open(this.#rich, 'user')).stream.close();
      await this.#change(change);
      await hear(`hidden changes and "${change}"`);
    }
    await this.#atBoth((twin) => twin.catchUp());
  }

  /**
   * Restarts the node of the rich table from a snapshot that lacks some writes. With SQL, both nodes restart, because a
   * column stays as wide as the view's former rows have made it until its node stops.
   */
  async restart(): Promise<void> {
    const twins = this.#case.sql ? this.#twins : [this.#rich];
    await Promise.all(twins.map(({ cluster }) => cluster.stop()));
    await this.#change(this.#hasRecords ? 'line' : 'leave');
    await Promise.all(twins.map((twin) => twin.start(this.#configuration(twin.topic.name))));
    await this.#atBoth((twin) => twin.catchUp());
  }

  /** Writes through the view at any of the nodes. Each table must then differ from before by just these writes. */
  async write(): Promise<void> {
    const random = this.#random;
    const { table } = this.#case;
    const nodes = this.#rich.cluster.numbers;
    const [first, ...others] = shuffled(random, this.#rows) as [ShownRow, ...ShownRow[]];
    let row = { ...first, order: { ...first.order, ...writable } } as ShownRow;
    const { text: key } = row.key;
    const send = async (
      { method, path = '/rpc', token = 'user', outcome, ...request }: ViewWrite,
      key?: string,
      node = random.pick(nodes),
    ) => {
      const probe = http(method, path, { ...request, query: { table: ownView, key } });
      const holds = ({ status, body }: Response) => (body.code ?? (body.repeated ? 'repeated' : status)) === outcome;
      return ((await this.#send(token, [expecting(probe, `${outcome}`, holds)], node)) as Response).body;
    };
    if (takesNoWrites(table)) {
      for (const write of [updatesOf(table)[0]!, removal(200), insertsOf(table)[0]!]) {
        await send({ ...write, outcome: 'read_only' }, write.path ? undefined : key);
      }
      return;
    }
    await this.#atBoth((twin) => twin.putWritable(row).then(() => twin.catchUp()));
    const expected = await this.#atBoth(wholeTableOf);
    const check = async (moment: string): Promise<void> => {
      for (const [i, found] of (await this.#atBoth(wholeTableOf)).entries()) {
        const keys = [...new Set([...found.keys(), ...expected[i]!.keys()])];
        for (const each of keys.filter((key) => !isDeepStrictEqual(found.get(key), expected[i]!.get(key)))) {
          const [model, stored] = [expected[i]!, found].map((rows) => JSON.stringify(rows.get(each) ?? null));
          this.faults.push(`FAULT ${each} after ${moment}\n${difference(model!, stored!, ['the model', 'the table'])}`);
        }
      }
    };
    for (const { text } of this.#absent) {
      const update = updatesOf(table)[0]!;
      await send({ ...update, outcome: update.outcome === 200 ? 'key_not_found' : update.outcome }, text);
      await send(removal('key_not_found'), text);
    }
    await send(removal('rule_failed'), key);
    for (const update of updatesOf(table)) {
      const node = random.pick(nodes);
      await send(update, key, node);
      if (update.outcome !== 200) continue;
      row = { ...row, order: merged(row.order, update.body) };
      for (const rows of expected) rows.set(key, merged(rows.get(key), update.body));
      // The writer's next read shows the write.
      await this.#send('user', [answered(ownView, [row, ...others])], node);
    }
    await check('the updates');
    const mayDelete = row.order.status !== writable.status;
    await send(removal(mayDelete ? 200 : 'rule_failed'), key);
    for (const rows of mayDelete ? expected : []) rows.delete(key);
    await this.#atBoth((twin) => twin.catchUp());
    for (const node of nodes) {
      await this.#send('user', [answered(ownView, mayDelete ? others : [row, ...others])], node);
    }
    let inserted: string | undefined;
    for (const insert of insertsOf(table)) {
      const { key } = await send(insert);
      if (insert.outcome !== 200) continue;
      inserted = key as string;
      const set = { company: conditions[this.#case.condition].inside[0], shop: 'north', author: 'user' };
      for (const rows of expected) rows.set(inserted, { ...insert.body, ...set });
    }
    await check('the deletion and the inserts');
    if (inserted === undefined) return;
    await send({ ...updatesOf(table)[0]!, body: { status: 'sent' } }, inserted);
    await send(removal(200), inserted);
    for (const rows of expected) rows.delete(inserted);
    for (const repetition of insertsOf(table).slice(-2)) await send(repetition);
    await check('the repeated inserts of a deleted row');
  }

  /** Changes what the view shows, by one record that counts. */
  async #change(change: 'add' | 'change' | 'leave' | 'line'): Promise<void> {
    const random = this.#random;
    const old = random.pick(this.#rows);
    const others = this.#rows.filter((row) => row !== old);
    if (change === 'add') {
      const row = this.#newRow();
      this.#rows = [...this.#rows, row];
      this.#absent = this.#absent.filter(({ text }) => text !== row.key.text);
      await this.#atBoth(async (twin) => {
        await twin.putLines(row);
        await twin.catchUp();
        await twin.put(row);
      });
    } else if (change === 'leave') {
      this.#rows = others;
      this.#absent = [...this.#absent, old.key];
      await this.#atBoth((twin) => twin.takeAway(old));
    } else if (change === 'change') {
      const row = { ...old, order: anyOrder(random, old.order.no) };
      this.#rows = [...others, row];
      await this.#atBoth((twin) => twin.put(row));
    } else {
      const row = { ...old, lines: [...old.lines, { position: old.lines.length, sku: random.pick(skus) }] };
      this.#rows = [...others, row];
      await this.#atBoth((twin) => twin.putLines(row, old.lines.length));
    }
  }

  /** Every third row is outside the prefix of the token `part`. */
  #keyOf(no: number): Key {
    if (this.#hasRecords) return { text: `${ownPartition}:${no}`, bytes: Buffer.of(no) };
    if (no === 5 && this.#keys === keySpaces.json) return shadowed.key;
    return no % 3 === 2 ? this.#keys.foreign(no)[0]! : this.#keys.own(no);
  }

  #newRow(): ShownRow {
    const random = this.#random;
    const no = this.#orders++;
    const lines = some(random, skus).map((sku, position) => ({ position, sku }));
    return { key: this.#keyOf(no), order: anyOrder(random, no), buyer: random.pick([...buyers, undefined]), lines };
  }

  /** Sends each request to both tables, and returns the last response. Both must give what the model says. */
  async #send(token: string, probes: readonly Probe[], node = 0): Promise<unknown> {
    let responses: unknown[] = [];
    for (const { name, send, expected } of probes) {
      responses = await this.#atBoth(({ cluster }) => send(cluster.doors(node, token)));
      const request = `token "${token}": ${name}`;
      const [text, other] = this.#compare(request, responses);
      if (text === other && expected?.holds(responses[0] as never) === false) {
        this.faults.push(
          `FAULT neither table gives ${expected.what.slice(0, 600)}: ${request}\n  ${text!.slice(0, 900)}`,
        );
      }
    }
    return responses[0];
  }

  #compare(request: string, responses: readonly unknown[]): string[] {
    const [one, other] = responses.map((each, i) => comparable(each, this.#twins[i]!.topic.name)) as [string, string];
    if (one !== other) this.faults.push(`FAULT the responses differ: ${request}\n${difference(one, other)}`);
    else if (other.includes(secret)) this.faults.push(`FAULT the response has a secret: ${request}`);
    return [one, other];
  }

  #atBoth<T>(work: (twin: ViewTwin, place: number) => Promise<T>): Promise<T[]> {
    return Promise.all(this.#twins.map(work));
  }
}

/** Returns the value of each key, with all that the view hides. */
async function wholeTableOf({ cluster }: ViewTwin): Promise<Map<string, unknown>> {
  const all = await pages(cluster.doors(0), '/rpc/scan', { consistency: 'linearizable', limit: 1_000 });
  // The format `auto` gives JSON as text.
  const parsed = ({ value }: { key: string; value?: unknown }) =>
    typeof value === 'string' && value.startsWith('{') ? JSON.parse(value) : value;
  return new Map(all.flatMap(({ body }) => body.entries!.map((entry) => [entry.key, parsed(entry)])));
}

/** Returns what a live result has of the model's answer. */
function firstPage(
  { body: { limit = 100 }, answer }: Question,
  rows: readonly ShownRow[],
): Content & { hasMore: boolean } {
  const { entries, ...rest } = answer(rows);
  return { ...rest, ...(entries && { entries: entries.slice(0, limit) }), hasMore: (entries?.length ?? 0) > limit };
}
