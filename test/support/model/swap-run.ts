import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadRecord } from '../../../src/kafka/side-topic.ts';
import type { Kafka } from '../kafka/kafka.ts';
import { freePort } from '../kafka/ports.ts';
import { createTopic, produceRaw, rawRecords } from '../kafka/topics.ts';
import { NodeProcess } from '../nodes/node-process.ts';
import { Random } from '../protocol/mutations.ts';
import { until } from '../until.ts';
import { shuffled } from './seeds.ts';
import type { Stage } from './stage.ts';
import { noteProgress } from './stalls.ts';
import { SwapHistory } from './swap-history.ts';

export interface SwapScenario {
  /** Whether nodes find each other by a list, and not by heartbeats. */
  readonly peers: boolean;
}

const numbers = [0, 1, 2];
const kinds = ['restart', 'kill', 'freeze'] as const;
const compacted = { config: { 'cleanup.policy': 'compact' } };
const probeEveryMs = 120;
/** The longest outlasts a node's membership. */
const awayMs = [0, 1_500, 7_000];
const settleWithinMs = 60_000;

/** Swaps a table at three nodes and swaps it back, with a fault at each step. Returns what has gone wrong. */
export async function runSwap({ broker }: Stage, { peers }: SwapScenario, seed: number): Promise<readonly string[]> {
  const run = new SwapRun(broker, seed);
  const { history } = run;
  const old = `swap-${seed}-old`;
  const fresh = `swap-${seed}-new`;
  const mark = (state: 'started' | 'finished') => produceRaw(broker, `${fresh}-members`, [loadRecord(state)]);
  const beginLoad = async (): Promise<void> => {
    await createTopic(broker, `${fresh}-members`, compacted);
    await mark('started');
    await createTopic(broker, fresh, compacted);
    await produceRaw(broker, fresh, [{ key: 'first', value: 'row' }]);
  };
  const endLoad = async (): Promise<void> => {
    await produceRaw(broker, fresh, [{ key: 'last', value: 'row' }]);
    await mark('finished');
  };
  try {
    await createTopic(broker, old, compacted);
    await produceRaw(broker, old, [{ key: 'last', value: 'row' }]);
    await run.start(old, peers);
    await run.change(old, fresh, [beginLoad, endLoad]);
    await run.change(fresh, old, []);
    for (const [topic, keys] of structuredClone(history.written)) {
      const stored = new Set((await rawRecords(broker, topic)).map(({ key }) => String(key)));
      for (const key of keys) if (!stored.has(key)) history.faults.add(`${topic} lacks an acknowledged write`);
    }
  } catch (error) {
    history.faults.add(`the run has stopped: ${(error as Error).stack}\n${await run.states()}`);
  } finally {
    await run.end();
  }
  return history.faults.size === 0 ? [] : [...history.faults, history.events.join('\n')];
}

class SwapRun {
  readonly history = new SwapHistory();
  readonly #kafka: Kafka;
  readonly #seed: number;
  readonly #random: Random;
  readonly #folder = mkdtempSync(join(tmpdir(), 'bitacora-swaps-'));
  readonly #environments: Record<string, string>[] = [];
  readonly #nodes: NodeProcess[] = [];
  readonly #files: string[] = [];
  #steps = 0;
  #probing: NodeJS.Timeout | undefined;

  constructor(kafka: Kafka, seed: number) {
    this.#kafka = kafka;
    this.#seed = seed;
    this.#random = new Random(seed);
  }

  async start(topic: string, hasList: boolean): Promise<void> {
    const ports = [await freePort(), await freePort(), await freePort()];
    for (const number of numbers) {
      this.#environments.push({
        BROKER_LIST: this.#kafka.brokerList,
        CONFIG_FILE: join(this.#folder, `${number}.json`),
        DATA_DIR: this.#folder,
        SNAPSHOT_INTERVAL_MS: '60000',
        API_PORT: String(ports[number]),
        AVRO_PORT: String(await freePort()),
        ...(hasList && { PEERS: ports.map((port) => `127.0.0.1:${port}`).join() }),
      });
      this.#configure(number, topic);
      await this.#launch(number);
    }
    this.#probing = setInterval(() => {
      for (const [number, node] of this.#nodes.entries()) this.history.probe(number, node);
    }, probeEveryMs);
    await this.#settle(topic);
  }

  /** The first node gets the new file before the steps of the load, and the others after them. */
  async change(from: string, to: string, load: readonly (() => Promise<void>)[]): Promise<void> {
    const [first, ...others] = shuffled(this.#random, numbers).map((number) => async () => this.#configure(number, to));
    const steps = [first!, ...load, ...others];
    // A node that has the new file starts with the old one at most once, or nobody could tell which of them is meant.
    const backAt = this.#random.below(steps.length);
    for (const [i, step] of steps.entries()) await this.#underFault(step, to, i === backAt ? from : undefined);
    for (const number of numbers) this.#configure(number, to);
    await this.#settle(to);
  }

  async states(): Promise<string> {
    const all = this.#nodes.map(async (node) => JSON.stringify(await node.tables().catch(String)));
    return (await Promise.all(all)).join('\n');
  }

  async end(): Promise<void> {
    clearInterval(this.#probing);
    await Promise.all(this.#nodes.map((node) => node.kill()));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /** Over nine seeds, each step has each kind of fault at each node. */
  async #underFault(step: () => Promise<void>, to: string, back: string | undefined): Promise<void> {
    const choice = this.#seed + 4 * this.#steps;
    this.#steps += 1;
    noteProgress();
    const number = choice % 3;
    const kind = kinds[Math.floor(choice / 3) % 3]!;
    const node = this.#nodes[number]!;
    this.#note(`${kind} node ${number}`);
    if (kind === 'freeze') node.pause();
    else await (kind === 'kill' ? node.kill() : node.stop());
    await step();
    await sleep(this.#random.pick(awayMs));
    if (back !== undefined && kind !== 'freeze') this.#configure(number, back);
    else if (this.#random.below(2) === 0) this.#configure(number, to);
    this.#note(`node ${number} is back`);
    if (kind === 'freeze') node.resume();
    else await this.#launch(number);
    await sleep(this.#random.pick([300, 3_500]));
  }

  #configure(number: number, topic: string): void {
    if (this.#files[number] === topic) return;
    if (this.#files[number] !== undefined) this.history.changing(number, topic);
    this.#files[number] = topic;
    this.#note(`the file of node ${number} names ${topic}`);
    const path = this.#environments[number]!.CONFIG_FILE!;
    // The table is written all the time, so each swap undoes writes.
    const acceptLossOf = `swap-${this.#seed}-${topic.endsWith('old') ? 'new' : 'old'}`;
    const tables = { rows: { topic, acceptLossOf } };
    writeFileSync(`${path}.new`, JSON.stringify({ clusterName: `swap-${this.#seed}`, tables }));
    renameSync(`${path}.new`, path);
  }

  async #launch(number: number): Promise<void> {
    const node = await NodeProcess.start(this.#environments[number]!);
    this.#nodes[number] = node;
    await node.live();
  }

  async #settle(topic: string): Promise<void> {
    const sinceMs = performance.now();
    const takesWrites = (number: number): boolean => {
      const last = this.history.lastWrites.get(number);
      return last?.topic === topic && last.sentMs > sinceMs;
    };
    await until(() => numbers.every(takesWrites), {
      what: `all nodes to take writes to ${topic}`,
      timeoutMs: settleWithinMs,
    });
  }

  #note(event: string): void {
    this.history.events.push(`${(performance.now() / 1_000).toFixed(1)} s: ${event}`);
  }
}
