import type { Clock } from '../../runtime/clock.ts';
import type { Logger } from '../../runtime/logger.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { WorkingMemory } from '../../runtime/working-memory.ts';
import { mechanismOf } from '../login/mechanisms.ts';
import { defaultRequestBytesMax, type KafkaConnection, unpackedBytesRange } from '../options.ts';
import { KafkaError, kafkaErrorOf, kafkaErrors } from '../protocol/errors.ts';
import type { Api, Message, MessageInput, MessageValue } from '../protocol/schema.ts';
import { apis } from './apis.ts';
import { NoBrokerError, WireClientError } from './client-error.ts';
import { type BrokerAddress, BrokerConnection, type ConnectionOptions } from './connection.ts';
import { Gatherer } from './gatherer.ts';
import { Throttles } from './throttles.ts';
import { KnownTopic, type TopicMetadata, topicMetadata } from './topic-metadata.ts';

export type { TopicMetadata };

export interface BrokersOptions {
  readonly connection: KafkaConnection;
  /** If true, requests that could change Kafka are refused before they are sent. */
  readonly isReadOnly?: boolean;
  /** Counts the buffers and batches that the client keeps for later requests. */
  readonly account?: WorkingMemory | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * The purpose of a connection. A broker handles the requests of one connection one at a time. A Fetch waits for
 * records, and a Produce or OffsetCommit waits for replicas. So these requests have connections of their own: one for
 * each reader, a few for all writers, one for each transactional id, and one for all commits.
 */
export type Purpose = `fetch ${string}` | `produce ${string}` | `transactions ${string}` | 'commits' | 'questions';

/** The partitions of a request, and the broker to which the request was sent because it was their leader. */
export interface Led {
  readonly topic: string;
  readonly partitions: readonly number[];
  readonly leader: number;
}

const connectTimeoutMs = 5_000;
const loginTimeoutMs = 10_000;
const requestTimeoutMs = 10_000;
const answerBytesMax = 128 * 1024 * 1024;
/** If a broker takes longer than this to answer, the next broker is asked as well. */
const patienceMs = 1_000;
/**
 * How long to wait for the list of all topics before the next broker is asked too. It is longer than `patienceMs`
 * because the list may have tens of megabytes, and asking several brokers would slow all of them down.
 */
const listPatienceMs = 5_000;
const listTimeoutMs = 30_000;
/** For this long after a broker has failed to answer, other brokers are asked before it. */
const avoidMs = 30_000;
/**
 * If a leader has not answered after this long, the client checks whether it was replaced. A healthy leader holds a
 * Fetch for at most 500 ms.
 */
const leaderPatienceMs = 1_500;
const lookAgainMs = 1_000;
/** The first version of the Metadata request that can tell Kafka not to create the topic. */
const metadataVersionMin = 4;
const coordinatorKeyTypes = { group: 0, transaction: 1 } as const;
const addressPattern = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/;

/**
 * Manages the connections to the brokers of one cluster. There is one connection for each broker and purpose. It is
 * opened on first use, and reopened on the next use after it was lost. Callers decide whether and when to retry.
 */
export class Brokers {
  readonly clock: Clock;
  readonly account: WorkingMemory | undefined;
  readonly throttles: Throttles;
  /** The size limit for combining records into one request. A larger record is sent alone. */
  readonly requestBytesMax: number;
  /** The most bytes to which one batch may unpack. */
  readonly unpackedBytesMax: number;
  readonly #bootstrap: readonly BrokerAddress[];
  readonly #connectionOptions: ConnectionOptions;
  readonly #logger: Logger;
  /** The addresses of the brokers, by node id. */
  readonly #addresses = new Map<number, BrokerAddress>();
  /** The connections that are open or opening, by purpose and address. */
  readonly #connections = new Map<string, Promise<BrokerConnection>>();
  readonly #topics = new Map<string, KnownTopic>();
  readonly #metadataRequests = new Map<string, Promise<TopicMetadata>>();
  readonly #metadataQuestions = new Gatherer<string, TopicMetadata>({
    subjectOf: (topic) => topic,
    send: (topics) => this.#metadata(topics),
  });
  /**
   * Maps the address of a broker that failed to answer to a time on the monotonic clock. Until that time, all other
   * brokers are tried before this one.
   */
  readonly #avoided = new Map<string, number>();
  readonly #stopRenewing: (() => void) | undefined;
  /** For each address at which the login works, the number of the latest attempt that succeeded. */
  readonly #loggedIn = new Map<string, number>();
  #loginAttempts = 0;
  #isClosed = false;

  constructor({ connection, isReadOnly, account, clock, logger }: BrokersOptions) {
    const { brokers, clientId, tls, sasl, login } = connection;
    this.#bootstrap = brokers.map(asAddress);
    this.clock = clock;
    this.account = account;
    this.requestBytesMax = connection.requestBytesMax ?? defaultRequestBytesMax;
    this.unpackedBytesMax = connection.unpackedBytesMax ?? unpackedBytesRange.default;
    this.#logger = logger;
    this.throttles = new Throttles(clock, logger);
    const onThrottle = (api: Api, throttleTimeMs: number): number => this.throttles.note(api, throttleTimeMs);
    const timeouts = { connectTimeoutMs, loginTimeoutMs, requestTimeoutMs };
    this.#connectionOptions = {
      clientId,
      tls,
      sasl,
      login,
      isReadOnly,
      account,
      clock,
      answerBytesMax,
      onThrottle,
      ...timeouts,
    };
    this.#stopRenewing = sasl && mechanismOf(sasl, clock).keepFresh?.(logger);
  }

  /**
   * Sends a request that any broker can answer, and returns the first response. A slow or failed broker causes a retry
   * at the next one.
   */
  ask<Q extends Message, A extends Message>(api: Api<Q, A>, body: MessageInput<Q>): Promise<MessageValue<A>> {
    return this.#askAny((connection) => connection.request(api, body));
  }

  /** The metadata of all topics that this user may see. */
  async allTopics({ withRights = false } = {}): Promise<MessageValue<typeof apis.metadata.response>> {
    const question = { topics: null, allowAutoTopicCreation: false, includeTopicAuthorizedOperations: withRights };
    const ask = (connection: BrokerConnection) =>
      connection.request(apis.metadata, question, { timeoutMs: listTimeoutMs, isLarge: true });
    const asked = againIfClosed(() => this.#askAny(ask, { answerPatienceMs: listPatienceMs }));
    const response = await asked.catch((error: unknown) => {
      if (!(error instanceof WireClientError) || error.kind !== 'too-large') throw error;
      throw new WireClientError('too-large', `${error.message}; use a login that may describe fewer topics`);
    });
    for (const broker of response.brokers) this.#learnAddress(broker);
    return response;
  }

  /** Returns the `host:port` of a broker to which this client has a connection or can open one. */
  connectable(): Promise<string> {
    return this.#askAny(async ({ address }) => hostPort(address));
  }

  /**
   * Returns the connection for `purpose` to a broker. The broker's address must be known from an earlier call, such as
   * `metadata` or `coordinator`.
   */
  async node(nodeId: number, purpose: Purpose = 'questions'): Promise<BrokerConnection> {
    const address = this.#addresses.get(nodeId);
    if (address === undefined) throw new WireClientError('unreachable', `no broker has the id ${nodeId}`);
    return this.#connection(address, purpose);
  }

  /** Returns the cached metadata of the topic, without a request. */
  known(topic: string): TopicMetadata | undefined {
    return this.#topics.get(topic)?.metadata;
  }

  /** Fetches the topic's metadata. Concurrent callers share one request. */
  metadata(topic: string): Promise<TopicMetadata> {
    let request = this.#metadataRequests.get(topic);
    if (request === undefined) {
      request = this.#metadataQuestions.ask(topic).finally(() => this.#metadataRequests.delete(topic));
      this.#metadataRequests.set(topic, request);
    }
    return request;
  }

  /** Fetches the topic's metadata from one broker, whose answer may be out of date. */
  async metadataFrom(nodeId: number, topic: string): Promise<TopicMetadata> {
    return (await this.#metadataBy(await this.node(nodeId), [topic]))[0]!;
  }

  /**
   * Waits for `answer` from a leader that may hang. While the answer is overdue, it polls the metadata for a change of
   * leader. Rejects with NOT_LEADER_OR_FOLLOWER once another leader has been elected.
   */
  fromLeader<T>(answer: Promise<T>, { topic, partitions, leader }: Led): Promise<T> {
    return new Promise((resolve, reject) => {
      let isSettled = false;
      let cancel = this.clock.after(leaderPatienceMs, () => void look());
      const look = async (): Promise<void> => {
        const metadata = await this.metadata(topic).catch(() => undefined);
        const led = metadata?.partitions.filter(({ partition }) => partitions.includes(partition)) ?? [];
        const moved = led.find((each) => each.leader >= 0 && each.leader !== leader);
        if (isSettled) return;
        if (moved === undefined) cancel = this.clock.after(lookAgainMs, () => void look());
        else {
          const detail = `broker ${leader} does not answer, and broker ${moved.leader} leads partition ${moved.partition} now`;
          reject(new KafkaError('NOT_LEADER_OR_FOLLOWER', detail));
        }
      };
      answer.then(resolve, reject).finally(() => {
        isSettled = true;
        cancel();
      });
    });
  }

  /** The ids of all brokers of the cluster. */
  async nodeIds(): Promise<readonly number[]> {
    const { brokers } = await this.ask(apis.metadata, { topics: [], allowAutoTopicCreation: false });
    for (const broker of brokers) this.#learnAddress(broker);
    return brokers.map(({ nodeId }) => nodeId);
  }

  /** The id of the coordinator of the group or the transactional id. */
  async coordinator(id: string, keyType: 'group' | 'transaction' = 'group'): Promise<number> {
    const question = { key: id, keyType: coordinatorKeyTypes[keyType], coordinatorKeys: [id] };
    const answer = await this.ask(apis.findCoordinator, question);
    const found = answer.coordinators.find(({ key }) => key === id) ?? answer;
    if (found.errorCode !== 0) {
      const error = kafkaErrorOf(found.errorCode, `${keyType} ${id}`);
      if (!kafkaErrors[error.error].retriable) throw error;
      throw new WireClientError('unreachable', `no coordinator available for ${keyType} ${id}: ${error.error}`, {
        cause: error,
      });
    }
    this.#learnAddress(found);
    return found.nodeId;
  }

  /** Closes the connections for `purpose` immediately. Their pending requests fail. */
  end(purpose: Purpose): void {
    for (const key of this.#connections.keys()) if (key.startsWith(`${purpose} `)) this.#drop(key, { atOnce: true });
  }

  /** Closes all connections. Later requests are refused. */
  close(): void {
    this.#isClosed = true;
    this.#stopRenewing?.();
    for (const key of this.#connections.keys()) this.#drop(key, { atOnce: true });
  }

  async #metadata(topics: readonly string[]): Promise<TopicMetadata[]> {
    let answeredBy: BrokerAddress | undefined;
    const ask = (connection: BrokerConnection): Promise<TopicMetadata[]> => {
      answeredBy = connection.address;
      return this.#metadataBy(connection, topics);
    };
    const first = await againIfClosed(() => this.#askAny(ask));
    // Two brokers must agree that a topic does not exist, because one that has just started may not have heard of it
    // yet.
    const isUnknown = ({ errorCode }: TopicMetadata): boolean =>
      errorCode === kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code;
    const second = first.some(isUnknown) ? await this.#askAny(ask, { last: answeredBy }) : first;
    return first
      .map((metadata, i) => (isUnknown(metadata) ? second[i]! : metadata))
      .map((metadata) => (metadata.errorCode === 0 ? this.known(metadata.topic)! : metadata));
  }

  async #metadataBy(connection: BrokerConnection, topics: readonly string[]): Promise<TopicMetadata[]> {
    if ((connection.version(apis.metadata) ?? 0) < metadataVersionMin) {
      throw new WireClientError('unsupported', 'the broker is older than Kafka 0.11, the oldest that is supported');
    }
    const question = { topics: topics.map((name) => ({ name })), allowAutoTopicCreation: false };
    const response = await connection.request(apis.metadata, question, { isLarge: true });
    // Keep the addresses of brokers that the response no longer lists, because they may be down only briefly.
    for (const broker of response.brokers) this.#learnAddress(broker);
    return topics.map((topic) => this.#learn(topicMetadata(topic, response)));
  }

  #learn(metadata: TopicMetadata): TopicMetadata {
    const { topic } = metadata;
    if (metadata.errorCode !== 0) return metadata;
    const nowMs = this.clock.monotonicMs();
    const known = this.#topics.get(topic);
    if (known === undefined) this.#topics.set(topic, new KnownTopic(metadata, nowMs));
    else known.learn(metadata, nowMs);
    return metadata;
  }

  /**
   * Calls `ask` with one broker after another, and returns the first answer. It tries the next broker when one fails or
   * takes longer than `patienceMs`. `answerPatienceMs` replaces that limit once a broker is connected. The broker in
   * `last` is asked only after all other healthy ones.
   */
  #askAny<T>(
    ask: (connection: BrokerConnection) => Promise<T>,
    { last, answerPatienceMs }: { last?: BrokerAddress | undefined; answerPatienceMs?: number } = {},
  ): Promise<T> {
    const candidates = this.#candidates(last);
    const errors: WireClientError[] = [];
    return new Promise((resolve, reject) => {
      let waiting = 0;
      let cancelPatience = (): void => {};
      const end = (): void => {
        cancelPatience();
        candidates.length = 0;
      };
      const askNext = (): void => {
        cancelPatience();
        const address = candidates.shift();
        if (address === undefined) {
          if (waiting === 0) reject(mostInformativeError(errors));
          return;
        }
        waiting += 1;
        const bePatient = (forMs: number): (() => void) =>
          this.clock.after(forMs, () => {
            this.#avoid(address, `did not answer within ${forMs} ms`);
            askNext();
          });
        const cancelOwn = bePatient(patienceMs);
        cancelPatience = cancelOwn;
        this.#connection(address, 'questions')
          .then((connection) => {
            if (answerPatienceMs !== undefined && cancelPatience === cancelOwn && candidates.length > 0) {
              cancelOwn();
              cancelPatience = bePatient(answerPatienceMs);
            }
            return ask(connection);
          })
          .then(
            (answer) => {
              end();
              this.#trust(address);
              resolve(answer);
            },
            (error) => {
              waiting -= 1;
              if (this.#isClosed || !(error instanceof WireClientError) || error.kind === 'too-large') {
                end();
                return reject(error);
              }
              errors.push(error);
              this.#avoid(address, error.message);
              askNext();
            },
          );
      };
      askNext();
    });
  }

  /**
   * Returns the addresses in the order in which to ask them: known brokers, configured brokers, `last`, and brokers
   * that recently did not answer.
   */
  #candidates(last?: BrokerAddress): BrokerAddress[] {
    const nowMs = this.clock.monotonicMs();
    const all = [...this.#addresses.values(), ...this.#bootstrap];
    const rank = (address: BrokerAddress): number => {
      if (last !== undefined && hostPort(address) === hostPort(last)) return 1;
      return (this.#avoided.get(hostPort(address)) ?? nowMs) > nowMs ? 2 : 0;
    };
    const unique = new Map(all.map((address) => [hostPort(address), address]));
    return [...unique.values()].sort((a, b) => rank(a) - rank(b));
  }

  #avoid(address: BrokerAddress, reason: string): void {
    const name = hostPort(address);
    if (!this.#avoided.has(name)) this.#logger.debug(`Kafka at ${name} is asked last from now on: ${reason}`);
    this.#avoided.set(name, this.clock.monotonicMs() + avoidMs);
  }

  #trust(address: BrokerAddress): void {
    this.#avoided.delete(hostPort(address));
  }

  #connection(address: BrokerAddress, purpose: Purpose): Promise<BrokerConnection> {
    if (this.#isClosed) return Promise.reject(closed());
    const key = `${purpose} ${hostPort(address)}`;
    return this.#freshConnection(key, this.#connections.get(key), address);
  }

  async #freshConnection(
    key: string,
    opened: Promise<BrokerConnection> | undefined,
    address: BrokerAddress,
  ): Promise<BrokerConnection> {
    if (opened !== undefined) {
      const connection = await opened;
      if (connection.isFresh) return connection;
      // Another caller may have replaced the connection already.
      if (this.#connections.get(key) === opened) this.#drop(key, { atOnce: false });
      return this.#freshConnection(key, this.#connections.get(key), address);
    }
    const opening = BrokerConnection.open(address, this.#connectionOptions);
    this.#connections.set(key, opening);
    const name = hostPort(address);
    const attempt = ++this.#loginAttempts;
    try {
      const connection = await opening;
      this.#loggedIn.set(name, Math.max(attempt, this.#loggedIn.get(name) ?? 0));
      this.#logger.debug(`connected to Kafka at ${name}`);
      if (!this.#isClosed) return connection;
      connection.close();
      throw closed();
    } catch (error) {
      if (this.#connections.get(key) === opening) this.#connections.delete(key);
      // Log a refused login here, because callers log only the first cause of an outage, which is often a closed
      // connection.
      const isRefused = error instanceof WireClientError && error.kind === 'login-refused';
      // Report the refusal only if this attempt began after the last successful login at this address. An earlier
      // attempt may have used a password that has been replaced since.
      if (isRefused && attempt > (this.#loggedIn.get(name) ?? attempt)) {
        this.#loggedIn.delete(name);
        this.#logger.error(
          `the login to Kafka no longer works: ${error.message}; check the password and the certificates`,
        );
      }
      throw error;
    }
  }

  /**
   * Forgets a connection and closes it: immediately if `atOnce` is set, and otherwise after its pending requests are
   * answered.
   */
  #drop(key: string, { atOnce }: { atOnce: boolean }): void {
    const opened = this.#connections.get(key);
    this.#connections.delete(key);
    opened?.then(
      (connection) => (atOnce ? connection.close() : connection.closeWhenIdle()),
      // Ignore a failure to connect, because the caller that opened the connection has received that error already.
      () => undefined,
    );
  }

  #learnAddress({ nodeId, host, port }: { nodeId: number; host: string; port: number }): void {
    if (nodeId < 0 || host === '' || port < 1 || port > 65_535) {
      this.#logger.debug({ nodeId, host, port }, 'ignoring a broker whose address nobody can reach');
      return;
    }
    this.#addresses.set(nodeId, { host, port });
  }
}

/** Returns a function that makes one object for each client, at its first use. */
export function perClient<T>(make: (brokers: Brokers) => T): (brokers: Brokers) => T {
  const made = new WeakMap<Brokers, T>();
  return (brokers) => getOrAdd(made, brokers, () => make(brokers));
}

/** Asks once more after a closed connection, because a client may know no other broker to turn to. */
function againIfClosed<T>(ask: () => Promise<T>): Promise<T> {
  return ask().catch((error: unknown) => {
    const cause = error instanceof NoBrokerError && error.cause;
    if (cause instanceof WireClientError && cause.kind === 'closed') return ask();
    throw error;
  });
}

/** Returns the most informative error. A broker's refusal says more than a failure to reach another broker. */
function mostInformativeError(errors: readonly WireClientError[]): WireClientError {
  for (const kind of ['login-refused', 'unsupported', 'malformed', 'timed-out'] as const) {
    const error = errors.find((candidate) => candidate.kind === kind);
    if (error !== undefined) return error;
  }
  const reasons = errors.map(({ message }) => message).join('; ');
  return new NoBrokerError('unreachable', `no broker can be reached: ${reasons}`, { cause: errors[0] });
}

const closed = (): WireClientError => new WireClientError('closed', 'this node is closing its connections');

export function asAddress(text: string): BrokerAddress {
  const [, bracketed, plain = '', port] = addressPattern.exec(text) ?? [];
  return { host: bracketed ?? plain, port: Number(port) };
}

function hostPort({ host, port }: BrokerAddress): string {
  return `${host}:${port}`;
}
