import { blameQuota } from '../../kafka/log.ts';
import { pause, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, type ErrorCode, hasCode, ownerChanged } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { OwnerCall, Peer } from '../peers.ts';
import type { Outcome } from '../protocol/operation.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { OwnerParts } from './agreement.ts';
import type { OperationCall, QueuedCall, Reject, Resolve } from './call.ts';
import type { DirectWrites } from './direct-writes.ts';
import { Forwarding, tooLate } from './forwarding.ts';
import { Lane, type Try } from './lane.ts';
import { OwnedPartition } from './owned-partition.ts';

/**
 * A node that takes over a partition announces that in a record. Once the record is this old, other nodes no longer
 * prefer its writer as the owner. An owner that is still in use takes the partition over again at its first write after
 * this time, and so writes a new record.
 */
const ownerMsMax = 3_600_000;
/**
 * How long a call is retried while no holder of its partition is known. In a rolling restart, one holder may stop
 * before this node has heard that the other is back.
 */
const holderWaitMs = 1_000;
/** The errors after which a node has written nothing, and another node may be able to make the write. */
const tryElsewhereCodes: ReadonlySet<ErrorCode> = new Set([
  'shutting_down',
  'read_only',
  'topic_unusable',
  'not_caught_up',
]);

/** Routes each call to the node that owns the partition of its keys. See docs/adr/0018-conditional-writes.md. */
export class Router {
  /** True if the node is about to stop. It then leaves its partitions to other nodes. */
  isRetiring = false;
  readonly #options: OwnerParts;
  readonly #partitions = new Map<number, OwnedPartition>();
  readonly #lanes = new Map<number, Lane>();
  readonly #forwarding: Forwarding;
  /**
   * With SHARD, a call first fetches its keys' copies from other nodes. For each partition, this has a promise that
   * resolves when the fetches of all calls so far have ended.
   */
  readonly #asking = new Map<number, Promise<unknown>>();

  constructor(options: OwnerParts, direct: DirectWrites) {
    this.#options = options;
    const isCandidate = (peer: Peer, partition: number): boolean => this.candidates(partition).includes(peer);
    this.#forwarding = new Forwarding({ ...options, isCandidate, direct });
  }

  /** Whether this node is the one to expire or restore the key, whose record is in this partition. */
  readonly isInCharge = (key: Buffer, partition: number): boolean => {
    const { replica, homes, holders } = this.#options;
    // Only one node should delete an expired key or restore an overrun: the node that is first in line to own the key's
    // home. With SHARD, use the partition that has the key's record instead of the home, because the nodes that keep
    // the home may not see that record.
    const seenIn = holders === undefined ? homes.of(key, replica.partitions ?? 1) : partition;
    return !replica.isFromSnapshot && !this.isRetiring && this.candidates(seenIn)[0] === 'self';
  };

  /**
   * Runs the call at the owner of its keys' partition. Calls for the same key take effect in order. Rejects as
   * `Log.append` does, with the operation's own error, or with `condition_unconfirmed` or `partitions_differ`.
   */
  run(call: OperationCall): Promise<Outcome> {
    const { homes, replica } = this.#options;
    const home = homes.of(call.anchor, replica.partitions ?? 1);
    return new Promise((resolve, reject) => this.begin(call, home, resolve, reject));
  }

  /**
   * Runs the call at the owner of its keys' partition, and passes the outcome to a callback. `home` is the home of the
   * call's anchor.
   */
  begin(call: OperationCall, home: number, resolve: Resolve, reject: Reject): void {
    getOrAdd(this.#lanes, home, this.#newLane).run(call, resolve, reject);
  }

  readonly #newLane = (): Lane =>
    new Lane({
      plan: (each) => this.#plan(each),
      needsOwner: (each) => !each.onlyFollows || this.#options.homes.haveOwners,
      mayRetry: (...failed) => this.#mayRetry(...failed),
      recover: (...held) => this.#recover(...held),
      explain: (error) => blameQuota(this.#options.log, error),
      clock: this.#options.clock,
    });

  /** Runs a call that another node has forwarded to this one as the owner of the partition. */
  async runForwarded(
    call: OperationCall,
    { partition, ticket }: Pick<OwnerCall, 'partition' | 'ticket'>,
  ): Promise<Outcome> {
    call.ticket = ticket;
    if (this.isRetiring) {
      throw new BitacoraError('shutting_down', 'The node is shutting down. Another one has to write.');
    }
    try {
      await this.#agree(call);
      if (this.#homeOf(call) === partition && this.#keeps(partition)) return await this.#runHere(call, partition);
      // This node and the sender disagree on the call's partition or its holders, so one of them may have an outdated
      // agreement. Read it again, and let the sender retry.
      await this.#options.agreement.refresh();
    } catch (error) {
      throw blameQuota(this.#options.log, error);
    }
    throw ownerChanged();
  }

  /** The nodes that may own the partition, the best first. */
  candidates(partition: number): readonly (Peer | 'self')[] {
    const { peers, replica } = this.#options;
    if (peers === undefined) return ['self'];
    // The topic is undefined while the node opens a recreated topic.
    if (replica.topic === undefined) return [];
    const ranked = peers.ranked(replica.topic.topic, partition, this.#keeps(partition));
    // Rank the current owner first among the candidates, because each change of owner delays writes.
    const ownerId = this.#ownerIdOf(partition);
    const rank = (node: Peer | 'self'): number => {
      if (node === 'self' && this.isRetiring) return 2;
      return (node === 'self' ? peers.ownId : node.id) === ownerId ? 0 : 1;
    };
    return ranked.filter((node) => node !== 'self' || replica.hasCaughtUp).sort((a, b) => rank(a) - rank(b));
  }

  #ownerIdOf(partition: number): string | undefined {
    const { agreement, peers, clock } = this.#options;
    if (this.#partitions.get(partition)?.isOwned) return peers?.ownId;
    const owner = agreement.ownerOf(partition);
    return owner !== undefined && Math.abs(clock.nowMs() - owner.timestampMs) < ownerMsMax ? owner.node : undefined;
  }

  #plan(call: OperationCall): Try | undefined {
    const { agreement, holders, replica } = this.#options;
    const { terms } = agreement;
    if (terms === undefined) return undefined;
    const partition = this.#homeOf(call);
    const mayRunDirectly = holders === undefined && !this.isRetiring && replica.hasCaughtUp;
    const owned = mayRunDirectly && call.operation.prepare === undefined ? this.#partitions.get(partition) : undefined;
    if (owned?.isOwned) {
      const known = { terms, elsewhere: undefined };
      return { node: 'self', run: (each, resolve, reject) => owned.run(each, known, resolve, reject) };
    }
    const candidates = this.candidates(partition);
    const run: Try['run'] = (each, resolve, reject) => this.#attempt(each, partition, candidates).then(resolve, reject);
    return { node: candidates[0], run };
  }

  #mayRetry({ deadlineMs }: OperationCall, error: unknown, failingSinceMs: number): boolean {
    const { peers, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    if (hasCode(error, 'owner_changed')) return nowMs < deadlineMs;
    if (peers?.recheck === undefined || !hasCode(error, 'partition_unavailable')) return false;
    // With SHARD, only a holder can own the partition, and none is available now. Retry for up to `holderWaitMs`, in
    // case one comes back. But stop `holderWaitMs` before the deadline, so that a holder that appears at the last
    // moment still has time for the write.
    return nowMs < Math.min(failingSinceMs + holderWaitMs, deadlineMs - holderWaitMs);
  }

  async #recover(call: OperationCall, errors: readonly unknown[]): Promise<void> {
    if (errors.some((error) => hasCode(error, 'partition_unavailable'))) this.#options.peers?.recheck?.();
    if (errors.some((error) => hasCode(error, 'owner_changed'))) {
      await this.#withinDeadline(call, this.#options.agreement.refresh());
    }
    await this.#agree(call);
  }

  async #agree(call: OperationCall): Promise<void> {
    const { agreement, clock } = this.#options;
    for (let attempts = 0; agreement.terms === undefined; attempts += 1) {
      if (attempts > 0) await pause(clock, Math.min(100, 5 * attempts));
      await this.#withinDeadline(call, agreement.settle()).catch((error: unknown) => {
        // Retry after `owner_changed`, which can happen if another node is setting up the agreement at the same moment.
        if (!this.#mayRetry(call, error, 0)) throw error;
      });
    }
  }

  async #withinDeadline(call: OperationCall, work: Promise<void>): Promise<void> {
    const { clock } = this.#options;
    const leftMs = call.deadlineMs - clock.monotonicMs();
    const done = work.then(() => true);
    if ((await withDeadline(done, Math.max(0, leftMs), clock)) && leftMs > 0) return;
    const detail =
      'The nodes did not agree in time on the owner of the partition. Nothing was written. Try again later.';
    throw new BitacoraError('log_unavailable', detail);
  }

  async #attempt(call: OperationCall, partition: number, candidates: readonly (Peer | 'self')[]): Promise<Outcome> {
    const { holders, clock } = this.#options;
    for (const node of candidates) {
      if (clock.monotonicMs() >= call.deadlineMs) throw tooLate();
      if (node === 'self') return this.#runHere(call, partition);
      const outcome = await this.#forwarding.send(node, partition, call);
      if (outcome === 'unsent' || (outcome instanceof BitacoraError && tryElsewhereCodes.has(outcome.code))) continue;
      if (outcome instanceof BitacoraError) throw outcome;
      return outcome;
    }
    if (this.#keeps(partition)) throw notCaughtUp('No other node can make the write.');
    throw holders!.unavailable(partition);
  }

  async #runHere(call: OperationCall, partition: number): Promise<Outcome> {
    const { agreement, holders, replica, store, keyIndex, clock } = this.#options;
    // A node that has not caught up cannot run operations. Refuse here, so that it does not take the partition away
    // from a node that can.
    if (!replica.hasCaughtUp) throw notCaughtUp('Another node has to write.');
    const { terms } = agreement;
    if (terms === undefined || this.#homeOf(call) !== partition) throw ownerChanged();
    let elsewhere: QueuedCall['elsewhere'];
    if (holders !== undefined) {
      const withValues = !call.operation.isBlind?.(call.args);
      const onlyPuts = call.operation.onlyPuts?.(call.args);
      const asked = holders.elsewhere(call.keys, { withValues, onlyPuts, positions: agreement.active?.markers });
      // With SHARD, each call first asks other nodes for its keys' copies (`asked`). The answers may arrive in any
      // order, so each call also waits for the answers to earlier calls. This keeps the writes of one key in order.
      const inTurn = Promise.allSettled([this.#asking.get(partition), asked]).then(() => {});
      this.#asking.set(partition, inTurn);
      elsewhere = await inTurn.then(() => asked);
    }
    if (call.operation.prepare !== undefined) {
      const current = (key: Buffer): Buffer => (call.rows && keyIndex()?.spellingsOf(key)[0]?.key) ?? key;
      const here = call.keys.map((key) => store.get(current(key), clock.nowMs()));
      await call.prepare([...here, ...(elsewhere ?? []).flat().map(({ found }) => found)]);
    }
    const owned = getOrAdd(this.#partitions, partition, () => new OwnedPartition({ ...this.#options, partition }));
    return new Promise((resolve, reject) => owned.run(call, { terms, elsewhere }, resolve, reject));
  }

  #keeps(partition: number): boolean {
    return this.#options.placement.holds(partition);
  }

  /** The partition to which all nodes write the keys of the call. */
  #homeOf({ keys, rows, anchor }: OperationCall): number {
    const { replica, homes } = this.#options;
    const partitions = replica.partitions ?? 1;
    const home = homes.of(anchor, partitions);
    if (keys.length === 1 || rows?.anchor !== undefined || keys.every((key) => homes.of(key, partitions) === home)) {
      return home;
    }
    const all = [...new Set(keys.map((key) => homes.of(key, partitions)))].sort((a, b) => a - b);
    const advice =
      homes.agreed?.partitioner === 'murmur2-tag'
        ? 'Keys with the same {tag} share a partition.'
        : 'With PARTITIONER=murmur2-tag, keys with the same {tag} would share a partition.';
    const detail = `The keys belong to partitions ${all.join(', ')}, but an atomic batch can only write to one. Nothing was written. ${advice}`;
    throw new BitacoraError('partitions_differ', detail);
  }
}
