import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { KafkaCluster } from '../kafka/cluster.ts';
import { addPartitions, freshTopicName, rawRecords } from '../kafka/topics.ts';
import { NodeProcess } from '../node-process.ts';
import { brokenPromises, type LogRecord, type NodeState } from './checker.ts';
import { noteCheckedWrites } from './fault-run.ts';
import type { Operation } from './history.ts';
import { notLinearizable } from './porcupine.ts';
import { Workload, type WorkloadOptions } from './workload.ts';

const nodeCount = 3;
const partitionsAtFirst = 3;
const retryMs = 100;

export interface StageOptions {
  readonly cluster: KafkaCluster;
  readonly seed: number;
  readonly environment?: Record<string, string>;
  /** Each node keeps two thirds of the topic. */
  readonly isSharded?: boolean;
}

/** Three nodes over a new topic of a cluster, a workload through them, and the check of what they promise. */
export class Stage {
  readonly cluster: KafkaCluster;
  readonly topic = freshTopicName('faults');
  readonly nodes: NodeProcess[] = [];
  /** Promises that a test has seen broken itself, told with those that the check finds. */
  readonly broken: string[] = [];
  readonly #options: StageOptions;
  readonly #workloads: Workload[] = [];
  #partitions = partitionsAtFirst;
  #started = 0;
  /** The environment that only this node has. */
  readonly #own = new WeakMap<NodeProcess, Record<string, string>>();

  private constructor(options: StageOptions) {
    this.cluster = options.cluster;
    this.#options = options;
  }

  static async set(options: StageOptions): Promise<Stage> {
    const stage = new Stage(options);
    // It creates the topics.
    await stage.startNode();
    await Promise.all([stage.startNode(), stage.startNode()]);
    await stage.cluster.inSync(stage.topic);
    return stage;
  }

  async startNode(own = this.#nextShard()): Promise<NodeProcess> {
    const node = await NodeProcess.start({
      BROKER_LIST: this.cluster.brokerList,
      KAFKA_TOPIC: this.topic,
      KAFKA_PARTITIONS: String(partitionsAtFirst),
      ...this.#options.environment,
      ...own,
    });
    this.#own.set(node, own);
    this.nodes.push(node);
    return node.ready();
  }

  #nextShard(): Record<string, string> {
    const place = this.#started++ % nodeCount;
    return this.#options.isSharded ? { SHARD: `${place}/${nodeCount}` } : {};
  }

  /** Kills a node. After a while, another one takes its place, and its port. */
  async replaceNode(place: number, afterMs: number): Promise<void> {
    const killed = this.nodes[place]!;
    await killed.kill();
    await sleep(afterMs);
    const ports = { API_PORT: String(killed.port), AVRO_PORT: String(killed.avroPort) };
    const node = await this.startNode({ ...this.#own.get(killed), ...ports });
    this.nodes.splice(this.nodes.indexOf(node), 1);
    this.nodes[place] = node;
  }

  /** By default through the first three nodes. With odd seeds, most writes are conditional. */
  startWorkload(options: Partial<Pick<WorkloadOptions, 'logIsCut' | 'conditional' | 'nodes'>> = {}): Workload {
    const nodes = this.nodes.slice(0, nodeCount);
    const number = this.#workloads.length + 1;
    const workload = new Workload({
      conditional: this.#options.seed % 2 === 1,
      nodes,
      ...options,
      partitions: this.#partitions,
      seed: this.#options.seed + number,
      name: `w${number}`,
    });
    this.#workloads.push(workload);
    return workload;
  }

  /** All that was asked so far, by all workloads. */
  get history(): Operation[] {
    return this.#workloads.flatMap((workload) => workload.history);
  }

  /**
   * Resolves when all nodes know the new partitions, which later workloads use too. No workload may run: the check does not know keys
   * that are in several partitions.
   */
  async addPartitions(count: number): Promise<void> {
    this.#partitions += count;
    await addPartitions(this.cluster, this.topic, this.#partitions);
    const isKnown = async (node: NodeProcess) => {
      const { partitions } = await node.status();
      const held = this.#options.isSharded ? Math.floor((2 * this.#partitions) / nodeCount) : this.#partitions;
      return partitions.length >= held;
    };
    await Promise.all(this.nodes.map((node) => node.until(() => isKnown(node))));
  }

  /** Deletes the topic and creates an empty one of the same name. */
  async recreateTopic(): Promise<void> {
    const { topic } = this;
    await this.cluster.admin((admin) => admin.deleteTopics({ topics: [topic] }));
    const configEntries = [{ name: 'cleanup.policy', value: 'compact' }];
    const create = () =>
      this.cluster.admin((admin) =>
        admin.createTopics({
          topics: [{ topic, numPartitions: partitionsAtFirst, configEntries }],
          waitForLeaders: false,
        }),
      );
    // It exists until the brokers have forgotten it.
    while (!(await create())) await sleep(retryMs);
    await this.cluster.inSync(topic);
  }

  /** What the nodes promised in `history` and did not keep, as this topic and their memory show. */
  async brokenPromises(history: readonly Operation[]): Promise<string[]> {
    return (await this.#check(history)).broken;
  }

  async expectKept(history: readonly Operation[]): Promise<void> {
    const { broken, log } = await this.#check(history);
    noteCheckedWrites(history.filter(({ kind, outcome }) => kind !== 'get' && outcome === 'ok').length);
    if (broken.length === 0) return;
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-broken-'));
    const write = (name: string, values: readonly object[]) =>
      writeFile(join(folder, `${name}.jsonl`), values.map((value) => `${JSON.stringify(value)}\n`).join(''));
    await write('history', history);
    await write('log', log);
    for (const [i, { output }] of this.nodes.entries()) await writeFile(join(folder, `node-${i}.txt`), output);
    throw new Error(`${broken.join('\n')}\nThe evidence is in ${folder}`);
  }

  async close(): Promise<void> {
    await Promise.all(this.#workloads.map((workload) => workload.stop()));
    await Promise.all(this.nodes.map((node) => node.kill()));
  }

  async #check(history: readonly Operation[]): Promise<{ broken: string[]; log: LogRecord[] }> {
    const nodes = await Promise.all(this.nodes.map(stateOf));
    const log = await this.#readLog();
    const broken = [...this.broken, ...brokenPromises({ history, log, nodes }), ...(await notLinearizable(history))];
    return { broken, log };
  }

  async #readLog(): Promise<LogRecord[]> {
    await this.cluster.inSync(this.topic);
    const records = await rawRecords(this.cluster, this.topic);
    // What nodes write for each other is no client's.
    return records
      .filter(({ key }) => !String(key).startsWith('\0bitacora/'))
      .map(({ partition, offset, key, value }) => ({
        partition,
        offset: Number(offset),
        key: String(key),
        value: value && String(value),
      }));
  }
}

interface ScanPage {
  readonly entries: readonly { readonly key: string; readonly value: string; readonly offset: number }[];
  readonly after?: string;
  readonly position: string;
}

/** Everything in the node's memory, of one moment: read again where a write came between two pages. */
async function stateOf(node: NodeProcess): Promise<NodeState> {
  for (;;) {
    const entries = new Map<string, { offset: number; value: string }>();
    const positions = new Set<string>();
    for (let after = ''; ; ) {
      const page = await scan(node, after);
      positions.add(page.position);
      for (const { key, value, offset } of page.entries) entries.set(key, { value, offset });
      if (page.after === undefined) break;
      after = page.after;
    }
    if (positions.size > 1) continue;
    const position = [...positions][0]!.split(',').map((text) => Number(text.split(':')[1]));
    return { name: `the node at ${node.port}`, positions: position, entries };
  }
}

async function scan(node: NodeProcess, after: string): Promise<ScanPage> {
  let page: ScanPage | undefined;
  await node.until(async () => {
    const from = after === '' ? '' : `&after=${after}`;
    const response = await node.fetch(`/rpc/scan?limit=10000&consistency=linearizable${from}`);
    if (response.ok) page = (await response.json()) as ScanPage;
    return response.ok;
  });
  return page!;
}
