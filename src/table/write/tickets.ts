import type { Epoch, Log } from '../../kafka/log.ts';
import { Backoff, type Clock, pause, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Agreement } from './agreement.ts';

// Tickets keep a forwarded write from taking effect after a later one. See docs/adr/0039-tickets-for-forwarded-writes.md.

type EpochId = Pick<Epoch, 'producerId' | 'producerEpoch'>;

/** An owner's epoch, with a reading of its monotonic clock. */
export interface Ticket extends EpochId {
  readonly issuedAtMs: number;
}

/** A ticket in a request. The owner may put the calls into a batch only in this epoch, and only before the deadline. */
export interface ShownTicket extends Ticket {
  /** By the owner's monotonic clock. */
  readonly deadlineMs: number;
}

/** The owner has written nothing. It runs the call if that comes again with this ticket. */
export class NewTicket extends BitacoraError {
  readonly ticket: Ticket;

  constructor(ticket: Ticket) {
    super('owner_changed', 'The write came too late to the owner of the partition. Nothing was written. Try again.');
    this.ticket = ticket;
  }
}

/** The owner has not told the outcome of a call, so it may still have the call before it. */
export class NoOutcome extends BitacoraError {
  constructor() {
    const detail =
      'The node that writes to this partition did not answer. The write may take effect, now or later: read the key, or write again.';
    super('write_outcome_unknown', detail);
  }
}

/** The owner's clock runs at least this fast, compared with the sender's. NTP changes the rate of each by at most 0.05 %. */
const clockRateMin = 0.999;
/** The allowance for the clock's rate grows with the age of a ticket, and shortens deadlines. */
const ticketAgeMsMax = 60_000;
/** With less time left, a sender waits for the deadline, which disturbs no owner. */
const fenceMsMin = 1_000;

export function isSameEpoch(a: EpochId, b: EpochId): boolean {
  return a.producerId === b.producerId && a.producerEpoch === b.producerEpoch;
}

/**
 * Whether the owner should give out a new ticket, because this one is old, or delays have taken more than half of the call's time.
 * `fullDeadlineMs` is the deadline that the call would have without delays.
 */
export function isStale({ issuedAtMs, deadlineMs }: ShownTicket, fullDeadlineMs: number, nowMs: number): boolean {
  return nowMs - issuedAtMs > ticketAgeMsMax || deadlineMs - nowMs < fullDeadlineMs - deadlineMs;
}

export interface TicketsOptions {
  readonly log: Pick<Log, 'takeOver'>;
  readonly agreement: Pick<Agreement, 'ownerOf'>;
  readonly clock: Clock;
}

/** The tickets that this node has got from the owners of partitions. */
export class Tickets {
  readonly #options: TicketsOptions;
  /** By partition. */
  readonly #held = new Map<number, { readonly node: string; readonly ticket: Ticket; readonly gotAtMs: number }>();

  constructor(options: TicketsOptions) {
    this.#options = options;
  }

  keep(partition: number, node: string, ticket: Ticket): void {
    this.#held.set(partition, { node, ticket, gotAtMs: this.#options.clock.monotonicMs() });
  }

  /** The owner read its clock before this node got the ticket, so its deadline is never later than `deadlineMs`. Returns null if there is no ticket. */
  show(partition: number, node: string, deadlineMs: number): ShownTicket | null {
    const held = this.#held.get(partition);
    if (held?.node !== node) return null;
    const { ticket, gotAtMs } = held;
    return { ...ticket, deadlineMs: Math.floor(ticket.issuedAtMs + (deadlineMs - gotAtMs) * clockRateMin) };
  }

  /** Resolves when the owner can no longer put calls with this ticket into a batch that Kafka takes: its epoch or their time has ended. */
  async revoke(partition: number, ticket: Ticket, deadlineMs: number): Promise<void> {
    const { log, agreement, clock } = this.#options;
    const leftMs = (): number => Math.ceil(deadlineMs - clock.monotonicMs());
    for (const backoff = new Backoff(50, 500); leftMs() > 0; ) {
      const owner = agreement.ownerOf(partition);
      if (owner?.producerId === ticket.producerId && owner.producerEpoch > ticket.producerEpoch) return;
      if (leftMs() >= fenceMsMin) {
        // This fails if Kafka is away, or if another node takes over at the same moment.
        const fenced = log.takeOver(partition, ticket.producerId).catch(() => undefined);
        if ((await withDeadline(fenced, leftMs(), clock)) !== undefined) return;
      }
      await pause(clock, Math.max(0, Math.min(backoff.nextMs(), leftMs())));
    }
  }
}
