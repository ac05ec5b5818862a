import { Agent } from 'node:http';
import { expect } from 'chai';
import { Decimal128, Long, MongoClient, MongoServerError } from 'mongodb';
import { ask } from '../support/clients/http-client.ts';
import { runCount, testCount } from '../support/generators/counts.ts';
import { type Members, RandomQueries } from '../support/generators/random-queries.ts';
import { testSeed } from '../support/generators/seeds.ts';
import { type Documents, keyCount, MongoDocuments } from '../support/judges/mongo-documents.ts';
import { GroupTrial } from '../support/judges/mongo-groups.ts';
import { Mongod } from '../support/judges/mongod.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { Random } from '../support/protocol/mutations.ts';

const runs = runCount(testCount(20));
const queriesPerRound = 25;
const groupsPerRound = 10;

type Row = readonly [key: string, json: string];

interface Page {
  readonly entries: { readonly key: string; readonly value: unknown }[];
  readonly after?: string;
  readonly count?: number;
  readonly index: string | null;
}

/** For comparing values, in which numbers are rounded to doubles. */
function rounded(value: unknown): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, name, each: unknown) {
    const original = this[name];
    return original instanceof Long || original instanceof Decimal128 ? Number(original.toString()) : each;
  });
}

/**
 * The same documents in a collection without indexes, in a node without any, and in a node with some. One seed decides
 * everything.
 */
class Trial {
  readonly documents: MongoDocuments;
  readonly #random: Random;
  readonly #make: RandomQueries;
  readonly #collection: Documents;
  readonly #nodes: readonly TestNode[];
  readonly #agent: Agent;
  readonly seen = { withIndex: 0, sorted: 0 };

  constructor(seed: number, collection: Documents, nodes: readonly TestNode[], agent: Agent) {
    this.#random = new Random(seed);
    this.#make = new RandomQueries(this.#random);
    this.#collection = collection;
    this.#nodes = nodes;
    this.#agent = agent;
    this.documents = new MongoDocuments(this.#random, this.#make, collection, nodes);
  }

  async compare(): Promise<void> {
    const random = this.#random;
    const make = this.#make;
    const filter: Members = random.below(8) === 0 ? new Map() : make.filter();
    const sort = random.below(4) === 0 ? [] : make.paths(3).map((path) => random.pick(['', '-']) + path);
    const fields = random.below(3) === 0 ? make.paths(3) : undefined;
    const limit = random.pick([2, 5, 12, 100]);
    const where = `"where":${make.json(filter)}`;
    const members = `${where},${JSON.stringify({ sort, fields, limit }).slice(1, -1)}`;
    // Apart, because MongoDB may cut documents down to their fields first, and then sort them differently.
    const [judged, values] = await Promise.all([this.#sortedKeys(filter, sort), this.#values(filter, fields ?? [])]);
    let expected = judged;
    for (const node of this.#nodes) {
      const label = `{${members}} with the indexes ${node.table.indexes!.status.map((each) => each.fields.join('+'))}`;
      const found = await this.#pages(node, members);
      const keys = found.map(([key]) => key);
      // If MongoDB refuses the sort, the nodes still have to agree.
      expected ??= keys;
      this.#expectKeys(keys, expected, label);
      expect(Object.fromEntries(found), label).to.deep.equal(Object.fromEntries(values));
      expect((await this.#page(node, `${where},"count":true`)).count, `count of ${label}`).to.equal(values.length);
    }
    if (judged !== undefined && judged.length > 1 && sort.length > 0) this.seen.sorted += 1;
  }

  #expectKeys(keys: readonly string[], expected: readonly string[], label: string): void {
    const at = [...keys, undefined].findIndex((key, i) => key !== expected[i]);
    const [ours, theirs] = [keys, expected].map((list) => this.documents.stored.get(list[at]!) ?? 'nothing');
    expect(keys, `${label}\nhas ${ours}\nin place of ${theirs}\n`).to.deep.equal(expected);
  }

  /** undefined: MongoDB cannot sort one of the documents. */
  async #sortedKeys(filter: Members, names: readonly string[]): Promise<string[] | undefined> {
    const sort = new Map(names.map((name) => [name.replace(/^-/, ''), name.startsWith('-') ? -1 : 1] as const));
    try {
      const documents = await this.#collection
        .find(this.documents.bsonOf(filter) as never, { sort: sort.set('_id', 1) })
        .toArray();
      return documents.map(({ _id }) => _id);
    } catch (error) {
      if (error instanceof MongoServerError && /parallel arrays|Ambiguous field name/.test(error.message)) {
        return undefined;
      }
      throw error;
    }
  }

  async #values(filter: Members, fields: readonly string[]): Promise<Row[]> {
    // MongoDB refuses a field together with one inside it.
    const outer = fields.filter((name) => !fields.some((other) => name.startsWith(`${other}.`)));
    const projection = Object.fromEntries(outer.map((name) => [name, 1]));
    const documents = await this.#collection.find(this.documents.bsonOf(filter) as never, { projection }).toArray();
    return documents.map(({ _id, ...value }) => [_id, rounded(value)]);
  }

  async #pages(node: TestNode, members: string): Promise<Row[]> {
    let page = await this.#page(node, members);
    if (page.index !== null) this.seen.withIndex += 1;
    const entries = [...page.entries];
    while (page.after !== undefined && entries.length <= keyCount) {
      // Any node continues a page.
      page = await this.#page(entries.length % 7 === 3 ? this.#nodes[0]! : node, `${members},"after":"${page.after}"`);
      entries.push(...page.entries);
    }
    return entries.map(({ key, value }) => [key, rounded(value)]);
  }

  async #page(node: TestNode, members: string): Promise<Page> {
    const answer = await ask(node, 'POST', '/rpc/query', { body: `{${members}}`, agent: this.#agent });
    expect(answer.status, `{${members}}: ${answer.text}`).to.equal(200);
    return answer.json() as unknown as Page;
  }
}

describe('queries, compared with MongoDB', function () {
  this.timeout(180_000);
  const agent = new Agent({ keepAlive: true });
  let mongod: Mongod | undefined;
  let client: MongoClient | undefined;
  let nodes: TestNode[] = [];

  before(async function () {
    mongod = await orSkip(this, Mongod.launch());
    client = await MongoClient.connect(mongod.url);
  });
  afterEach(() => Promise.all(nodes.splice(0).map((node) => node.stop())));
  after(async () => {
    agent.destroy();
    await client?.close();
    await mongod?.stop();
  });

  async function emptied(): Promise<Documents> {
    const collection = client!.db('test').collection<{ _id: string }>('documents');
    await collection.deleteMany();
    nodes = await Promise.all([1, 3].map((partitions) => startReadyNode({ partitions, valueBytesMax: 1_000_000 })));
    return collection;
  }

  async function runRounds(trial: Trial | GroupTrial, comparisons: number): Promise<void> {
    for (let round = 0; round < 3; round += 1) {
      await trial.documents.write();
      // In the second round, the writes have changed the indexes of the first.
      if (round !== 1) await trial.documents.changeIndexes();
      for (let i = 0; i < comparisons; i += 1) await trial.compare();
    }
  }

  for (let seed = testSeed; seed < testSeed + runs; seed += 1) {
    it(`give the same keys, order, fields and counts with TEST_SEED=${seed} TEST_RUNS=1`, async () => {
      const trial = new Trial(seed, await emptied(), nodes, agent);
      await runRounds(trial, queriesPerRound);
      expect(trial.seen.sorted, 'results that MongoDB sorted').to.be.above(0);
      expect(trial.seen.withIndex, 'queries that used an index').to.be.above(0);
    });

    it(`give the same groups with TEST_SEED=${seed} TEST_RUNS=1`, async () => {
      const trial = new GroupTrial(seed, await emptied(), nodes, agent);
      await runRounds(trial, groupsPerRound);
      expect(trial.seen.severalPages, 'results with several pages').to.be.above(0);
      expect(trial.seen.filters, 'groups whose rows a filter found').to.be.above(0);
    });
  }
});
