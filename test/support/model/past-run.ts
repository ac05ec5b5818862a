import { setTimeout as sleep } from 'node:timers/promises';
import { timeHeaders } from '../../../src/store/expiry.ts';
import { abortedTransaction, freshTopicName } from '../kafka/topics.ts';
import { Random } from '../protocol/mutations.ts';
import { Cluster } from './cluster.ts';
import { type PastAnswer, type PastRow, pastAt } from './pasts.ts';
import { type OnBroker, Topic } from './topic.ts';

// The model is what a node has served at each checkpoint. Each answer about the past must equal it, or say that it
// cannot know. On a whole log, only a contradicted time may leave an answer open.

export const pastScenarios = [
  { partitions: 1, spellings: false, misdated: false, loss: '' },
  { partitions: 3, spellings: true, misdated: false, loss: '' },
  { partitions: 2, spellings: true, misdated: true, loss: '' },
  { partitions: 2, spellings: false, misdated: false, loss: 'values' },
  { partitions: 2, spellings: true, misdated: true, loss: 'values' },
  { partitions: 1, spellings: true, misdated: false, loss: 'tombstones' },
  { partitions: 2, spellings: false, misdated: true, loss: 'retention' },
  { partitions: 3, spellings: true, misdated: false, loss: '', shard: true },
  { partitions: 2, spellings: false, misdated: true, loss: 'values', shard: true },
] as const;

type Scenario = (typeof pastScenarios)[number];
/** The number in each row's value, by the row's id. */
type State = ReadonlyMap<number, number | undefined>;

interface Checkpoint {
  readonly position: string;
  readonly time: string;
  readonly state: State;
}

const ids = [...Array(12).keys()];
const rounds = 7;
const hourMs = 3_600_000;

export async function runPast(stage: OnBroker, scenario: Scenario, seed: number): Promise<string[]> {
  const { partitions, spellings, loss } = scenario;
  const settings = {
    ...(loss === 'retention' && { 'cleanup.policy': 'compact,delete', 'retention.ms': '-1' }),
    // Nodes keep tombstones for longer than a run takes, and cannot rely on Kafka keeping them.
    ...(loss === 'tombstones' && { 'delete.retention.ms': '59000' }),
  };
  const topic = await Topic.create(stage, freshTopicName('past'), partitions, settings);
  const formats = { KEY_FORMAT: spellings ? 'json' : 'string', VALUE_FORMAT: 'json' };
  const environment = { BROKER_LIST: stage.broker.brokerList, KAFKA_TOPIC: topic.name, SNAPSHOT_INTERVAL_MS: '0' };
  const cluster = new Cluster({ size: 2, shard: 'shard' in scenario, environment: { ...environment, ...formats } });
  const run = new PastRun(stage, scenario, new Random(seed), topic, cluster);
  try {
    await run.write();
    await run.compare();
    await run.undo();
    return [...run.faults, ...cluster.failures];
  } finally {
    await cluster.remove();
    await topic.remove();
  }
}

class PastRun {
  readonly faults: string[] = [];
  readonly #stage: OnBroker;
  readonly #scenario: Scenario;
  readonly #random: Random;
  readonly #topic: Topic;
  readonly #cluster: Cluster;
  readonly #checkpoints: Checkpoint[] = [];
  #n = 0;

  constructor(stage: OnBroker, scenario: Scenario, random: Random, topic: Topic, cluster: Cluster) {
    this.#stage = stage;
    this.#scenario = scenario;
    this.#random = random;
    this.#topic = topic;
    this.#cluster = cluster;
  }

  async write(): Promise<void> {
    await this.#anchor();
    await this.#cluster.start([0, 1]);
    for (let round = 0; round < rounds; round += 1) {
      for (let i = 0; i < 9; i += 1) await this.#writeOne(this.#random.pick(ids));
      await this.#checkpoint();
      if (round === 3 && this.#scenario.loss !== '') await this.#lose();
    }
  }

  async compare(): Promise<void> {
    const all = this.#checkpoints;
    let known = 0;
    for (const [i, since] of all.entries()) {
      for (const form of ['position', 'time'] as const) {
        for (const id of ids) known += Number(await this.#compareRow(id, since, form));
        for (const until of all.slice(i + 1)) await this.#compareDiff(since, until, form);
      }
    }
    if (known < ids.length) this.faults.push(`only ${known} answers were known, which shows too little`);
  }

  /** Undoes the last rounds, while a client of the other node writes some rows. */
  async undo(): Promise<void> {
    const { loss } = this.#scenario;
    const since = this.#random.pick(this.#checkpoints.slice(1, -1));
    const until = this.#checkpoints.at(-1)!;
    const doors = this.#cluster.doors(0);
    const range = { since: since.position, until: until.position };
    const { result: plan } = await pastAt(doors, 'undo', range);
    const consent = loss === '' && { deleteAdded: true, ifRecords: plan.earlierRecords };
    const later = new Map<number, number | undefined>();
    let isUndoing = true;
    const undoing = pastAt(doors, 'undo', { ...range, ...consent, write: true }).finally(() => (isUndoing = false));
    do {
      const id = this.#random.below(4);
      later.set(id, await this.#writeAtNode(1, id));
    } while (isUndoing);
    const { rows, result, detail } = await undoing;
    if (result === undefined) return void this.faults.push(`the undo has failed: ${detail}`);
    const state = await this.#state();
    for (const id of ids) {
      const { action = 'unlisted' } = rows.find((row) => this.#idOf(row) === id) ?? {};
      const isPutBack = loss === '' || ['restore', 'delete'].includes(action);
      const expected = later.has(id) ? later.get(id) : (isPutBack ? since : until).state.get(id);
      if (state.get(id) !== expected) {
        this.faults.push(
          `after an undo since ${since.position}, row ${id} (${action}) has ${state.get(id)}, not ${expected}`,
        );
      }
    }
  }

  async #compareRow(id: number, at: Checkpoint, form: 'position' | 'time'): Promise<boolean> {
    const query = { key: this.#keyOf(id), asOf: at[form] };
    const { text } = await this.#cluster.doors(0).http('GET', '/rpc/past', { query });
    const { value, code } = JSON.parse(text);
    const isContradicted = text.includes('contradict');
    if (isContradicted ? this.#scenario.misdated : code === 'past_unknown' && this.#scenario.loss !== '') return false;
    const isRight = !isContradicted && value?.n === at.state.get(id) && (value || code === 'key_not_found');
    if (!isRight) {
      this.faults.push(`row ${id} had ${at.state.get(id)} at ${at.position}, but ${at[form]} gives ${text}`);
    }
    return true;
  }

  async #compareDiff(since: Checkpoint, until: Checkpoint, form: 'position' | 'time'): Promise<void> {
    const { loss, misdated } = this.#scenario;
    const answer = await pastAt(this.#cluster.doors(1), 'diff', { since: since[form], until: until[form] });
    const fault = (what: string) =>
      this.faults.push(`the diff from ${since.position} to ${until.position} by ${form} ${what}`);
    if (answer.result === undefined) return void fault(`has failed: ${answer.detail}`);
    const says = (...codes: string[]): boolean => answer.result.notes.some(({ code }) => codes.includes(code));
    if (says('contradicted')) return void (misdated || fault('is contradicted'));
    if (loss === '' && (answer.result.hasLostRecords || says('unknown', 'changes_lost', 'keys_lost'))) {
      fault('has doubts');
    }
    for (const id of ids) {
      const before = since.state.get(id);
      const after = until.state.get(id);
      const row = answer.rows.find((each) => this.#idOf(each) === id);
      const mayLack = says('changes_lost', 'keys_lost') || (says('traceless') && answer.result.hasLostRecords);
      if (row === undefined ? before === after || mayLack : isRight(row, answer, before, after)) continue;
      fault(`has ${JSON.stringify(row)} for row ${id}, which went from ${before} to ${after}`);
    }
  }

  /** Gives each partition a record with the right time, which no later record replaces. */
  async #anchor(): Promise<void> {
    const all = [...Array(this.#scenario.partitions).keys()];
    await this.#topic.produce(all.map((partition) => ({ partition, key: this.#keyOf(100 + partition), value: '{}' })));
  }

  async #writeOne(id: number): Promise<void> {
    const random = this.#random;
    const { partitions, misdated } = this.#scenario;
    const choice = random.below(10);
    if (choice < 3) return void (await this.#writeAtNode(random.below(2), id));
    const expiresAtMs = random.pick([undefined, undefined, undefined, Date.now() + hourMs, Date.now() - 2 * hourMs]);
    const offMs = misdated ? random.pick([0, 0, 0, 0, 0, 0, 0, 0, -hourMs, hourMs / 2]) : 0;
    const isDeletion = random.below(4) === 0;
    const record = {
      key: this.#keyOf(id, random.below(3) === 0),
      value: isDeletion ? null : JSON.stringify({ n: this.#next() }),
      partition: id % 2 === 0 ? random.below(partitions) : 0,
      timestamp: String(Date.now() + offMs),
      headers: expiresAtMs === undefined || isDeletion ? {} : { [timeHeaders.expiresAt]: String(expiresAtMs) },
    };
    if (choice === 3 && random.below(3) === 0) await abortedTransaction(this.#stage.broker, this.#topic.name, [record]);
    else await this.#topic.produce([record]);
    // A node's write beats only the records that the node has read.
    await this.#cluster.catchUp();
  }

  /** Sets or deletes a row, and returns its new number. */
  async #writeAtNode(number: number, id: number): Promise<number | undefined> {
    const n = this.#random.below(3) === 0 ? undefined : this.#next();
    const request = { query: { key: this.#keyOf(id) }, ...(n !== undefined && { body: { n } }) };
    await this.#cluster.doors(number).ok(n === undefined ? 'DELETE' : 'PUT', '/rpc', request);
    return n;
  }

  async #checkpoint(): Promise<void> {
    const state = await this.#state();
    const position = (await this.#topic.read()).map((end, partition) => `${partition}:${end}`).join();
    await sleep(3);
    this.#checkpoints.push({ position, time: new Date().toISOString(), state });
    await sleep(3);
  }

  async #lose(): Promise<void> {
    const { loss } = this.#scenario;
    const topic = this.#topic;
    await this.#cluster.stop();
    const ends = await topic.read();
    if (loss === 'values') await topic.compactValues(this.#random.below(2));
    if (loss === 'tombstones') await topic.compact();
    if (loss === 'retention') await topic.deleteBefore(ends.map((end, partition) => (partition === 0 ? 0 : end >> 1)));
    await this.#anchor();
    await this.#cluster.start([0, 1]);
  }

  async #state(): Promise<State> {
    const query = { consistency: 'linearizable' };
    type Page = { entries: (PastRow & { value: { n: number } })[] };
    const { entries } = await this.#cluster.doors(0).ok<Page>('GET', '/rpc/scan', { query });
    return new Map(entries.map((entry) => [this.#idOf(entry), entry.value.n]));
  }

  #next(): number {
    this.#n += 1;
    return this.#n;
  }

  #keyOf(id: number, isOtherSpelling = false): string {
    if (!this.#scenario.spellings) return String(id);
    return isOtherSpelling ? `{"b":0,"id":${id}}` : `{"id":${id},"b":0}`;
  }

  #idOf({ key }: PastRow): number {
    return this.#scenario.spellings ? JSON.parse(key).id : Number(key);
  }
}

function isRight(row: PastRow, { result }: PastAnswer, before: number | undefined, after: number | undefined): boolean {
  if (row.change === 'unknown') return true;
  const isBeforeOpen = row.unproven === true && result.hasLostRecords;
  return (isBeforeOpen || row.before?.value.n === before) && row.after?.value.n === after;
}
