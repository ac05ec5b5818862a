import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { ask, type Answer as HttpAnswer } from '../clients/http-client.ts';
import { Random } from '../protocol/mutations.ts';
import { patiently, until } from '../until.ts';
import { CounterClient, type CounterKind } from './counters.ts';
import type { Answer, Operation, ReadConsistency } from './history.ts';

export interface WorkloadOptions {
  readonly nodes: readonly { readonly port: number; readonly redisPort: number }[];
  readonly partitions: number;
  readonly seed: number;
  /** What its keys and values begin with; no other workload of the topic has the same. */
  readonly name: string;
  /** The log has just lost records, which nodes may not have noticed yet. */
  readonly logIsCut?: boolean;
  /** Most puts are to shared keys, and depend on what the key has. Clients also count. */
  readonly conditional?: boolean;
}

type Plan = Pick<Operation, 'kind' | 'key' | 'value' | 'expected'> & {
  readonly node: number;
  /** What `If-Match` names; undefined: the key must have no value. */
  readonly etag?: string | undefined;
  readonly consistency?: ReadConsistency;
};

const clientCount = 48;
/** Clients pause for up to so long between two requests: the machine is not to be the bottleneck. */
const pauseMsMax = Number(process.env.FAULT_PAUSE_MS ?? 20);
const pauseAfterFailureMs = 50;
/**
 * Keys that all clients use at the same time, replaced by others after so many steps: short histories are checked
 * quickly.
 */
const sharedKeys = 12;
const sharedKeySteps = 25;

const burstSize = 10;
/** All clients use the same few counters, and go on to others after so many bursts. */
const counters = 3;
const counterBursts = 60;
const counterKinds = ['incr', 'incr', 'peek', 'incr', 'get'] as const;

const kinds = [
  ...Array<'burst'>(4).fill('burst'),
  ...Array<'put'>(4).fill('put'),
  ...Array<'delete'>(1).fill('delete'),
  ...Array<'get'>(8).fill('get'),
] as const;
const consistencies = ['linearizable', 'linearizable', 'session', 'local'] as const;

/**
 * Many clients that read and write through several nodes, each with a session of its own, and the history of it. What
 * each client asks for, and of which node, follows from the seed, until a write of it times out.
 */
export class Workload {
  readonly #options: WorkloadOptions;
  readonly #history: Operation[] = [];
  readonly #clients: Promise<void>[];
  /** Nodes, by number, that are asked nothing for now. */
  readonly avoided = new Set<number>();
  readonly #counters = new CounterClient();
  #counterBursts = 0;
  #written = 0;
  #isStopping = false;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.#clients = Array.from({ length: clientCount }, (_, client) => this.#run(client));
  }

  get history(): readonly Operation[] {
    return this.#history;
  }

  /** How many different values have been acknowledged. */
  get written(): number {
    return this.#written;
  }

  /**
   * Resolves once each node has taken a write to each of the partitions, which its own reads see, and answered a
   * linearizable read of it. Of all partitions by default. If clients count, each node must also have taken an
   * increment.
   */
  async isServed(partitions = Array.from({ length: this.#options.partitions }, (_, i) => i)): Promise<void> {
    const wanted = partitions.flatMap((partition) => [`read ${partition}`, `write ${partition}`]);
    await this.eachNode(
      this.#options.conditional ? [...wanted, 'incr ok'] : wanted,
      ({ kind, consistency, outcome, answer }) => {
        if (kind === 'incr') return `incr ${outcome}`;
        if (kind !== 'get') return answer?.isApplied ? `write ${answer.partition}` : undefined;
        return consistency === 'linearizable' && answer ? `read ${answer.partition}` : undefined;
      },
    );
  }

  /** Resolves once each node that is not avoided has done all that is `wanted` for requests called from now on. */
  async eachNode(wanted: readonly string[], name: (operation: Operation) => string | undefined): Promise<void> {
    const nodes = [...this.#options.nodes.keys()].filter((node) => !this.avoided.has(node));
    const missing = new Set(nodes.flatMap((node) => wanted.map((each) => `${node} ${each}`)));
    const sinceUs = nowUs();
    let next = this.#history.length;
    const areAllSeen = (): boolean => {
      for (; next < this.#history.length; next += 1) {
        const operation = this.#history[next]!;
        if (operation.calledUs >= sinceUs) missing.delete(`${operation.node} ${name(operation)}`);
      }
      return missing.size === 0;
    };
    await until(areAllSeen, { ...patiently, what: () => [...missing].join(', ') });
  }

  /** Resolves once so many values have been acknowledged. */
  async writes(count: number): Promise<void> {
    await until(() => this.written >= count, patiently);
  }

  /** Resolves with the history when every request has been answered. */
  async stop(): Promise<readonly Operation[]> {
    this.#isStopping = true;
    await Promise.all(this.#clients);
    this.#counters.close();
    return this.#history;
  }

  async #run(client: number): Promise<void> {
    const { partitions, seed, name } = this.#options;
    const random = new Random(seed * clientCount + client);
    const agent = new Agent({ keepAlive: true });
    /** The highest position that the client has seen of each partition. */
    const session = Array<number>(partitions).fill(0);
    /** The client writes these keys again, as the docs advise after a 504. */
    let unsure: string[] = [];
    for (let step = 0; !this.#isStopping; step += 1) {
      const again = unsure.map((key, i): Plan => {
        return { kind: 'put', node: this.#pickNode(random), key, value: `${name}-${client}-${step}-again-${i}` };
      });
      const plans = again.length > 0 ? again : this.#plan(random, client, step);
      const pauseMs = random.below(pauseMsMax);
      const done = await Promise.all(
        plans.map(async (plan) => {
          if (plan.kind === 'incr' || plan.kind === 'peek') return this.#count(plan, plan.kind, client);
          const isConditional = this.#options.conditional && plan.kind === 'put' && plan.key.includes('-shared-');
          const first =
            isConditional && random.below(4) > 0 ? await this.#expect(plan, this.#pickNode(random), agent) : plan;
          return this.#carryOut(first, client, session, agent);
        }),
      );
      unsure = done.filter(({ kind, isTimedOut }) => kind === 'put' && isTimedOut).map(({ key }) => key);
      await sleep(done.every(({ outcome }) => outcome === 'ok') ? pauseMs : Math.max(pauseMs, pauseAfterFailureMs));
    }
    agent.destroy();
  }

  #pickNode(random: Random): number {
    const count = this.#options.nodes.length;
    let node = random.below(count);
    while (this.avoided.has(node)) node = (node + 1) % count;
    return node;
  }

  /**
   * The put, if the key still has what some node has in memory now, which may know more or less than the one that is
   * asked for the put.
   */
  async #expect(plan: Plan, reader: number, agent: Agent): Promise<Plan> {
    const response = await ask(this.#options.nodes[reader]!, 'GET', `/rpc?key=${plan.key}`, { agent }).catch(() => {});
    if (response?.status === 200) {
      return { ...plan, expected: valueIn(response), etag: response.headers.etag as string };
    }
    return response?.status === 404 ? { ...plan, expected: '' } : plan;
  }

  /**
   * Like any client, a session begins anew when the log has lost what it has seen. Where nothing may be lost, that is a
   * fault.
   */
  #startsOver(response: HttpAnswer | NodeJS.ErrnoException, session: number[]): boolean {
    if (!this.#options.logIsCut || response instanceof Error || response.status !== 409) return false;
    session.fill(0);
    return true;
  }

  async #count(plan: Plan, kind: CounterKind, client: number): Promise<Operation> {
    const calledUs = nowUs();
    const reply = await this.#counters.send(this.#options.nodes[plan.node]!.redisPort, kind, plan.key);
    return this.#note({ ...plan, ...reply, client, calledUs, returnedUs: nowUs(), answer: undefined });
  }

  #note(operation: Operation): Operation {
    const { kind, outcome } = operation;
    if (outcome === 'ok' && (kind === 'put' || kind === 'incr')) this.#written += 1;
    this.#history.push(operation);
    return operation;
  }

  async #carryOut(plan: Plan, client: number, session: number[], agent: Agent): Promise<Operation> {
    // Added partitions leave holes.
    const seen = Array.from(session, (position) => position ?? 0);
    const calledUs = nowUs();
    const response = await ask(this.#options.nodes[plan.node]!, plan.kind.toUpperCase(), targetOf(plan), {
      agent,
      ...(plan.consistency === 'session' && { headers: { 'bitacora-position': positionsOf(seen) } }),
      ...(plan.kind === 'put' && { body: plan.value! }),
      ...(plan.expected !== undefined && {
        headers: plan.etag === undefined ? { 'if-none-match': '*' } : { 'if-match': plan.etag },
      }),
    }).catch((error: NodeJS.ErrnoException) => error);
    const returnedUs = nowUs();
    const outcome = this.#startsOver(response, session) ? 'failed' : outcomeOf(response);
    const answer = outcome === 'ok' ? answerOf(response as HttpAnswer, seen) : undefined;
    const value = plan.kind === 'get' && answer?.offset !== undefined ? valueIn(response as HttpAnswer) : plan.value;
    const { status = 0, text = '' } = response instanceof Error ? {} : response;
    // It was written without regard to the condition.
    const expected = text.includes('condition_unconfirmed') ? undefined : plan.expected;
    const operation = {
      ...plan,
      expected,
      isRefused: status === 412,
      isTimedOut: status === 504,
      value,
      client,
      calledUs,
      returnedUs,
      outcome,
      answer,
    };
    if (answer) session[answer.partition] = Math.max(session[answer.partition] ?? 0, answer.position);
    return this.#note(operation);
  }

  /** One request, or a burst for new keys or for one counter, which nodes send to Kafka in few batches. */
  #plan(random: Random, client: number, step: number): Plan[] {
    const { name } = this.#options;
    const node = this.#pickNode(random);
    const kind = random.pick(kinds);
    const own = `${name}-own-${client}`;
    if (kind === 'burst' && this.#options.conditional) {
      const key = `${name}-counter-${Math.floor(this.#counterBursts++ / counterBursts)}-${random.below(counters)}`;
      return counterKinds.map((each) =>
        each === 'get'
          ? { kind: each, node: this.#pickNode(random), key, value: undefined, consistency: 'linearizable' }
          : { kind: each, node, key, value: undefined },
      );
    }
    if (kind === 'burst') {
      const keys = Array.from({ length: burstSize }, (_, i) => `${own}-${step}-${i}`);
      return keys.map((key) => ({ kind: 'put', node, key, value: `${key}-new` }));
    }
    // Half of them are about the client's own keys, of which some were never written.
    const key =
      random.below(2) === 0
        ? `${name}-shared-${Math.floor(step / sharedKeySteps)}-${random.below(sharedKeys)}`
        : `${own}-${random.below(step + 1)}-${random.below(burstSize)}`;
    if (kind === 'put') return [{ kind, node, key, value: `${name}-${client}-${step}` }];
    if (kind === 'delete') return [{ kind, node, key, value: undefined }];
    return [{ kind, node, key, value: undefined, consistency: random.pick(consistencies) }];
  }
}

function nowUs(): number {
  return Math.round(performance.now() * 1_000);
}

function targetOf({ key, consistency }: Plan): string {
  return consistency === undefined ? `/rpc?key=${key}` : `/rpc?key=${key}&consistency=${consistency}`;
}

function positionsOf(session: readonly number[]): string {
  return session.map((position, partition) => `${partition}:${position}`).join();
}

/** As docs/API.md has it: a write is unknown after 504, 500, or a connection that ended without a response. */
function outcomeOf(response: HttpAnswer | NodeJS.ErrnoException): Operation['outcome'] {
  if (response instanceof Error) return response.code === 'ECONNREFUSED' ? 'failed' : 'unknown';
  const { status, text } = response;
  if (status === 200 || (status === 404 && response.json().code === 'key_not_found')) return 'ok';
  // 408: a node that slept did not get the request in time.
  if (status === 503 || status === 408 || status === 412) return 'failed';
  if (status === 504 || status === 500) return 'unknown';
  throw new Error(`a node answered ${status}: ${text}`);
}

function answerOf(response: HttpAnswer, seen: readonly number[]): Answer {
  const [partition, position] = String(response.headers['bitacora-position']).split(':').map(Number) as [
    number,
    number,
  ];
  const { offset, applied } = response.json() as { offset?: number; applied?: false };
  return { partition, offset, position, seenPosition: seen[partition] ?? 0, isApplied: applied !== false };
}

function valueIn(response: HttpAnswer): string {
  return response.json().value as string;
}
