// Clients race for new rows through three nodes, each request in another spelling of the row's key.

import type { Kafka } from '../kafka/kafka.ts';
import { freePort } from '../kafka/ports.ts';
import { createTopic, freshTopicName } from '../kafka/topics.ts';
import { Doors } from '../model/doors.ts';
import type { Build } from '../nodes/release.ts';
import { patientWithPeers, type RunningNode } from '../nodes/running-node.ts';
import { Random } from '../protocol/mutations.ts';
import { until } from '../until.ts';
import type { Operation } from './history.ts';

export interface SpelledLoad {
  readonly kafka: Kafka;
  /** The program of each node. */
  readonly builds: readonly Build[];
  readonly partitions: number;
  readonly rows: number;
  readonly seed: number;
  /** The spellings that clients use, as indexes into `spellings`. By default they use all. */
  readonly used?: readonly number[];
}

export interface SpelledHistory {
  readonly history: readonly Operation[];
  /** The errors of the requests that got no result. */
  readonly errors: readonly string[];
}

/** The nodes agree on the first spelling. */
const spellings = [
  (shop: string, item: number) => `{"shop":"${shop}","item":${item}}`,
  (shop: string, item: number) => `{"item":${item},"shop":"${shop}"}`,
  (shop: string, item: number) => `{"shop": "${shop}", "item": ${item}.0}`,
];
const clientsPerNode = 2;
const requestsPerRow = 5;

type Result = Pick<Operation, 'value' | 'isRefused'>;
type Intended = Pick<Operation, 'kind' | 'consistency' | 'value' | 'expected'>;

const nowUs = (): number => Math.round(performance.now() * 1_000);

class Client {
  readonly history: Operation[] = [];
  readonly errors: string[] = [];
  readonly #doors: Doors;
  readonly #number: number;
  readonly #random: Random;
  readonly #used: readonly number[];

  constructor(doors: Doors, number: number, { seed, used = [...spellings.keys()] }: SpelledLoad) {
    this.#doors = doors;
    this.#number = number;
    this.#random = new Random(seed * 100 + number);
    this.#used = used;
  }

  /** Creates the row if it can, and then changes, deletes and creates it again. */
  async useRow(item: number): Promise<void> {
    const row = spellings[0]!('s', item);
    const key = (): string => spellings[this.#random.pick(this.#used)]!('s', item);
    for (let request = 0; request < requestsPerRow; request += 1) {
      const value = `${this.#number}-${item}-${request}`;
      const choice = request === 0 ? 0 : this.#random.below(6);
      if (choice < 2) await this.#note(row, { kind: 'put', value, expected: '' }, () => this.#create(key(), value));
      else if (choice === 2) await this.#note(row, { kind: 'put', value }, () => this.#set(key(), value));
      else await this.#change(row, key, choice === 3 ? undefined : value);
    }
  }

  async count(item: number): Promise<void> {
    const shop = 's-counter-';
    for (let request = 0; request < requestsPerRow; request += 1) {
      const key = spellings[this.#random.pick(this.#used)]!(shop, item);
      await this.#note(spellings[0]!(shop, item), { kind: 'incr', value: undefined }, async () => ({
        value: String(await this.#doors.redis.incr(key)),
      }));
    }
  }

  async #create(key: string, value: string): Promise<Result> {
    if (this.#random.below(2) === 0) {
      return { value, isRefused: (await this.#doors.redis.set(key, value, 'NX')) === null };
    }
    return this.#writeIf(key, value, { 'If-None-Match': '*' });
  }

  async #set(key: string, value: string): Promise<Result> {
    await this.#doors.redis.set(key, value);
    return { value };
  }

  /** Reads the row, and writes or deletes it if it still has that version. */
  async #change(row: string, key: () => string, value: string | undefined): Promise<void> {
    let etag = '';
    const read = await this.#note(row, { kind: 'get', consistency: 'linearizable', value: undefined }, async () => {
      const query = { key: key(), consistency: 'linearizable' };
      const { status, headers, text } = await this.#doors.http('GET', '/rpc', { query });
      if (status !== 200 && status !== 404) throw new Error(text);
      etag = headers.etag!;
      return { value: JSON.parse(text).value };
    });
    if (read?.value === undefined) return;
    const intended = { kind: value === undefined ? 'delete' : 'put', value, expected: read.value } as const;
    await this.#note(row, intended, () => this.#writeIf(key(), value, { 'If-Match': etag }));
  }

  async #writeIf(key: string, value: string | undefined, headers: Record<string, string>): Promise<Result> {
    const method = value === undefined ? 'DELETE' : 'PUT';
    const { status, text } = await this.#doors.http(method, '/rpc', { query: { key, value }, headers });
    if (status !== 200 && status !== 412) throw new Error(text);
    return { value, isRefused: status === 412 };
  }

  async #note(key: string, intended: Intended, send: () => Promise<Result>): Promise<Result | undefined> {
    const calledUs = nowUs();
    const result = await send().catch((error: unknown) => void this.errors.push(`${intended.kind} ${key}: ${error}`));
    const who = { client: this.#number, node: Math.floor(this.#number / clientsPerNode), answer: undefined };
    const outcome = result === undefined ? 'unknown' : 'ok';
    this.history.push({ ...intended, ...result, ...who, key, calledUs, returnedUs: nowUs(), outcome });
    return result;
  }
}

/** Starts the nodes on a new topic, runs the load, and stops them. */
export async function runSpelledLoad(load: SpelledLoad): Promise<SpelledHistory> {
  const { kafka, builds, partitions, rows } = load;
  const topic = freshTopicName('spelled');
  await createTopic(kafka, topic, { partitions, config: { 'cleanup.policy': 'compact' } });
  const nodes: RunningNode[] = [];
  const doors: Doors[] = [];
  try {
    for (const build of builds) {
      const redis = await freePort();
      const formats = { KEY_FORMAT: 'json', VALUE_FORMAT: 'string' };
      const place = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, REDIS_PORT: String(redis) };
      const node = await build.start({ ...patientWithPeers, ...formats, ...place });
      nodes.push(node);
      await node.ready();
      for (let i = 0; i < clientsPerNode; i += 1) {
        doors.push(new Doors({ http: node.port, avro: node.avroPort, redis }, undefined));
      }
    }
    for (const node of nodes) {
      const peers = () => node.metric('bitacora_cluster_members', 'state="reachable"');
      await until(async () => (await peers()) === builds.length - 1, { what: 'the nodes to meet' });
    }
    const first = { query: { key: spellings[0]!('first', 0), value: 'v' }, headers: { 'If-None-Match': '*' } };
    await doors[0]!.ok('PUT', '/rpc', first);
    const clients = doors.map((each, number) => new Client(each, number, load));
    for (let item = 1; item <= rows; item += 1) {
      await Promise.all(clients.map((client) => client.useRow(item)));
      await Promise.all(clients.map((client) => client.count(item)));
    }
    return { history: clients.flatMap(({ history }) => history), errors: clients.flatMap(({ errors }) => errors) };
  } finally {
    await Promise.all(doors.map((each) => each.close()));
    await Promise.all(nodes.map((node) => node.end()));
  }
}
