import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { NodeProcess } from '../test/support/nodes/node-process.ts';
import { patiently, until } from '../test/support/until.ts';
import type { Figure, Rounds } from './figures.ts';
import { type HttpAddress, send } from './support/http-request.ts';

/** Puts a program under load for about this long, and returns the operations in a second. */
export type Load = (durationMs: number, report?: LoadReport) => Promise<number>;

/** Further facts about one run, which a load fills in if it knows them. */
export interface LoadReport {
  /** Counts all requests, also those that the rate leaves out. */
  requests?: number;
  /** The servers' processor time for a key. */
  processorUs?: number;
}

interface Timing {
  readonly warmUpMs: number;
  readonly roundMs: number;
  readonly rounds: number;
}

/** V8 needs some seconds to optimize the code that serves a request. */
const usualTiming: Timing = { warmUpMs: 4_000, roundMs: 2_000, rounds: 3 };
const quickRounds = 2;
const quickMs = 200;
const quickDivisor = 100;
const readyPollMs = 10;

/** Gives one benchmark its sizes, its rounds and its nodes, and cleans up after it. */
export class Stage {
  /** All benchmarks of a run share this Kafka. */
  readonly kafka: Kafka;
  /** A quick run has tiny sizes and short rounds. It shows only that the benchmark works. */
  readonly isQuick: boolean;
  /** The benchmark adds the version of each peer that it starts. */
  readonly versions: Record<string, string> = {};
  readonly #folder = mkdtempSync(join(tmpdir(), 'bitacora-bench-'));
  readonly #stops: (() => unknown)[] = [() => rmSync(this.#folder, { recursive: true })];

  constructor(kafka: Kafka, isQuick: boolean) {
    this.kafka = kafka;
    this.isQuick = isQuick;
  }

  size(full: number): number {
    return this.isQuick ? Math.ceil(full / quickDivisor) : full;
  }

  /** Returns a path in the benchmark's temporary folder, and writes `content` there if it is given. */
  file(name: string, content?: string): string {
    const path = join(this.#folder, name);
    if (content !== undefined) writeFileSync(path, content);
    return path;
  }

  /** Calls `stop` after the benchmark, before everything that was deferred earlier. */
  defer(stop: () => unknown): void {
    this.#stops.push(stop);
  }

  async end(): Promise<void> {
    for (const stop of this.#stops.reverse()) await Promise.resolve().then(stop).catch(console.error);
  }

  /** Starts `dist/cli.js`, and returns once it is ready. Without `BROKER_PORT`, the node uses the shared Kafka. */
  async startNode(environment: Record<string, string>): Promise<NodeProcess> {
    const broker = 'BROKER_PORT' in environment ? {} : { BROKER_LIST: this.kafka.brokerList };
    const { BITACORA_PACK } = process.env;
    const usual = {
      DATA_DIR: this.file('data'),
      READ_THREADS: '0',
      READ_TIMEOUT_MS: '300000',
      ...(BITACORA_PACK && { BITACORA_PACK }),
    };
    const node = await NodeProcess.start({ ...broker, ...usual, ...environment });
    this.defer(() => node.kill());
    const ended = node.exited.then(() => Promise.reject(new Error(`the node has ended:\n${node.output}`)));
    const isReady = (): Promise<boolean> =>
      send(addressOf(node, environment), { method: 'HEAD', path: '/health/ready' }).then(
        () => true,
        () => false,
      );
    const waiting = { ...patiently, what: 'the node to be ready', pause: () => sleep(readyPollMs) };
    await until(() => Promise.race([ended, isReady()]), waiting);
    return node;
  }

  /**
   * Measures the programs in turn, and returns each one's results. Every second round reverses the order, so that a
   * machine that gets slower meanwhile harms no program more than the others.
   */
  async alternate<Name extends string, T>(
    programs: Readonly<Record<Name, () => Promise<T>>>,
    rounds = 3,
  ): Promise<Record<Name, T[]>> {
    const names = Object.keys(programs) as Name[];
    const results = Object.fromEntries(names.map((name) => [name, [] as T[]])) as Record<Name, T[]>;
    for (let round = 0; round < (this.isQuick ? Math.min(rounds, quickRounds) : rounds); round += 1) {
      for (const name of round % 2 === 0 ? names : names.toReversed()) results[name].push(await programs[name]());
    }
    return results;
  }

  /** Warms each program up, and then measures their rates in turn. */
  async rates(what: string, loads: Readonly<Record<string, Load>> & { readonly bitacora: Load }): Promise<Figure> {
    return (await this.ratesTogether({ [what]: loads }, usualTiming))[0]!;
  }

  /** Measures several figures in the same rounds, so that they can also be compared with each other. */
  async ratesTogether(figures: Record<string, Record<string, Load>>, timing: Timing): Promise<Figure[]> {
    const programs: Record<string, () => Promise<LoadReport & { perSecond: number }>> = {};
    for (const [what, loads] of Object.entries(figures)) {
      for (const [name, load] of Object.entries(loads)) {
        await load(this.isQuick ? quickMs : timing.warmUpMs);
        programs[`${what}: ${name}`] = async () => {
          const report: LoadReport = {};
          const perSecond = await load(this.isQuick ? quickMs : timing.roundMs, report);
          return { ...report, perSecond };
        };
      }
    }
    const results = await this.alternate(programs, timing.rounds);
    return Object.entries(figures).map(([what, loads]) => {
      const roundsOf = (fact: 'perSecond' | 'processorUs'): Rounds => {
        const all = Object.keys(loads).map((name) => [name, results[`${what}: ${name}`]!.map((each) => each[fact])]);
        return Object.fromEntries(all);
      };
      const processorUs = roundsOf('processorUs');
      const hasTimes = processorUs.bitacora[0] !== undefined;
      return { what, unit: 'a second', rounds: roundsOf('perSecond'), ...(hasTimes && { processorUs }) };
    });
  }
}

export function addressOf(
  { url, port }: NodeProcess,
  { API_TLS_CERT_FILE: cert }: Record<string, string>,
): HttpAddress {
  return cert === undefined ? { url } : { url: `https://127.0.0.1:${port}`, ca: readFileSync(cert, 'utf8') };
}

export async function timed<T>(work: () => Promise<T>): Promise<{ result: T; ms: number }> {
  const startedMs = performance.now();
  const result = await work();
  return { result, ms: performance.now() - startedMs };
}

/** Returns the time that `work` takes. The check of its result is not part of that time. */
export async function checkedMs<T>(work: () => Promise<T>, check: (result: T) => unknown): Promise<number> {
  const { result, ms } = await timed(work);
  await check(result);
  return ms;
}

export function inWords(count: number): string {
  return count >= 1_000_000 ? `${count / 1_000_000} million` : count.toLocaleString('en-US');
}
