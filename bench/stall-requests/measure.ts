import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type ScriptedRegistry, scriptedRegistry } from '../../test/support/fakes/scripted-registry.ts';
import { freePort } from '../../test/support/kafka/ports.ts';
import { NodeProcess } from '../../test/support/nodes/node-process.ts';
import type { Measure } from '../bench.ts';
import { avroInputs } from './avro-inputs.ts';
import { Clients } from './clients.ts';
import { httpInputs } from './http-inputs.ts';
import { type Input, type Setup, schemasOf, setups } from './input.ts';
import { redisInputs } from './redis-inputs.ts';

interface Figures {
  readonly pauseMs: number;
  readonly peakMb: number;
}

interface Surroundings {
  readonly brokerList: string;
  readonly folder: string;
  readonly registry: ScriptedRegistry;
  readonly profileFolder: string | undefined;
}

const program = fileURLToPath(new URL('../../dist/cli.js', import.meta.url));
const probe = new URL('probe.mjs', import.meta.url).href;
const pauseMsMax = 100;
/** A script may run for a second. */
const scriptPauseMsMax = 1_100;
/** After this time the node is killed, and the next input gets a new one. */
const patienceMs = 10_000;

const inputs: readonly Input[] = Object.entries({ HTTP: httpInputs, Avro: avroInputs, Redis: redisInputs }).flatMap(
  ([door, all]) => all.map((input) => ({ ...input, name: `${door} ${input.name} (${input.setup})` })),
);

/** Sends each input whose name matches to a node, and returns its longest pause and its peak of memory. */
export async function measureRequests(names: RegExp, profileFolder: string | undefined): Promise<Measure[]> {
  const chosen = inputs.filter(({ name }) => names.test(name));
  if (chosen.length === 0) throw new Error(`No input matches ${names}:\n${inputs.map(({ name }) => name).join('\n')}`);
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-bench-stall-'));
  const registry = await scriptedRegistry();
  const port = await freePort();
  // The broker has its own process, so that its memory does not count.
  const broker = await NodeProcess.start({ BROKER_PORT: String(port), DATA_DIR: join(folder, 'broker') }, ['broker']);
  const surroundings = { brokerList: `127.0.0.1:${port}`, folder, registry, profileFolder };
  const measures: Measure[] = [];
  let node: MeasuredNode | undefined;
  try {
    for (const setup of Object.keys(setups) as Setup[]) {
      for (const input of chosen.filter((each) => each.setup === setup)) {
        node ??= await MeasuredNode.start(setup, `stall-${measures.length}`, surroundings);
        const { outcome, pauseMs, peakMb } = await node.measure(input, `k${measures.length}-`);
        const aim = { atMost: input.name.includes('script') ? scriptPauseMsMax : pauseMsMax };
        measures.push(
          { what: `${input.name}${outcome}: pause`, unit: 'ms', rounds: [pauseMs], aim },
          { what: `${input.name}: memory`, unit: 'MB', rounds: [peakMb] },
        );
        if (node.isLost) node = undefined;
      }
      await node?.stop();
      node = undefined;
    }
    return measures;
  } finally {
    await Promise.all([node?.stop(), broker.kill(), registry.stop()]);
    await rm(folder, { recursive: true });
  }
}

/** The built program with a heap of 512 MiB and `probe.mjs`. */
class MeasuredNode {
  /** It has crashed or hung, and its process has ended. */
  isLost = false;
  readonly #process: NodeProcess;
  readonly #clients: Clients;
  readonly #isProfiled: boolean;

  private constructor(process: NodeProcess, redisPort: number, isProfiled: boolean) {
    this.#process = process;
    this.#clients = new Clients({ http: process.port, avro: process.avroPort, redis: redisPort });
    this.#isProfiled = isProfiled;
  }

  static async start(
    setup: Setup,
    topic: string,
    { brokerList, folder, registry, profileFolder }: Surroundings,
  ): Promise<MeasuredNode> {
    Object.assign(registry.answers, schemasOf(topic));
    const redisPort = await freePort();
    const environment = {
      BROKER_LIST: brokerList,
      KAFKA_TOPIC: topic,
      DATA_DIR: join(folder, topic),
      REDIS_PORT: String(redisPort),
      ...(setup === 'registry' && { SCHEMA_REGISTRY_URL: registry.url }),
      ...setups[setup],
    };
    const profiling = profileFolder === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${profileFolder}`];
    const flags = ['--max-old-space-size=512', '--expose-gc', '--import', probe, ...profiling];
    const process = await NodeProcess.start(environment, [], { program: [...flags, program] });
    return new MeasuredNode(await process.ready(), redisPort, profileFolder !== undefined);
  }

  /** `outcome` is empty if the request has succeeded. */
  async measure(input: Input, key: string): Promise<Figures & { readonly outcome: string }> {
    let sentAtMs = performance.now();
    const measuring = async (): Promise<Figures & { readonly outcome: string }> => {
      await input.prepare?.(this.#clients, key);
      await this.#figures();
      sentAtMs = performance.now();
      const outcome = await input.send(this.#clients, key).then(
        () => '',
        (error: Error) => `, refused with ${error.message}`,
      );
      return { ...(await this.#figures()), outcome };
    };
    const patience = new AbortController();
    try {
      const hanging = delay(patienceMs, undefined, patience).then(() => Promise.reject(new Error('no response')));
      return await Promise.race([measuring(), hanging]);
    } catch (error) {
      this.isLost = true;
      await this.#process.kill();
      const reason = /heap out of memory/.exec(this.#process.output)?.[0] ?? (error as Error).message.split('\n')[0];
      return { outcome: `, FAILED: ${reason}`, pauseMs: performance.now() - sentAtMs, peakMb: Number.NaN };
    } finally {
      patience.abort();
    }
  }

  /** Only a node that stops in good order writes its profile. */
  async stop(): Promise<void> {
    await (this.#isProfiled ? this.#process.stop() : this.#process.kill());
  }

  /** The figures since the last call. */
  async #figures(): Promise<Figures> {
    const node = this.#process;
    const from = node.output.length;
    const line = (): string | undefined => /^stall (.*)\n/m.exec(node.output.slice(from))?.[1];
    if (!this.isLost) process.kill(node.pid, 'SIGUSR2');
    await node.until(async () => line() !== undefined);
    return JSON.parse(line()!) as Figures;
  }
}
