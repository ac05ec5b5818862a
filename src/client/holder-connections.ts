import { setMaxListeners } from 'node:events';
import { type Partitioner, type PartitionerName, partitioners } from '../kafka/partitioner.ts';
import { systemClock } from '../runtime/clock.ts';
import { Call, CallList, type CallOptions } from './calls.ts';
import { type ConnectionEvents, NodeConnection } from './connection.ts';
import type { FailoverOptions } from './failover.ts';
import type { PlacementData } from './wire/database-data.ts';

/** The client connects to further nodes only after this many reads of single keys. */
const readsMin = 100;
/** How often the client asks the nodes of a divided table which partitions they keep, and reopens lost connections. */
const refreshMs = 5_000;
const wholeRefreshMs = 60_000;
/** How long a node gets no reads after it has refused one or was silent. It may report itself as fit for that long. */
const avoidMs = 30_000;

interface Way {
  readonly node: NodeConnection;
  readonly calls: CallList;
  placement: PlacementData | null;
}

export interface HolderOptions extends Omit<FailoverOptions, 'onAttempted'> {
  readonly table: string | null;
  /** Returns the client's main connection, which takes every call that this class does not send. */
  current(): NodeConnection | undefined;
}

/**
 * Sends the reads of single keys of a divided table to nodes that keep them. It connects only to the addresses that the
 * client was given. Any node answers any read, so a wrong choice costs only time.
 */
export class HolderConnections {
  readonly #options: HolderOptions;
  readonly #closing = new AbortController();
  /** The connection to each address, or the attempt to open it. */
  readonly #ways: (Way | Promise<void> | undefined)[] = [];
  /** All open connections, including those that `leave` has retired and that still have unanswered calls. */
  readonly #all = new Set<NodeConnection>();
  /** For each partition, the connection that gets the reads of its keys. It stays the same while its node answers. */
  #byHome: (Way | undefined)[] = [];
  #partitioner: Partitioner | undefined;
  /** A random offset, so that different clients choose different nodes among those that keep a partition. */
  readonly #salt = Math.floor(Math.random() * 1_000);
  /** For each address, the time until which it gets no reads. */
  readonly #avoidedUntilMs: number[] = [];
  #wasDivided = false;
  #reads = 0;
  #askAtMs = 0;

  constructor(options: HolderOptions) {
    this.#options = options;
    setMaxListeners(0, this.#closing.signal);
  }

  /** Counts a read of one key. Returns whether `send` may know a node that keeps the key. */
  mayTake(): boolean {
    if (this.#options.nodes.length < 2 || ++this.#reads < readsMin) return false;
    const nowMs = systemClock.monotonicMs();
    if (nowMs >= this.#askAtMs) this.#refresh(nowMs);
    return this.#partitioner !== undefined;
  }

  /** Sends each read to a node that keeps its key. Returns the reads for which no such node is known or has room. */
  send(calls: readonly Call[]): Call[] {
    const left: Call[] = [];
    const used = new Set<Way>();
    for (const call of calls) {
      const way = this.#partitioner && this.#byHome[this.#partitioner(call.options.key!, this.#byHome.length)];
      if (way === undefined) left.push(call);
      else call.waiting = way.calls.add(call);
      if (way !== undefined) used.add(way);
    }
    return left.concat(...[...used].map((way) => sendAll(way.node, way.calls)));
  }

  /** Handles a node's answer to `placement`, which says what partitions it keeps. A failed call gives null. */
  hear(node: NodeConnection, placement: PlacementData | null): void {
    const way = this.#open.find((each) => each.node === node);
    if (way !== undefined) {
      way.placement = placement;
      this.#choose();
    } else if (placement !== null) this.#askAll();
    else {
      if (!this.#wasDivided) this.#askAtMs = systemClock.monotonicMs() + wholeRefreshMs;
      for (const each of this.#open) this.leave(each.node, 0);
    }
  }

  has(node: NodeConnection): boolean {
    return this.#all.has(node);
  }

  /** Sends no more reads on this connection. It closes when its last call is answered. */
  leave(node: unknown, forMs = avoidMs): void {
    const way = this.#open.find((each) => each.node === node);
    if (way === undefined) return;
    const index = this.#ways.indexOf(way);
    this.#ways[index] = undefined;
    this.#avoidedUntilMs[index] = systemClock.monotonicMs() + forMs;
    this.#choose();
    for (const call of way.node.pending) if (call.options.message === 'placement') way.node.forget(call);
    way.node.retire();
  }

  /** Resolves when every connection is closed. Call it when no call is in progress. */
  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all(this.#ways);
    const nodes = [...this.#all];
    for (const node of nodes) node.destroy();
    await Promise.all(nodes.map(({ closed }) => closed));
  }

  get #open(): Way[] {
    return this.#ways.filter((way): way is Way => way !== undefined && !(way instanceof Promise));
  }

  #refresh(nowMs: number): void {
    const node = this.#options.current();
    if (node === undefined) return;
    this.#askAtMs = nowMs + refreshMs;
    this.#ask(node);
  }

  #askAll(): void {
    this.#wasDivided = true;
    for (const index of this.#closing.signal.aborted ? [] : this.#options.nodes.keys()) {
      const way = this.#ways[index];
      if (systemClock.monotonicMs() < (this.#avoidedUntilMs[index] ?? 0)) continue;
      if (way === undefined) this.#ways[index] = this.#connect(index);
      else if (!(way instanceof Promise)) this.#ask(way.node);
    }
  }

  #ask(node: NodeConnection): void {
    const options: CallOptions = { message: 'placement', bytes: 0, parameters: () => ({ table: this.#options.table }) };
    const call = new Call(options, undefined);
    const list = new CallList();
    call.waiting = list.add(call);
    sendAll(node, list);
  }

  async #connect(index: number): Promise<void> {
    const { nodes, token, tls, checkEveryMs, attemptTimeoutMs, events } = this.#options;
    const { signal } = this.#closing;
    const address = { ...nodes[index]!, token, tls, checkEveryMs };
    const node = await NodeConnection.open(address, attemptTimeoutMs, signal, events).catch(() => undefined);
    this.#ways[index] = node?.isOpen ? { node, calls: new CallList(), placement: null } : undefined;
    if (!node?.isOpen) return;
    this.#all.add(node);
    void node.closed.then(() => this.#all.delete(node));
    this.#ask(node);
  }

  #choose(): void {
    const ways = this.#open;
    const first = ways.find(({ placement }) => placement !== null)?.placement;
    const isKnown = first && Object.hasOwn(partitioners, first.partitioner) && first.kept.length > 0;
    this.#partitioner = isKnown ? partitioners[first.partitioner as PartitionerName] : undefined;
    this.#byHome = (first?.kept ?? []).map((_, home) => {
      const holders = ways.filter(({ placement }) => placement?.kept[home]);
      return holders[(home + this.#salt) % holders.length];
    });
  }
}

/** Wraps `events`, so that the answers to `placement` calls go to `holders`. All other events reach `events`. */
export function withPlacements(events: ConnectionEvents, holders: () => HolderConnections): ConnectionEvents {
  const isOwn = ({ options }: Call): boolean => options.message === 'placement';
  return {
    succeeded: (node, call, value, topicId) =>
      isOwn(call) ? holders().hear(node, value as PlacementData | null) : events.succeeded(node, call, value, topicId),
    failed: (node, call, error, topicId) =>
      isOwn(call) ? holders().hear(node, null) : events.failed(node, call, error, topicId),
    lost: (node, calls, error) => {
      holders().leave(node, 0);
      const others = calls.filter((call) => !isOwn(call));
      events.lost(node, others, error);
    },
    silent: (node) => {
      for (const call of node.pending) if (isOwn(call)) node.forget(call);
      events.silent(node);
    },
    room: events.room,
  };
}

/** Sends the calls for which the connection has room, and returns the others. The list is empty afterwards. */
function sendAll(node: NodeConnection, calls: CallList): Call[] {
  node.sendFrom(calls, () => false);
  const left = [...calls];
  for (const call of left) {
    calls.delete(call.waiting!);
    call.waiting = undefined;
  }
  return left;
}
