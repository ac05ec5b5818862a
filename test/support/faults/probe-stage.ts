import { setTimeout as sleep } from 'node:timers/promises';
import { Partitioners, type Producer } from 'kafkajs';
import { kafkajsClient } from '../kafka/client.ts';
import type { Kafka } from '../kafka/kafka.ts';
import { createTopic, freshTopicName } from '../kafka/topics.ts';
import { runCli } from '../nodes/cli-process.ts';
import type { RunningNode } from '../nodes/running-node.ts';
import { until } from '../until.ts';
import { KafkaLink } from './kafka-link.ts';
import { dueRuns, misdatedAnswers, names, type Probe, type Round, type StatusRun, suffers } from './probe-checker.ts';

const nodeCount = 3;
/** Each partition gets some of these keys. */
const counters = [...'abcdefghi'].map((letter) => `count-${letter}`);
const pauseMs = 200;
const statusPauseMs = 1_000;
const boundMs = 500;
/** A client gives up after this long, which is more than the nodes' READ_TIMEOUT_MS. */
const requestTimeoutMs = 4_000;

export interface ProbeStageOptions<N extends RunningNode> {
  readonly kafka: Kafka;
  readonly start: (environment: Record<string, string>) => Promise<N>;
  /** The nodes' READY_LAG_MAX_MS. */
  readonly limitMs: number;
  /** Divides the table, so that this many of the three nodes keep each partition. */
  readonly replicas?: number | undefined;
  readonly environment?: Record<string, string>;
}

/**
 * Three nodes, each with its own link to Kafka. A producer writes past them, so the test knows how old each answer is.
 * A client probes each node, and `bitacora status` runs again and again.
 */
export class ProbeStage<N extends RunningNode = RunningNode> {
  readonly topic = freshTopicName('probes');
  readonly nodes: N[] = [];
  readonly links: KafkaLink[] = [];
  /** Whether the producer pauses. */
  isIdle = false;
  readonly #options: ProbeStageOptions<N>;
  readonly #producer: Producer;
  /** The time at which Kafka acknowledged each step. Step `n` sets all counters to `n`, and adds the key `new-n`. */
  readonly #acknowledgedMs: number[] = [];
  readonly #rounds: Round[] = [];
  readonly #runs: StatusRun[] = [];
  readonly #departed = new Set<N>();
  readonly #loops: Promise<void>[] = [];
  #isOver = false;

  constructor(options: ProbeStageOptions<N>) {
    this.#options = options;
    this.#producer = kafkajsClient(options.kafka).producer({ createPartitioner: Partitioners.DefaultPartitioner });
  }

  /** Starts everything, and resolves when the client is served and `status` says that all is well. */
  async begin(): Promise<void> {
    const { kafka, start, limitMs, replicas, environment } = this.#options;
    await createTopic(kafka, this.topic, { partitions: nodeCount, config: { 'cleanup.policy': 'compact' } });
    await this.#producer.connect();
    await this.#write();
    for (let place = 0; place < nodeCount; place += 1) {
      const link = await KafkaLink.to(kafka);
      this.links.push(link);
      const node = await start({
        BROKER_LIST: link.brokerList,
        KAFKA_TOPIC: this.topic,
        NODENAME: '127.0.0.1',
        READY_LAG_MAX_MS: String(limitMs),
        READ_TIMEOUT_MS: '2000',
        ...(replicas !== undefined && { SHARD: `${place}/${nodeCount}`, REPLICAS: String(replicas) }),
        ...environment,
      });
      this.nodes.push(node);
    }
    await Promise.all(this.nodes.map((node) => node.ready()));
    this.#repeat(pauseMs, async () => this.isIdle || this.#write());
    for (const node of this.nodes) this.#repeat(pauseMs, async () => this.#departed.has(node) || this.#probe(node));
    this.#repeat(statusPauseMs, () => this.#runStatus());
    await this.recovers();
  }

  idOf(place: number): string {
    return `127.0.0.1:${this.nodes[place]!.port}`;
  }

  /** Stops a node in good order. The client leaves it alone, as `status` does. */
  async depart(place: number): Promise<void> {
    this.#departed.add(this.nodes[place]!);
    await this.nodes[place]!.stop();
  }

  /** Waits for a run of `status` that begins after this call and passes the test. */
  statusSays(test: (run: StatusRun) => boolean): Promise<StatusRun> {
    const sinceMs = performance.now();
    const what = () =>
      `${test}; the last status was ${JSON.stringify(this.#runs.at(-1), ['problems', 'problem', 'notes'])}`;
    return until(() => this.#runs.find((run) => run.startMs > sinceMs && test(run)), { what, timeoutMs: 90_000 });
  }

  /** Waits until the node has given an answer that is older than the limit. */
  async answersOld(place: number): Promise<void> {
    const isOld = ({ ageMs }: Probe): boolean => ageMs > this.#options.limitMs;
    await until(() => this.#lastRoundAt(place)?.probes.some(isOld), { what: 'an old answer' });
  }

  /** Waits until `status` says that all is well, and each node serves the client. */
  async recovers(): Promise<void> {
    const { startMs } = await this.statusSays(({ allIsWell }) => allIsWell);
    const isServed = (node: N, place: number): boolean => {
      const round = this.#lastRoundAt(place);
      return this.#departed.has(node) || (round !== undefined && round.sentMs > startMs && !this.#suffers(round));
    };
    const what = () => `all nodes to serve: ${JSON.stringify(this.nodes.map((_, place) => this.#lastRoundAt(place)))}`;
    await until(() => this.nodes.every(isServed), { what });
  }

  /** Lets so many runs of `status` pass, and returns its complaints, and the probes with an error or an age. */
  async complaintsIn(runs: number): Promise<string[]> {
    const sinceMs = performance.now();
    for (let run = 0; run < runs; run += 1) await this.statusSays(() => true);
    const probes = this.#rounds.filter(({ sentMs }) => sentMs > sinceMs).flatMap((round) => round.probes);
    return [
      ...this.#runs.filter(({ startMs, allIsWell }) => startMs > sinceMs && !allIsWell),
      ...probes.filter(({ error, staleMs }) => error !== undefined || staleMs !== undefined),
    ].map((each) => JSON.stringify(each));
  }

  /** Waits until the client has suffered for so long that a run of `status` had to fail. */
  async statusIsDue(): Promise<void> {
    const sinceMs = performance.now();
    const isDue = () => this.#dueRuns.some(({ run }) => run.startMs > sinceMs);
    await until(isDue, { what: 'the client to suffer for long', timeoutMs: 90_000, pause: () => sleep(1_000) });
  }

  /**
   * Returns the promises that were broken so far. In a divided table, a client suffers at healthy nodes too, so
   * `status` may name the node at the place `culprit` instead.
   */
  brokenPromises(culprit?: number): string[] {
    const { limitMs, replicas } = this.#options;
    const instead = replicas === undefined || culprit === undefined ? [] : [this.idOf(culprit)];
    const missed = this.#dueRuns.filter(({ node, run }) => ![node, ...instead].some((each) => names(run, each)));
    return [
      ...misdatedAnswers(this.#rounds, limitMs),
      ...missed.map(
        ({ node, run }) => `status did not name a node that fails: ${node}, ${JSON.stringify(run.problems)}`,
      ),
    ];
  }

  async close(): Promise<void> {
    this.#isOver = true;
    for (const link of this.links) link.mend();
    const ended = await Promise.allSettled([...this.#loops, ...this.nodes.map((node) => node.end())]);
    await this.#producer.disconnect();
    for (const link of this.links) link.stop();
    for (const each of ended) if (each.status === 'rejected') throw each.reason;
  }

  get #dueRuns(): ReturnType<typeof dueRuns> {
    return dueRuns(this.#rounds, this.#runs, this.#options.limitMs);
  }

  #suffers(round: Round): boolean {
    return suffers(round, this.#options.limitMs);
  }

  #lastRoundAt(place: number): Round | undefined {
    return this.#rounds.findLast(({ node }) => node === this.idOf(place));
  }

  #repeat(everyMs: number, step: () => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      for (; !this.#isOver; await sleep(everyMs)) await step();
    };
    const running = loop();
    // `close` reports the failure.
    running.catch(() => {});
    this.#loops.push(running);
  }

  async #write(): Promise<void> {
    const value = String(this.#acknowledgedMs.length);
    await this.#producer.send({
      topic: this.topic,
      messages: [...counters, `new-${value}`].map((key) => ({ key, value })),
    });
    this.#acknowledgedMs.push(performance.now());
  }

  async #runStatus(): Promise<void> {
    const startMs = performance.now();
    const { code, stdout } = await runCli(this.#options.kafka, ['status', '--json', '--cluster-name', this.topic]);
    const { allIsWell, problems, notes } = JSON.parse(stdout.toString());
    this.#runs.push({ startMs, endMs: performance.now(), code, allIsWell, problems, notes });
  }

  async #probe(node: N): Promise<void> {
    const sentMs = performance.now();
    const steps = this.#acknowledgedMs.length;
    const counter = counters[this.#rounds.length % counters.length]!;
    // A node that lacks this key is older than the limit.
    const due = this.#acknowledgedMs.findLastIndex((atMs) => atMs < sentMs - this.#options.limitMs);
    const added = Math.max(0, due);
    const ofCounter = ({ value = '-1' }: Body): number => Number(value) + 1;
    const ofScan = ({ entries = [] }: Body): number =>
      Math.min(...counters.map((key) => ofCounter(entries.find((entry) => entry.key === key) ?? {})));
    const probes = await Promise.all([
      // In a divided table, only the keys of some partitions may be old.
      ...counters.map((key) => this.#ask(node, `/rpc?key=${key}`, ofCounter)),
      this.#ask(node, `/rpc?key=${counter}&maxStaleMs=${boundMs}`, ofCounter, boundMs),
      this.#ask(node, `/rpc?key=${counter}&consistency=linearizable`, ofCounter, 0),
      this.#ask(node, `/rpc?key=new-${added}`, ({ value }) => (value === undefined ? added : steps)),
      this.#ask(node, '/rpc/scan?prefix=count-', ofScan),
      this.#ask(node, `/rpc/scan?prefix=count-&maxStaleMs=${boundMs}`, ofScan, boundMs),
    ]);
    this.#rounds.push({ node: `127.0.0.1:${node.port}`, sentMs, probes });
  }

  /** `firstLacking` returns the first step of the producer that an answer does not show. */
  async #ask(node: N, request: string, firstLacking: (body: Body) => number, boundMs?: number): Promise<Probe> {
    const sentMs = performance.now();
    const asked = { request, sentMs, boundMs, ageMs: 0, staleMs: undefined };
    try {
      const response = await node.fetch(request, { signal: AbortSignal.timeout(requestTimeoutMs) });
      const body = (await response.json()) as Body;
      if (!response.ok && body.code !== 'key_not_found') return { ...asked, error: `${response.status} ${body.code}` };
      const header = response.headers.get('bitacora-stale-ms');
      const ageMs = Math.max(0, sentMs - (this.#acknowledgedMs[firstLacking(body)] ?? sentMs));
      return { ...asked, ageMs, staleMs: header === null ? undefined : Number(header) };
    } catch (error) {
      return { ...asked, error: (error as Error).message };
    }
  }
}

interface Body {
  readonly code?: string;
  readonly key?: string;
  readonly value?: string;
  readonly entries?: readonly Body[];
}
