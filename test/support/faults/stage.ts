import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { timeHeaders } from '../../../src/store/expiry.ts';
import { shortWayShare } from '../judges/short-way.ts';
import type { KafkaCluster } from '../kafka/cluster.ts';
import { freePort } from '../kafka/ports.ts';
import { addPartitions, freshTopicName, rawRecords } from '../kafka/topics.ts';
import { NodeProcess } from '../nodes/node-process.ts';
import type { Build } from '../nodes/release.ts';
import { patiently, until } from '../until.ts';
import { brokenPromises, type LogRecord, type NodeState } from './checker.ts';
import { noteCheckedWrites } from './fault-run.ts';
import { isWrite, type Operation } from './history.ts';
import { notLinearizable } from './porcupine.ts';
import { Workload, type WorkloadOptions } from './workload.ts';

const nodeCount = 3;
const partitionsAtFirst = 3;

export interface StageOptions {
  readonly cluster: KafkaCluster;
  readonly seed: number;
  readonly environment?: Record<string, string>;
  /** Each node keeps two thirds of the topic. */
  readonly isSharded?: boolean;
  /** Whether clients use conditions and counters. By default they do with odd seeds. */
  readonly conditional?: boolean;
  /** What nodes run in place of the built program. */
  readonly program?: readonly string[] | undefined;
  /** One of the first three nodes runs this release. It needs a whole table, because no peer serves it. */
  readonly release?: Build | undefined;
}

export type StageNode = NodeProcess & { readonly redisPort: number; readonly program: StageOptions['program'] };

/** Three nodes over a new topic of a cluster, a workload through them, and the check of what they promise. */
export class Stage {
  readonly cluster: KafkaCluster;
  readonly topic = freshTopicName('faults');
  readonly nodes: StageNode[] = [];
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
    const start = (place: number) =>
      stage.startNode(undefined, place === options.seed % nodeCount ? options.release?.program : undefined);
    // It creates the topics.
    await start(0);
    await Promise.all([start(1), start(2)]);
    await stage.cluster.inSync(stage.topic);
    return stage;
  }

  async startNode(own = this.nextShard(), program = this.#options.program): Promise<StageNode> {
    const redisPort = Number(own.REDIS_PORT ?? (await freePort()));
    const environment = {
      REDIS_PORT: String(redisPort),
      BROKER_LIST: this.cluster.brokerList,
      KAFKA_TOPIC: this.topic,
      KAFKA_PARTITIONS: String(partitionsAtFirst),
      ...this.#options.environment,
      ...own,
    };
    const node = Object.assign(await NodeProcess.start(environment, [], { program }), { redisPort, program });
    this.#own.set(node, own);
    this.nodes.push(node);
    return node.ready();
  }

  /** The environment that gives a further node its part of the table. */
  nextShard(): Record<string, string> {
    const place = this.#started++ % nodeCount;
    return this.#options.isSharded ? { SHARD: `${place}/${nodeCount}` } : {};
  }

  /** Kills a node. After a while, another one takes its place, and its port. */
  async replaceNode(place: number, afterMs: number): Promise<void> {
    const killed = this.nodes[place]!;
    await killed.kill();
    await sleep(afterMs);
    const ports = {
      API_PORT: String(killed.port),
      AVRO_PORT: String(killed.avroPort),
      REDIS_PORT: String(killed.redisPort),
    };
    const node = await this.startNode({ ...this.#own.get(killed), ...ports });
    this.nodes.splice(this.nodes.indexOf(node), 1);
    this.nodes[place] = node;
  }

  /** By default through the first three nodes. */
  startWorkload(options: Partial<Pick<WorkloadOptions, 'logIsCut' | 'conditional' | 'nodes'>> = {}): Workload {
    const nodes = this.nodes.slice(0, nodeCount);
    const number = this.#workloads.length + 1;
    const workload = new Workload({
      conditional: this.#isConditional,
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

  /** The numbers of all partitions. */
  get partitions(): number[] {
    return [...Array(this.#partitions).keys()];
  }

  /**
   * Resolves when all nodes know the new partitions. A workload may only run meanwhile if the table has owners: other
   * nodes do not change to the new homes at the same moment.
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
    await until(create, patiently);
    await this.cluster.inSync(topic);
  }

  /** What the nodes promised in `history` and did not keep, as this topic and their memory show. */
  async brokenPromises(history: readonly Operation[]): Promise<string[]> {
    return (await this.#check(history)).broken;
  }

  async expectKept(history: readonly Operation[]): Promise<void> {
    const { broken, log } = await this.#check(history);
    noteCheckedWrites(history.filter((each) => isWrite(each) && each.outcome === 'ok').length);
    if (broken.length === 0) return this.#expectShortWay();
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-broken-'));
    const write = (name: string, values: readonly object[]) =>
      writeFile(join(folder, `${name}.jsonl`), values.map((value) => `${JSON.stringify(value)}\n`).join(''));
    await write('history', history);
    await write('log', log);
    for (const [i, { output }] of this.nodes.entries()) await writeFile(join(folder, `node-${i}.txt`), output);
    throw new Error(`${broken.join('\n')}\nThe evidence is in ${folder}`);
  }

  async close(): Promise<void> {
    // Clients that wait for a frozen node end only with it.
    const stopped = this.#workloads.map((workload) => workload.stop());
    await Promise.allSettled([...stopped, ...this.nodes.map((node) => node.kill())]);
  }

  get #isConditional(): boolean {
    return this.#options.conditional ?? this.#options.seed % 2 === 1;
  }

  async #check(history: readonly Operation[]): Promise<{ broken: string[]; log: LogRecord[] }> {
    const nodes = await Promise.all(this.nodes.map(stateOf));
    const records = await this.#readLog();
    const log = records.filter(({ key }) => !key.startsWith('\0bitacora/'));
    const hasTickets = this.#options.isSharded || this.#isConditional;
    const broken = [
      ...this.broken,
      ...brokenPromises({ history, log, nodes, hasTickets }),
      ...(await notLinearizable([...history, ...lastReads(history, nodes[0]!)])),
    ];
    if (log.length < records.length) {
      broken.push(`the topic has ${records.length - log.length} records that nodes wrote for each other`);
    }
    return { broken, log };
  }

  /** Throws unless the workload has tested the short way, which real clients take. */
  async #expectShortWay(): Promise<void> {
    const { release } = this.#options;
    const nodes = this.nodes.filter(({ program }) => release === undefined || program !== release.program);
    const metrics = await Promise.all(nodes.map(async (node) => (await node.fetch('/metrics')).text()));
    const share = shortWayShare(metrics.join('\n'));
    if (share < 0.9) throw new Error(`Only ${share} of the requests at /rpc took the short way.`);
  }

  async #readLog(): Promise<LogRecord[]> {
    await this.cluster.inSync(this.topic);
    const records = await rawRecords(this.cluster, this.topic);
    return records.map(({ partition, offset, key, value, headers, timestampMs }) => ({
      partition,
      offset: Number(offset),
      key: String(key),
      value: value && String(value),
      timeMs: Number(String(headers[timeHeaders.asOf] ?? timestampMs)),
    }));
  }
}

/** What the node has in the end, as a linearizable read of each key after all other operations. */
function lastReads(history: readonly Operation[], { entries }: NodeState): Operation[] {
  const calledUs = history.reduce((lastUs, { returnedUs }) => Math.max(lastUs, returnedUs), 0) + 1;
  return [...new Set(history.map(({ key }) => key))].map((key) => ({
    kind: 'get',
    consistency: 'linearizable',
    client: 0,
    node: 0,
    key,
    value: entries.get(key)?.value,
    calledUs,
    returnedUs: calledUs,
    outcome: 'ok',
    answer: undefined,
  }));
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
