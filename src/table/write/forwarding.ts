import { Backoff, pause, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { type CallOutcome, endOf, type Peer, topicName } from '../peers.ts';
import { isLaterEpoch, NewTicket, NoOutcome, type ShownTicket, type Ticket } from '../protocol/tickets.ts';
import { sliceEnd } from '../slices.ts';
import type { OwnerParts } from './agreement.ts';
import type { OperationCall } from './call.ts';
import type { DirectWrites } from './direct-writes.ts';

export interface ForwardingOptions extends OwnerParts {
  /** Whether the peer can still own the partition. */
  readonly isCandidate: (peer: Peer, partition: number) => boolean;
  readonly direct: DirectWrites;
}

/** The outcome of a forwarded call. `unsent` means that the peer has written nothing. */
type Forwarded = CallOutcome | 'unsent';

interface Waiting {
  readonly call: OperationCall;
  settle(outcome: Forwarded): void;
}

/** The limits on the keys and bytes in one request to another node. */
const requestKeysMax = 1_000;
const requestBytesMax = 1024 * 1024;
const waitingBytesMax = 64 * 1024 * 1024;
/**
 * The lowest assumed ratio of the owner's clock rate to the sender's. NTP changes the rate of each clock by at most
 * 0.05 %.
 */
const clockRateMin = 0.999;
/**
 * If an owner does not answer a forwarded call, the sender fences it, so that it cannot make the write later. If the
 * call's deadline is closer than this, the sender just waits for the deadline instead, because the owner cannot write
 * after it either.
 */
const fenceMsMin = 1_000;

/**
 * Sends calls to the owners of partitions. While one request for a partition is in progress, further calls wait and
 * then go together.
 */
export class Forwarding {
  readonly #options: ForwardingOptions;
  /** The waiting calls for each pair of partition and node. */
  readonly #routes = new Map<string, Waiting[]>();
  /** The ticket that this node has received from the owner of each partition. */
  readonly #tickets = new Map<number, { readonly node: string; readonly ticket: Ticket; readonly gotAtMs: number }>();
  #bytes = 0;

  constructor(options: ForwardingOptions) {
    this.#options = options;
  }

  async send(peer: Peer, partition: number, call: OperationCall): Promise<Forwarded> {
    if (this.#bytes + call.bytes > waitingBytesMax) return tooLate();
    this.#bytes += call.bytes;
    const route = `${partition} ${peer.id}`;
    const isIdle = !this.#routes.has(route);
    const settled = new Promise<Forwarded>((settle) => getOrAdd(this.#routes, route, () => []).push({ call, settle }));
    if (isIdle) void this.#sendAll(route, peer, partition);
    const outcome = await settled;
    this.#bytes -= call.bytes;
    return outcome;
  }

  async #sendAll(route: string, peer: Peer, partition: number): Promise<void> {
    const { clock, direct } = this.#options;
    const earlier = direct.ended(partition);
    if (earlier !== undefined) await earlier;
    for (const waiting = this.#routes.get(route)!; waiting.length > 0; ) {
      const taken = takeRequest(waiting);
      const nowMs = clock.monotonicMs();
      const sent: Waiting[] = [];
      for (const each of taken) {
        if (each.call.deadlineMs > nowMs) sent.push(each);
        else each.settle(tooLate());
      }
      if (sent.length === 0) continue;
      const outcomes = await this.#request(peer, partition, sent, nowMs);
      const changed = outcomes.find((each) => hasCode(each, 'owner_changed') && !(each instanceof NewTicket));
      const again: Waiting[] = [];
      for (const [i, each] of sent.entries()) {
        const outcome = outcomes[i]!;
        if (outcome instanceof NewTicket) again.push(each);
        else each.settle(outcome);
      }
      const newest = outcomes.findLast((outcome) => outcome instanceof NewTicket);
      if (newest) this.#tickets.set(partition, { node: peer.id, ticket: newest.ticket, gotAtMs: clock.monotonicMs() });
      waiting.unshift(...again);
      // After a change of owner, the waiting calls fail too. Otherwise they would overtake the failed calls, which are
      // going to be retried.
      if (changed !== undefined) for (const { settle } of waiting.splice(0)) settle(changed);
    }
    this.#routes.delete(route);
  }

  /**
   * Sends the calls to the owner, and returns an outcome for each. If an outcome is unknown, it first makes sure that
   * the owner can no longer run the call. Otherwise the call could overwrite the client's next write.
   */
  async #request(peer: Peer, partition: number, sent: readonly Waiting[], nowMs: number): Promise<Forwarded[]> {
    const { isCandidate, replica, holders } = this.#options;
    // `replica.topic` is undefined for a moment during a rebuild. The calls then count as not sent.
    const topic = replica.topic && topicName(replica.topic);
    if (topic === undefined || !isCandidate(peer, partition)) return sent.map(() => 'unsent');
    const deadlineMs = Math.max(...sent.map(({ call }) => call.deadlineMs));
    const calls = sent.map(({ call: { operation, args, author, rows } }) => ({
      name: operation.name,
      args,
      author,
      rows,
    }));
    const ticket = this.#ticketFor(partition, peer.id, deadlineMs);
    const before = replica.topic;
    let isApplied = false;
    const onApplied = (): void => {
      isApplied = true;
    };
    const timeoutMs = Math.ceil(deadlineMs - nowMs);
    const told = await peer.write({ topic, partition, calls, ticket, timeoutMs, onApplied });
    const outcomes = sent.map((_, i) => (told === 'unsent' ? told : (told[i] ?? new NoOutcome())));
    if (isApplied && told !== 'unsent' && replica.topic === before) holders?.noteApplied(partition, endOf(told));
    if (ticket !== null && outcomes.some((outcome) => outcome instanceof NoOutcome)) {
      await this.#revoke(partition, ticket, deadlineMs);
    }
    return outcomes;
  }

  /**
   * Returns the ticket to send to this owner, or null if this node has none from it. The ticket gets `deadlineMs`,
   * converted to the owner's clock. The conversion errs on the early side, because the owner read its clock before this
   * node received the ticket.
   */
  #ticketFor(partition: number, node: string, deadlineMs: number): ShownTicket | null {
    const held = this.#tickets.get(partition);
    if (held?.node !== node) return null;
    const { ticket, gotAtMs } = held;
    return { ...ticket, deadlineMs: Math.floor(ticket.issuedAtMs + (deadlineMs - gotAtMs) * clockRateMin) };
  }

  /**
   * Makes sure that the owner can no longer write the calls that were sent with this ticket. It fences the owner, or
   * else waits until another node has done so or the deadline has passed.
   */
  async #revoke(partition: number, ticket: Ticket, deadlineMs: number): Promise<void> {
    const { log, agreement, clock } = this.#options;
    const leftMs = (): number => Math.ceil(deadlineMs - clock.monotonicMs());
    for (const backoff = new Backoff(50, 500); leftMs() > 0; ) {
      if (isLaterEpoch(agreement.ownerOf(partition), ticket)) return;
      if (leftMs() >= fenceMsMin) {
        // Fencing fails if Kafka is unreachable, or if another node takes over at the same moment. The loop then tries
        // again.
        const fenced = log.takeOver(partition, ticket.producerId).catch(() => undefined);
        if ((await withDeadline(fenced, leftMs(), clock)) !== undefined) return;
      }
      await pause(clock, Math.max(0, Math.min(backoff.nextMs(), leftMs())));
    }
  }
}

function takeRequest(waiting: Waiting[]): Waiting[] {
  const byKeys = sliceEnd(waiting, ({ call }) => call.keys.length, 0, requestKeysMax);
  const byBytes = sliceEnd(waiting, ({ call }) => call.bytes, 0, requestBytesMax);
  return waiting.splice(0, Math.min(byKeys, byBytes));
}

export function tooLate(): BitacoraError {
  const detail =
    'The node that writes to this partition is too slow, or too many writes are waiting for it. Nothing was written. Try again later.';
  return new BitacoraError('overloaded', detail);
}
