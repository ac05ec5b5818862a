import type { TopicDescription } from '../kafka/log.ts';
import { areDifferent, type Origin } from '../kafka/origin.ts';
import type { Clock } from '../runtime/clock.ts';
import { BitacoraError, hasCode } from '../runtime/errors.ts';
import { canonicalHostPort } from '../runtime/host-port.ts';
import type {
  Peer as AskedPeer,
  CallOutcome,
  Holder,
  HolderAnswer,
  HolderQuestion,
  OwnerCall,
  PeerCopy,
  PeerQuestion,
  ReportAnswer,
} from '../table/peers.ts';
import { Breaker } from './breaker.ts';
import { type Health, type NamedTable, parseHealth, placementIn } from './health.ts';
import { encodeQuestion, parseHeld } from './holder-calls.ts';
import { answersBytesMax, encodeKeys, inRequests, parseAnswers } from './lookup-calls.ts';
import { sha256 } from './owner-calls.ts';
import { OwnerRequests } from './owner-requests.ts';
import { parseAnswer, type RawAnswer, type Refusal } from './peer-answer.ts';
import { PeerHttp, type PeerRequest, PeerRequestError, type RequestFault, urlOf } from './peer-http.ts';
import { isServed, protocol } from './protocol.ts';
import { signatureOf, signatureScheme } from './signature.ts';

/**
 * A health report with the time on the peer's clock. `dateMs` is in milliseconds since the epoch, or NaN if the
 * response has no date.
 */
type TimedHealth = Health & { readonly dateMs: number };

/**
 * Whether a peer responds. It is `misaddressed` if another node responds at its address, `foreign` if it uses another
 * Kafka, and `unknown` until the first check has ended.
 */
export type Reach = 'unknown' | 'reachable' | 'unreachable' | 'misaddressed' | 'foreign';

/** The outcome of a request for a key. `breaker_open` means that the request was not sent. */
export type RequestOutcome = 'answered' | Refusal | RequestFault | 'breaker_open';

/** This node's tables by their topics. A table knows the ids of its topic once Kafka has answered. */
export type OwnTables = ReadonlyMap<string, { readonly replica: { readonly topic: Origin | undefined } }>;

export interface PeerOptions {
  /**
   * The time limit of each request for a key, including its wait in the queue. Health checks have the same limit, but
   * at least one second.
   */
  readonly timeoutMs: number;
  readonly valueBytesMax: number;
  /** Whether nodes speak TLS. */
  readonly tls: boolean | undefined;
  /** CLUSTER_SECRET, which signs the requests to the peer. Health checks are not signed. */
  readonly secret: string | undefined;
  readonly clock: Clock;
  readonly tables?: (() => OwnTables) | undefined;
  readonly onOutcome: (outcome: RequestOutcome) => void;
  /** Called when the peer has reported its health. */
  readonly onHealth?: () => void;
  /** Called when the peer stops responding, with the reason in `trouble`, and when it responds again. */
  readonly onReachChange: (trouble: string | undefined) => void;
}

/**
 * Each kind of request has its own connections to a peer and its own queue, so that it never waits behind a slower
 * kind.
 */
type Lane = 'health' | 'lookups' | 'batches' | 'writes' | 'scans' | 'queries';

/**
 * A request for more keys than this uses the connections for batches, so that it does not delay small look-ups. Queries
 * and scans send such requests.
 */
const lookupKeysMax = 8;
export const healthEveryMs = 2_000;
export const healthTimeoutMsMin = 1_000;
/**
 * The shortest pause after a health check before `checkEarly` starts another. Requests that wait for a peer call
 * `checkEarly`, and many of them would otherwise flood the peer with checks.
 */
const healthPauseMsMin = 100;
/**
 * Extra time to receive an error that the peer sends at the deadline, such as `write_outcome_unknown` or
 * `query_too_slow`.
 */
const answerGraceMs = 1_000;
/**
 * The room for a JSON error, such as that for a missing key, in the response to a look-up. The response's size limit is
 * the larger of this and the size limit of a value.
 */
const problemBytesMax = 16 * 1024;
/**
 * The bytes allowed for the values and metadata in a holder's response. The response may also have one value of the
 * largest size. If the question has `valueBytesMax`, it may have that much more, or a second value of the largest size,
 * whichever is larger.
 */
const heldBytesMax = 16 * 1024 * 1024;
const groupsBytesMax = 64 * 1024 * 1024;

/** Another node, with its connections, its health and its circuit breaker. */
export class Peer implements AskedPeer {
  readonly id: string;
  reach: Reach = 'unknown';
  /** The peer's last health report. `seenAtMs` is the time of its arrival, in milliseconds since the epoch. */
  health: Health | undefined;
  seenAtMs: number | undefined;
  /**
   * When this node asked for the last health report, on the monotonic clock. The peer measured the report's ages later.
   */
  askedAtMs = 0;
  /** How far this node's clock is ahead of the peer's; NaN if unknown. */
  clockAheadMs = Number.NaN;
  readonly #options: PeerOptions;
  readonly #lanes: Readonly<Record<Lane, PeerHttp>>;
  readonly #healthTimeoutMs: number;
  readonly #breaker = new Breaker();
  readonly #writes: OwnerRequests;
  #cancelCheck: () => void = () => {};
  /** When the last check ended; undefined while one is in progress, and before the first. */
  #checkedAtMs: number | undefined;
  #checking: Promise<void> | undefined;
  #isClosed = false;
  /** The tables of the last health report, by their topics. */
  #byTopic: ReadonlyMap<string, NamedTable> = new Map();

  constructor(id: string, options: PeerOptions) {
    this.id = id;
    this.#options = options;
    this.#healthTimeoutMs = Math.max(options.timeoutMs, healthTimeoutMsMin);
    const lane = (): PeerHttp => new PeerHttp(urlOf(id, options.tls), this.#healthTimeoutMs, options.clock);
    this.#lanes = { health: lane(), lookups: lane(), batches: lane(), writes: lane(), scans: lane(), queries: lane() };
    this.#writes = new OwnerRequests({
      clock: options.clock,
      valueBytesMax: options.valueBytesMax,
      post: (topic, { timeoutMs, bodyBytesMax, onBytes }, body) => {
        const request = this.#post('/rpc/cluster', topic, body, bodyBytesMax);
        return this.#lanes.writes.send({ ...request, timeoutMs: timeoutMs + answerGraceMs, isWrite: true, onBytes });
      },
    });
  }

  /**
   * Whether look-ups skip this peer, because its circuit breaker is open or it fails its health checks. Asking 200 dead
   * peers would add 200 ms to each read of a missing key.
   */
  get isLeftAlone(): boolean {
    if (this.reach !== 'reachable' && this.reach !== 'unknown') return true;
    return !this.#breaker.allows(this.#options.clock.monotonicMs());
  }

  /**
   * Ranks how likely the peer is to know a key: 3 if it is ready, 2 if it responds, 1 if it has not been checked yet,
   * and otherwise 0.
   */
  get chance(): number {
    if (this.reach === 'reachable') return this.health?.ready ? 3 : 2;
    return this.reach === 'unknown' ? 1 : 0;
  }

  /**
   * Whether the peer can own this partition of the topic. The peer need not be ready: one that lags behind Kafka counts
   * too.
   */
  canWrite(topic: string, partition: number): boolean {
    const { health } = this;
    const isServing = this.reach === 'reachable' && health?.state === 'serving' && this.has(topic);
    return (
      isServing &&
      !health.readOnly &&
      this.#byTopic.get(topic)?.refuses !== 'read_only' &&
      placementIn(health, topic).holds(partition)
    );
  }

  /** Whether the peer serves this node, and reads this topic and not merely another topic of the same name. */
  has(topic: string): boolean {
    const own = this.#options.tables?.().get(topic)?.replica.topic;
    return (
      isServed(this.health?.protocol) && this.health!.tables.has(topic) && !areDifferent(this.#byTopic.get(topic), own)
    );
  }

  /** Describes the peer as a holder of the topic. Returns undefined if it answers no question about the topic. */
  asHolder(topic: string): Holder | undefined {
    const { id, health } = this;
    const held = health?.held?.get(topic);
    if (health === undefined || !this.has(topic) || held === undefined) return undefined;
    const ageMs = (health.byTopic?.get(topic) ?? []).reduce(
      (most, { ageMs = Number.POSITIVE_INFINITY }) => Math.max(most, ageMs),
      0,
    );
    const isLeftAlone = (): boolean => this.isLeftAlone;
    return {
      id,
      placement: placementIn(health, topic),
      strayMark: held.strayMark,
      ageMs: health.state === 'draining' ? Number.POSITIVE_INFINITY : ageMs,
      isBuilding: held.isBuilding,
      get isLeftAlone() {
        return isLeftAlone();
      },
      hold: (question) => this.hold(question),
    };
  }

  /**
   * Returns the peer's position and age in each partition of the topic. The list is empty unless the peer is reachable,
   * is ready, and reads from the same Kafka cluster.
   */
  copiesOf({ topic, topicId, clusterId }: TopicDescription): PeerCopy[] {
    const { id: node, health, askedAtMs: reportedAtMs } = this;
    const table = this.#byTopic.get(topic);
    if (this.reach !== 'reachable' || !health?.ready || table === undefined || table.clusterId !== clusterId) return [];
    const isReplaced = topicId !== undefined && table.topicId !== undefined && table.topicId !== topicId;
    return (health.byTopic?.get(topic) ?? []).flatMap(({ partition, position, ageMs }) => {
      if (ageMs === undefined) return [];
      const times = { reportedAtMs, currentAtMs: reportedAtMs - ageMs };
      return { node, partition, position: isReplaced ? Number.POSITIVE_INFINITY : position, ...times };
    });
  }

  get isFailing(): boolean {
    return this.#breaker.isOpen;
  }

  /** Asks the peer for the keys, and passes its answers to `report`. Several keys share a request. */
  ask(question: PeerQuestion, report: ReportAnswer): void {
    for (const places of inRequests(question.keys)) {
      if (places.length > 1) void this.#askTogether(question, places, report);
      else this.#askEach(question, places, report);
    }
  }

  #askEach(question: PeerQuestion, places: readonly number[], report: ReportAnswer): void {
    const { topic, keys } = question;
    const bodyBytesMax = Math.max(this.#options.valueBytesMax, problemBytesMax);
    for (const place of places) {
      const target = this.#signed('/rpc/cluster', topic, `key=${percentEncode(keys[place]!)}`);
      const request = { ...target, accept: 'application/octet-stream', bodyBytesMax };
      void this.#lookUp(request, topic, (raw) => parseAnswer(raw, question)).then((answer) => report(answer, [place]));
    }
  }

  async #askTogether(whole: PeerQuestion, places: readonly number[], report: ReportAnswer): Promise<void> {
    const question = { ...whole, keys: places.map((place) => whole.keys[place]!) };
    const request = this.#post('/rpc/cluster/look-ups', question.topic, encodeKeys(question.keys), answersBytesMax);
    const answers = await this.#lookUp(request, question.topic, (raw) => parseAnswers(raw, question));
    if (answers === undefined) return report(undefined, places);
    const { absence, values } = answers;
    if (values.size === 0 && answers.skipped.length === 0) return report(absence, places);
    const skipped = new Set(answers.skipped);
    for (const [i, value] of values) report({ ...absence, value }, [places[i]!]);
    const absent = places.filter((_, i) => !values.has(i) && !skipped.has(i));
    report(absence, absent);
    const alone = answers.skipped.map((i) => places[i]!);
    this.#askEach(whole, alone, report);
  }

  /**
   * Sends a request for keys, and tells the circuit breaker and the metrics how it went. Resolves with undefined if
   * there is no usable answer.
   */
  async #lookUp<Answer extends object>(
    request: Omit<PeerRequest, 'timeoutMs'>,
    topic: string,
    parse: (raw: RawAnswer) => Answer | Refusal,
  ): Promise<Answer | undefined> {
    const { timeoutMs, clock, onOutcome } = this.#options;
    const breaker = this.#breaker;
    const sentAtMs = clock.monotonicMs();
    if (!breaker.begins(sentAtMs)) {
      onOutcome('breaker_open');
      return undefined;
    }
    try {
      const answer = parse(await this.#lanes.lookups.send({ ...request, timeoutMs }));
      const isRefusal = typeof answer === 'string';
      onOutcome(isRefusal ? answer : 'answered');
      // A peer that answers "unavailable" still works, so the breaker counts no failure.
      if (isRefusal && answer !== 'unavailable') breaker.failed(clock.monotonicMs(), sentAtMs);
      else breaker.succeeded();
      return isRefusal ? undefined : answer;
    } catch (error) {
      const { fault = 'failed', head } = error instanceof PeerRequestError ? error : {};
      onOutcome(fault);
      // If the response was too large, `head` has its status and headers. Parse them with an empty body. If they are
      // those of a node's answer, the peer works and only its value is too large, so the peer's circuit breaker counts
      // a success.
      const isNode = head !== undefined && typeof parseAnswer({ ...head, body: empty }, { topic }) === 'object';
      if (isNode) breaker.succeeded();
      // `overloaded` means that this node's own queue is full, which does not count as a failure of the peer. But if
      // the circuit breaker is open, this was its one trial request. The breaker allows no further request until it
      // gets the trial's outcome, so report a failure then.
      else if (fault !== 'overloaded' || breaker.isOpen) breaker.failed(clock.monotonicMs(), sentAtMs);
      return undefined;
    }
  }

  /**
   * Forwards operations to the peer. If the peer fails its health checks meanwhile, this stops waiting and reports the
   * outcomes as unknown.
   */
  async write(call: OwnerCall): Promise<readonly CallOutcome[] | 'unsent'> {
    const outcomes = await this.#writes.write(call);
    const isLeaving = outcomes !== 'unsent' && outcomes.some((each) => hasCode(each, 'shutting_down'));
    // Mark the peer as draining now, because the next health check may be two seconds away.
    if (isLeaving && this.health !== undefined) this.health = { ...this.health, state: 'draining', ready: false };
    return outcomes;
  }

  async hold(question: HolderQuestion): Promise<HolderAnswer | BitacoraError | undefined> {
    const { valueBytesMax, onOutcome } = this.#options;
    const isLarge = question.kind === 'feed' || (question.kind === 'query' && question.query.group !== undefined);
    const askedBytes = question.valueBytesMax === undefined ? 0 : Math.max(question.valueBytesMax, valueBytesMax);
    const bytesMax = isLarge ? groupsBytesMax : heldBytesMax + valueBytesMax + askedBytes;
    const post = (timeoutMs: number) =>
      this.#post('/rpc/cluster/keys', question.topic, encodeQuestion({ ...question, timeoutMs }), bytesMax);
    const { timeoutMs } = question;
    const request = { ...post(timeoutMs), timeoutMs, graceMs: answerGraceMs, afterWait: post };
    try {
      const raw = await this.#lanes[laneOf(question)].send(request);
      const answer = parseHeld(raw, question);
      if (answer !== undefined) onOutcome('answered');
      else onOutcome(raw.status === 401 ? 'unauthorized' : raw.status === 200 ? 'malformed' : 'unavailable');
      return answer;
    } catch (error) {
      if (!(error instanceof PeerRequestError)) throw error;
      onOutcome(error.fault);
      return question.kind === 'query' ? this.#tooSlow(error, timeoutMs) : undefined;
    }
  }

  /**
   * Returns `query_too_slow` if a query to a reachable peer timed out or never left the queue. Returns undefined after
   * any other fault.
   */
  #tooSlow({ fault, isSent }: PeerRequestError, timeoutMs: number): BitacoraError | undefined {
    if (this.reach !== 'reachable') return undefined;
    if (fault !== 'overloaded' && !(fault === 'timeout' && isSent)) return undefined;
    const what = isSent
      ? `The query did not end within ${timeoutMs} ms at node ${this.id}.`
      : `The query did not get its turn at node ${this.id}, because too many other queries were ahead of it.`;
    const advice = 'Send fewer queries at a time, make them faster with an index, or raise READ_TIMEOUT_MS.';
    return new BitacoraError('query_too_slow', `${what} ${advice}`);
  }

  #post(at: string, topic: string, body: Buffer, bodyBytesMax: number) {
    // The signature covers only the path, so the path includes a hash of the body.
    const parameters = `protocol=${protocol}&sha256=${sha256(body)}`;
    return { ...this.#signed(at, topic, parameters), accept: 'application/json', body, bodyBytesMax };
  }

  #signed(at: string, topic: string, parameter: string): Pick<PeerRequest, 'path' | 'authorization'> {
    const { secret, clock } = this.#options;
    const path = `${at}?table=${topic.slice(topic.indexOf('/') + 1)}&${parameter}`;
    const authorization = secret && `${signatureScheme} ${signatureOf({ to: this.id, path }, secret, clock.nowMs())}`;
    return { path, authorization };
  }

  /** Starts to check the peer's health every two seconds. */
  watch(): void {
    void this.#check();
  }

  /** Checks the peer's health now, unless it has just been checked. */
  checkEarly(): void {
    if (this.#isClosed || this.#checkedAtMs === undefined) return;
    if (this.#options.clock.monotonicMs() - this.#checkedAtMs < healthPauseMsMin) return;
    void this.#check();
  }

  /** Refreshes `health` and `reach`. Resolves after a health check that began after this call. */
  async checkAnew(): Promise<void> {
    await this.#checking;
    if (this.#isClosed) return;
    await (this.#checkedAtMs === undefined && this.#checking !== undefined ? this.#checking : this.#check());
  }

  /**
   * Resolves when the forwarded requests in progress have ended. A peer that shuts down gracefully still answers them.
   */
  answered(): Promise<void> {
    return this.#writes.answered();
  }

  /** Stops the health checks, closes all connections, and fails the requests in progress. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelCheck();
    await Promise.all(Object.values(this.#lanes).map((lane) => lane.close()));
  }

  #check(): Promise<void> {
    this.#cancelCheck();
    this.#checking = this.#askHealth();
    return this.#checking;
  }

  async #askHealth(): Promise<void> {
    const { clock } = this.#options;
    this.#checkedAtMs = undefined;
    const askedAtMs = clock.monotonicMs();
    try {
      const { dateMs, ...health } = await this.#askTwice();
      if (canonicalHostPort(health.node) !== this.id) {
        this.#setReach('misaddressed', `node ${health.node} answers there`);
      } else if (usesOtherKafka(health, this.#options.tables?.())) {
        this.health = undefined;
        this.#setReach(
          'foreign',
          'it uses another Kafka; give the nodes of each Kafka their own PEERS or ZooKeeper path',
        );
        this.#options.onHealth?.();
      } else {
        this.health = health;
        this.askedAtMs = askedAtMs;
        this.#byTopic = new Map([...(health.named?.values() ?? [])].map((table) => [table.topic, table]));
        this.seenAtMs = clock.nowMs();
        this.clockAheadMs = this.seenAtMs - dateMs;
        this.#breaker.revived(clock.monotonicMs());
        this.#setReach('reachable');
        this.#options.onHealth?.();
      }
    } catch (error) {
      this.#setReach('unreachable', (error as PeerRequestError).message);
    }
    this.#checkedAtMs = clock.monotonicMs();
    if (!this.#isClosed) this.#cancelCheck = clock.after(healthEveryMs, () => void this.#check());
  }

  /**
   * Fetches the peer's health, and retries once unless the peer is already unreachable. A single request may fail just
   * because a machine is busy, or because an idle connection was closed.
   */
  async #askTwice(): Promise<TimedHealth> {
    try {
      return await askHealth(this.#lanes.health, this.#healthTimeoutMs);
    } catch (error) {
      if (this.reach === 'unreachable') throw error;
      return askHealth(this.#lanes.health, this.#healthTimeoutMs);
    }
  }

  #setReach(reach: Reach, trouble?: string): void {
    if (this.#isClosed) return;
    const before = this.reach;
    this.reach = reach;
    if (reach !== 'reachable') this.#writes.giveUp();
    const isWellAtFirst = before === 'unknown' && reach === 'reachable';
    if (before !== reach && !isWellAtFirst) this.#options.onReachChange(trouble);
  }
}

/**
 * Whether the peer uses another Kafka cluster than this node, judging by the cluster ids. Topic ids cannot show that,
 * because a topic may just have been recreated.
 */
function usesOtherKafka({ named }: Health, tables: OwnTables = new Map()): boolean {
  const clusterOf = (topics: readonly (Origin | undefined)[]): Origin => ({
    clusterId: topics.find((topic) => topic?.clusterId !== undefined)?.clusterId,
  });
  const own = [...tables.values()].map(({ replica }) => replica.topic);
  return areDifferent(clusterOf(own), clusterOf([...(named?.values() ?? [])]));
}

function laneOf(question: HolderQuestion): Lane {
  const { kind, keys } = question;
  if (kind === 'query') return 'queries';
  if (kind === 'range' || kind === 'watch' || kind === 'feed') return 'scans';
  const count = kind === 'meant' ? question.meant.texts.length + question.meant.keys.length : keys.length;
  return count > lookupKeysMax || kind === 'pages' ? 'batches' : 'lookups';
}

const empty = Buffer.alloc(0);

/**
 * Percent-encodes a text for the query of a URL. Each character of the text stands for one byte. Only unreserved
 * characters (RFC 3986, 2.3) stay as they are.
 */
export function percentEncode(text: string): string {
  if (/^[\w.~-]*$/.test(text)) return text;
  return text.replace(/[^\w.~-]/g, (character) => `%${character.charCodeAt(0).toString(16).padStart(2, '0')}`);
}

/** The size limit of a health report. A report lists each partition of all tables, and about 40,000 partitions fit. */
const healthBytesMax = 5 * 1024 * 1024;

/** Fetches a node's health. Rejects with a `PeerRequestError`, also if the server is not a node. */
export async function askHealth(http: PeerHttp, timeoutMs = healthTimeoutMsMin): Promise<TimedHealth> {
  const { body, status, headers } = await http.send({
    path: '/health/ready',
    accept: 'application/json',
    timeoutMs,
    bodyBytesMax: healthBytesMax,
  });
  const health = status === 200 || status === 503 ? parseHealth(body.toString('utf8')) : undefined;
  if (health === undefined) {
    throw new PeerRequestError('failed', `what responds there (status ${status}) is not a node`);
  }
  return { ...health, dateMs: Date.parse(String(headers.date)) };
}
