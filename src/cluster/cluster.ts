import { createHash } from 'node:crypto';
import type { PartitionStatus } from '../kafka/follow/follower.ts';
import type { TopicDescription } from '../kafka/log.ts';
import { type Clock, pause } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Logger } from '../runtime/logger.ts';
import { getOrAdd } from '../runtime/maps.ts';
import type { Metrics } from '../runtime/metrics.ts';
import type { Holder, PeerCopy, Peers } from '../table/peers.ts';
import type { Shard } from '../table/placement.ts';
import { placementIn } from './health.ts';
import { membersMax } from './membership/member-set.ts';
import { type Membership, type Self, takenMessage } from './membership/membership.ts';
import {
  askHealth,
  healthEveryMs,
  healthTimeoutMsMin,
  type OwnTables,
  Peer,
  type Reach,
  type RequestOutcome,
} from './peer.ts';
import { PeerHttp, urlOf } from './peer-http.ts';
import { isServed } from './protocol.ts';

export interface ClusterOptions {
  readonly membership: Membership;
  readonly self: Self;
  /** The time limit of each request to a peer for a key. */
  readonly timeoutMs: number;
  readonly valueBytesMax: number;
  /** Whether nodes speak TLS. */
  readonly tls?: boolean;
  /** The value of CLUSTER_SECRET, with which requests to peers are signed. */
  readonly secret?: string | undefined;
  /** The partitions that this node keeps of its divided tables. */
  readonly shard?: Shard | undefined;
  readonly tables?: () => OwnTables;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** Another node, as this one knows it. */
export interface Member {
  readonly id: string;
  readonly url: string;
  /**
   * The state that the node last reported. If the node is not known to be reachable, this is `unreachable`,
   * `misaddressed`, `foreign` or `unknown` instead.
   */
  readonly state: string;
  readonly ready: boolean;
  readonly partitions: readonly PartitionStatus[];
  readonly lagMs: number | undefined;
  /** The age of the node's oldest copy. It is undefined if it is unknown, or while the node does not respond. */
  readonly ageMs: number | undefined;
  /** Whether Kafka responds to the node. It is undefined while the node itself does not respond. */
  readonly logAnswers: boolean | undefined;
  /** The number of keys with records in several partitions. */
  readonly splitKeys: number | undefined;
  /** The node's SHARD, or undefined if it keeps whole tables. */
  readonly shard: string | undefined;
  /** When the node last responded to this one, in milliseconds since the epoch. */
  readonly lastSeenMs: number | undefined;
}

/** The state that another node has reported for one of its tables. */
export interface Standing {
  readonly id: string;
  readonly topic: string;
  /** The topic that the node is going to switch to. */
  readonly next: string | undefined;
  /**
   * Whether the node is reachable and accepts writes to the table. A swap waits until such nodes have stopped writing
   * to the old topic.
   */
  readonly takesWrites: boolean;
  /** Whether the node is ready and has opened the topic, as it has not while its swap is held back. */
  readonly isOpen?: boolean;
}

/** The most peers that a look-up asks. In a large cluster, asking more would only cost time. */
const askedMax = 8;

const noticeMarginMs = 500;

/**
 * How long a starting node waits for the first list of members from the heartbeat topic or ZooKeeper, before it goes on
 * without the other nodes.
 */
const listedWithinMs = 3_000;
const listedLookEveryMs = 10;

const clocksDifferMsMax = 60_000;

const registries = { topic: 'a topic of heartbeats', zookeeper: 'ZooKeeper', list: 'the list in PEERS' } as const;

/**
 * Tracks the other nodes. Their ids come from the heartbeat topic, ZooKeeper or PEERS, and this node checks their
 * health itself over HTTP.
 */
export class Cluster implements Service, Peers {
  readonly name = 'cluster';
  readonly timeoutMs: number;
  readonly #options: ClusterOptions;
  readonly #peers = new Map<string, Peer>();
  readonly #requests: Record<RequestOutcome, number> = {
    answered: 0,
    unavailable: 0,
    unauthorized: 0,
    foreign: 0,
    malformed: 0,
    timeout: 0,
    failed: 0,
    too_large: 0,
    overloaded: 0,
    breaker_open: 0,
  };
  /** Caches the holders of each topic until the next health report, because every read needs them. */
  readonly #holders = new Map<string, readonly Holder[]>();
  /**
   * Caches the weights that `ranked` computes until the next health report, because every forwarded write needs them.
   */
  readonly #weights = new Map<string, string>();
  #isRunning = false;
  /**
   * Whether `askAll` has already waited for the first list of members from the heartbeat topic or ZooKeeper. It waits
   * only once, so that an outage of that service does not delay every later call, and the writes that depend on it.
   */
  #hasWaitedForList = false;
  #saidFull = false;
  #saidUnauthorized = false;
  #saidClockIsOff = false;

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.timeoutMs = options.timeoutMs;
    const { membership, logger } = options;
    membership.members.subscribe(({ kind, id }) => {
      logger.info(`node ${id} has ${kind}`);
      if (kind === 'joined') this.#add(id);
      else void this.#remove(id, true);
    });
    this.#registerMetrics();
  }

  /** Announces this node, and begins to watch the others. */
  async run(): Promise<void> {
    const { membership, self, logger } = this.#options;
    logger.info(`nodes find each other through ${registries[membership.registry]}; this one is ${self.id}`);
    this.#isRunning = true;
    for (const peer of this.#peers.values()) peer.watch();
    await membership.join(self);
  }

  /**
   * Removes this node from the list of members, so that peers stop asking this node before it stops responding. This
   * node can still ask them.
   */
  async drain(): Promise<void> {
    await this.#options.membership.withdraw();
  }

  /**
   * Waits long enough for the other nodes' health checks to show that this node is stopping. Otherwise, this node might
   * close an idle connection just as a peer forwards a write on it, and the outcome of that write would be unknown.
   */
  async awaitNoticed(): Promise<void> {
    const isHeard = [...this.#peers.values()].some(
      ({ reach, health }) => reach !== 'unreachable' && reach !== 'foreign' && health?.state !== 'draining',
    );
    if (isHeard) await pause(this.#options.clock, healthEveryMs + noticeMarginMs);
  }

  async stop(): Promise<void> {
    await this.#options.membership.leave();
    await Promise.all([...this.#peers.keys()].map((id) => this.#remove(id)));
  }

  /**
   * Checks that this node's advertised address leads to this node. Rejects with a `FatalError` if another node responds
   * there. Call it once this node listens, and before anything that would disturb another node with the same id, such
   * as joining its consumer group.
   */
  async checkOwnAddress(): Promise<void> {
    const { self, clock, logger } = this.#options;
    const http = new PeerHttp(this.ownUrl, healthTimeoutMsMin, clock);
    try {
      const { node, instance, state } = await askHealth(http).finally(() => http.close());
      // All is well if this process has answered. A node that is shutting down is no conflict either, because this node
      // may be its replacement.
      if (instance === self.instance || state === 'draining') return;
      if (node === self.id) throw new FatalError(takenMessage(self.id));
      throw new FatalError(
        `another node, ${node}, responds at this node's address ${self.id}: set NODENAME and API_PORT so that they lead to this one`,
      );
    } catch (error) {
      if (error instanceof FatalError) throw error;
      // This is only a warning, because the address may be reachable from other machines only.
      logger.warn(
        `this node cannot reach itself at ${this.ownUrl} (${(error as Error).message}), so other nodes probably cannot either: ` +
          'set NODENAME to a name or address of this machine that they can reach, and API_HOST to one that accepts it',
      );
    }
  }

  reachable(topic: string): readonly Peer[] {
    if (this.#peers.size === 0) return [];
    const all = [...this.#peers.values()].filter(
      ({ health }) => !health || (isServed(health.protocol) && placementIn(health, topic).isWhole),
    );
    const possible = all.filter((peer) => !peer.isLeftAlone);
    this.#requests.breaker_open += all.length - possible.length;
    if (possible.length <= askedMax) return possible;
    // Start at a random peer, so that not all nodes ask the same few.
    const first = Math.floor(Math.random() * possible.length);
    const inTurn = [...possible.slice(first), ...possible.slice(0, first)];
    return inTurn.sort((a, b) => b.chance - a.chance).slice(0, askedMax);
  }

  get shard(): Shard | undefined {
    return this.#options.shard;
  }

  get ownId(): string {
    return this.#options.self.id;
  }

  ranked(topic: string, partition: number, isKeptHere: boolean): readonly (Peer | 'self')[] {
    const serving = [...this.#peers.values()].filter((peer) => peer.canWrite(topic, partition));
    const ready = serving.filter(({ health }) => health?.ready);
    // Prefer ready peers as owners, but fall back to lagging ones if none is ready. Without the fallback, when all
    // nodes lag, each would see itself as the only candidate and take the partition from the others.
    const able = ready.length > 0 ? ready : serving;
    const own = isKeptHere ? (['self'] as const) : [];
    if (able.length === 0) return own;
    // Rendezvous hashing: when a node comes or goes, only its own partitions change hands.
    const weigh = (id: string): string => {
      const name = `${id} ${topic} ${partition}`;
      return getOrAdd(this.#weights, name, () => createHash('md5').update(name).digest('hex'));
    };
    const weighed = [
      ...own.map((node) => ({ node, weight: weigh(this.ownId) })),
      ...able.map((node) => ({ node, weight: weigh(node.id) })),
    ];
    return weighed.sort((a, b) => (a.weight < b.weight ? 1 : -1)).map(({ node }) => node);
  }

  /**
   * Returns the peers that have the topic. They are sorted by shard, starting at this node's shard, so that not all
   * nodes ask the same peer first.
   */
  holders(topic: string): readonly Holder[] {
    let holders = this.#holders.get(topic);
    if (holders === undefined) {
      const own = this.#options.shard?.index ?? 0;
      const distance = ({ placement: its }: Holder): number =>
        its.isWhole ? Number.MAX_SAFE_INTEGER : (its.index - (own % its.total) + its.total) % its.total;
      holders = [...this.#peers.values()]
        .flatMap((peer) => peer.asHolder(topic) ?? [])
        .sort((a, b) => distance(a) - distance(b));
      this.#holders.set(topic, holders);
    }
    return holders;
  }

  copies(topic: TopicDescription): readonly PeerCopy[] {
    return [...this.#peers.values()].flatMap((peer) => peer.copiesOf(topic));
  }

  /** Returns the state of this table at each other node that has it. */
  standings(name: string): readonly Standing[] {
    const standings: Standing[] = [];
    for (const peer of this.#peers.values()) {
      const { id, health, reach } = peer;
      // With PEERS, treat an unreachable node as gone. That list is fixed, so it still names nodes that will never
      // return.
      const isGone = reach !== 'reachable' && this.#options.membership.registry === 'list';
      if (health === undefined || isGone) continue;
      const table = health.named?.get(name);
      if (table === undefined) continue;
      const takesWrites = reach === 'reachable' && !table.refuses;
      const isOpen = health.ready && table.clusterId !== undefined;
      standings.push({ id, topic: table.topic, next: table.next, takesWrites, isOpen });
    }
    return standings;
  }

  /** Returns the ids of the other nodes that serve the table `name` from `topic`. */
  serving(name: string, topic: string): readonly string[] {
    return [...this.#peers.values()]
      .filter(({ health }) => health?.named?.get(name)?.topic === topic)
      .map(({ id }) => id);
  }

  /** Lists the default table of each ready node, which is the first one in its health report. */
  get defaultTables(): readonly { readonly id: string; readonly table: string }[] {
    return [...this.#peers.values()].flatMap(({ id, health, reach }) => {
      const [table] = (reach === 'reachable' && health?.ready && health.named?.keys()) || [];
      // JavaScript puts a name of digits first in any object, so its place tells nothing.
      return table === undefined || /^\d+$/.test(table) ? [] : [{ id, table }];
    });
  }

  /** Checks the health of all other nodes now. */
  async askAll(): Promise<void> {
    const { membership, clock } = this.#options;
    const isListed = (): boolean => membership.members.isListed || membership.refusal !== undefined;
    for (
      let leftMs = listedWithinMs;
      leftMs > 0 && !this.#hasWaitedForList && !isListed();
      leftMs -= listedLookEveryMs
    ) {
      await pause(clock, listedLookEveryMs);
    }
    this.#hasWaitedForList = true;
    await Promise.all([...this.#peers.values()].map((peer) => peer.checkAnew()));
  }

  /**
   * Whether the membership service, such as the heartbeat topic, refuses this node, so that other nodes do not find it.
   */
  get isUnlisted(): boolean {
    return this.#options.membership.refusal !== undefined;
  }

  /** The ids of the registered nodes that do not respond, so that the state of their tables is unknown. */
  get unheard(): readonly string[] {
    if (this.#options.membership.registry === 'list') return [];
    return this.#ownPeers.filter((peer) => peer.reach !== 'reachable').map(({ id }) => id);
  }

  /** The other nodes, except those that are known to use another Kafka. */
  get #ownPeers(): readonly Peer[] {
    return [...this.#peers.values()].filter(({ reach }) => reach !== 'foreign');
  }

  recheck(): void {
    for (const peer of this.#peers.values()) if (peer.reach !== 'reachable' || !peer.health?.ready) peer.checkEarly();
  }

  /** Whether a quota may delay this node's heartbeats. */
  get isThrottled(): boolean {
    return this.#options.membership.isThrottled ?? false;
  }

  get whyIsolated(): string | undefined {
    const { registry, isRegistered, refusal } = this.#options.membership;
    // With PEERS, reaching no peer is not a sign of a fault, because the listed nodes may not have been started yet.
    if (registry === 'list') return undefined;
    if (!isRegistered) return refusal ?? `it has not been able to announce itself through ${registries[registry]}`;
    const peers = this.#ownPeers;
    if (peers.length === 0 || peers.some(({ health }) => health !== undefined)) return undefined;
    return `node ${peers[0]!.id} has announced itself, but cannot be reached; check its NODENAME and the network`;
  }

  get isClockOff(): boolean {
    const known = [...this.#peers.values()].filter(({ reach }) => reach === 'reachable');
    const far = known.filter(({ clockAheadMs }) => Math.abs(clockAheadMs) > clocksDifferMsMax);
    const isOff = far.length > 0 && 2 * far.length >= known.length;
    if (isOff && !this.#saidClockIsOff) {
      const seconds = Math.round(far[0]!.clockAheadMs / 1_000);
      this.#options.logger.error(
        `this node's clock differs by ${seconds} s from that of node ${far[0]!.id}, so values expire too early or too late; synchronize the clocks`,
      );
    }
    this.#saidClockIsOff = isOff;
    return isOff;
  }

  /** The URL at which this node serves HTTP. */
  get ownUrl(): string {
    return urlOf(this.#options.self.id, this.#options.tls);
  }

  /** Returns the other nodes, sorted by id. */
  members(): readonly Member[] {
    const peers = [...this.#peers.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
    return peers.map(({ id, reach, health, seenAtMs: lastSeenMs }) => {
      const current = reach === 'reachable' ? health : undefined;
      const { partitions = [], lagMs, splitKeys, shard } = health ?? {};
      const { state = reach, ready = false, logAnswers, ageMs } = current ?? {};
      const kept = { partitions, lagMs, splitKeys, shard: shard?.toString() };
      return { id, url: urlOf(id, this.#options.tls), state, ready, logAnswers, ageMs, ...kept, lastSeenMs };
    });
  }

  #add(id: string): void {
    const { timeoutMs, valueBytesMax, tls, secret, clock, logger, membership } = this.#options;
    if (membership.members.ids.size < membersMax) this.#saidFull = false;
    else if (!this.#saidFull) {
      this.#saidFull = true;
      logger.warn(
        `this node knows ${membersMax} others, which is the most it can; ignoring further entries of the registry`,
      );
    }
    let namedInstance: string | undefined;
    const peer = new Peer(id, {
      timeoutMs,
      valueBytesMax,
      tls,
      secret,
      tables: this.#options.tables,
      clock,
      onOutcome: (outcome) => {
        this.#requests[outcome] += 1;
        if (outcome !== 'unauthorized' || this.#saidUnauthorized) return;
        this.#saidUnauthorized = true;
        logger.warn(
          `node ${id} does not accept this node's requests for keys: set the same CLUSTER_SECRET on all nodes, and check their clocks`,
        );
      },
      onHealth: () => {
        this.#holders.clear();
        this.#weights.clear();
        const { health } = peer;
        if (health?.isThrottled) membership.excuse?.(id);
        if (health === undefined || isServed(health.protocol) || health.instance === namedInstance) return;
        namedInstance = health.instance;
        logger.warn(
          `node ${id} runs a release with another protocol, so it and this node do not serve each other, and writes that need an owner are slower: run the same release on all nodes`,
        );
      },
      onReachChange: (trouble) => {
        if (trouble === undefined) logger.info(`node ${id} can be reached again`);
        else logger.warn(`node ${id} cannot be reached: ${trouble}`);
      },
    });
    this.#peers.set(id, peer);
    if (this.#isRunning) peer.watch();
  }

  async #remove(id: string, waits = false): Promise<void> {
    const peer = this.#peers.get(id);
    this.#peers.delete(id);
    this.#holders.clear();
    if (waits) await peer?.answered();
    await peer?.close();
  }

  #registerMetrics(): void {
    const { metrics, membership } = this.#options;
    metrics.gauge(
      'bitacora_cluster_members',
      'Other nodes, by state: reachable, unreachable, misaddressed (another node responds there), foreign (it uses another Kafka) or unknown.',
      () => {
        const counts: Record<Reach, number> = { reachable: 0, unreachable: 0, misaddressed: 0, foreign: 0, unknown: 0 };
        for (const { reach } of this.#peers.values()) counts[reach] += 1;
        return Object.entries(counts).map(([state, value]) => ({ labels: { state }, value }));
      },
      'state',
    );
    metrics.gauge(
      'bitacora_cluster_registered',
      '1 while this node is registered, so that others find it. By registry: topic, zookeeper or list.',
      () => [{ labels: { registry: membership.registry }, value: membership.isRegistered ? 1 : 0 }],
      'registry',
    );
    metrics.gauge(
      'bitacora_cluster_ignored_entries',
      'Entries in the list of nodes that are malformed, or not signed with the CLUSTER_SECRET of this node.',
      () => membership.members.ignored,
    );
    metrics.counter(
      'bitacora_peer_requests_total',
      'Requests to other nodes for keys, by outcome: answered, or why not. unauthorized: the nodes have different CLUSTER_SECRETs. ' +
        'breaker_open: not sent, because the node has failed several times in a row.',
      () => Object.entries(this.#requests).map(([outcome, value]) => ({ labels: { outcome }, value })),
      'outcome',
    );
    metrics.gauge(
      'bitacora_peer_breakers_open',
      'Other nodes that are left alone because they failed several times in a row.',
      () => [...this.#peers.values()].filter(({ isFailing }) => isFailing).length,
    );
  }
}
