import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { CallOutcome, Peer } from '../peers.ts';
import type { Call } from './call.ts';
import { NewTicket, NoOutcome, type Tickets } from './tickets.ts';

export interface ForwardingOptions {
  /** As `topicName` writes it; undefined while the node opens the topic again. */
  readonly topic: () => string | undefined;
  /** Whether the peer can still own the partition. */
  readonly isCandidate: (peer: Peer, partition: number) => boolean;
  readonly tickets: Tickets;
  readonly clock: Clock;
}

interface Waiting {
  readonly call: Call;
  settle(outcome: CallOutcome | 'unsent'): void;
}

/** The most that goes to another node in one request. */
const requestKeysMax = 1_000;
const requestBytesMax = 1024 * 1024;
const waitingBytesMax = 64 * 1024 * 1024;

/** Sends calls to the owners of partitions. While one request for a partition is in progress, further calls wait and then go together. */
export class Forwarding {
  readonly #options: ForwardingOptions;
  /** By partition and node. */
  readonly #routes = new Map<string, Waiting[]>();
  #bytes = 0;

  constructor(options: ForwardingOptions) {
    this.#options = options;
  }

  /** `unsent`: the peer has written nothing. */
  async send(peer: Peer, partition: number, call: Call): Promise<CallOutcome | 'unsent'> {
    if (this.#bytes + call.bytes > waitingBytesMax) return tooLate();
    this.#bytes += call.bytes;
    const route = `${partition} ${peer.id}`;
    const outcome = await new Promise<CallOutcome | 'unsent'>((settle) => {
      const waiting = this.#routes.get(route);
      if (waiting !== undefined) waiting.push({ call, settle });
      else {
        this.#routes.set(route, [{ call, settle }]);
        void this.#sendAll(route, peer, partition);
      }
    });
    this.#bytes -= call.bytes;
    return outcome;
  }

  async #sendAll(route: string, peer: Peer, partition: number): Promise<void> {
    const { tickets, clock } = this.#options;
    for (const waiting = this.#routes.get(route)!; waiting.length > 0; ) {
      const nowMs = clock.monotonicMs();
      const sent: Waiting[] = [];
      for (const each of takeRequest(waiting)) {
        if (each.call.deadlineMs > nowMs) sent.push(each);
        else each.settle(tooLate());
      }
      if (sent.length === 0) continue;
      const outcomes = await this.#request(peer, partition, sent, nowMs);
      const changed = outcomes.find(isOwnerChanged);
      const again: Waiting[] = [];
      for (const [i, each] of sent.entries()) {
        const outcome = outcomes[i]!;
        if (outcome instanceof NewTicket) again.push(each);
        else each.settle(outcome);
      }
      const newest = outcomes.findLast((outcome) => outcome instanceof NewTicket);
      if (newest !== undefined) tickets.keep(partition, peer.id, newest.ticket);
      waiting.unshift(...again);
      // Some calls are going to be tried again, and those that wait must not overtake them.
      if (changed !== undefined) for (const { settle } of waiting.splice(0)) settle(changed);
    }
    this.#routes.delete(route);
  }

  /** Returns an outcome for each call. A client that gets an unknown one may write again, so the ticket is revoked first. */
  async #request(
    peer: Peer,
    partition: number,
    sent: readonly Waiting[],
    nowMs: number,
  ): Promise<readonly (CallOutcome | 'unsent')[]> {
    const { isCandidate, tickets } = this.#options;
    const topic = this.#options.topic();
    if (topic === undefined || !isCandidate(peer, partition)) return sent.map(() => 'unsent');
    const deadlineMs = Math.max(...sent.map(({ call }) => call.deadlineMs));
    const calls = sent.map(({ call }) => ({ name: call.operation.name, args: call.args, author: call.author }));
    const ticket = tickets.show(partition, peer.id, deadlineMs);
    const told = await peer.write({ topic, partition, calls, ticket, timeoutMs: Math.ceil(deadlineMs - nowMs) });
    const outcomes = sent.map((_, i) => (told === 'unsent' ? told : (told[i] ?? new NoOutcome())));
    if (ticket !== null && outcomes.some((outcome) => outcome instanceof NoOutcome))
      await tickets.revoke(partition, ticket, deadlineMs);
    return outcomes;
  }
}

function isOwnerChanged(outcome: CallOutcome | 'unsent'): boolean {
  return outcome instanceof BitacoraError && outcome.code === 'owner_changed' && !(outcome instanceof NewTicket);
}

function takeRequest(waiting: Waiting[]): Waiting[] {
  let [keys, bytes] = [0, 0];
  const end = waiting.findIndex(({ call }, i) => {
    keys += call.keys.length;
    bytes += call.bytes;
    return i > 0 && (keys > requestKeysMax || bytes > requestBytesMax);
  });
  return waiting.splice(0, end < 0 ? waiting.length : end);
}

export function tooLate(): BitacoraError {
  const detail =
    'The node that writes to this partition is too slow, or too many writes are waiting for it. Nothing was written. Try again later.';
  return new BitacoraError('overloaded', detail);
}
