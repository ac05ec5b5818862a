import type { Epoch } from '../../kafka/log.ts';
import { BitacoraError } from '../../runtime/errors.ts';

// Tickets keep a forwarded write from taking effect after a later one. See
// docs/adr/0039-tickets-for-forwarded-writes.md.

type EpochId = Pick<Epoch, 'producerId' | 'producerEpoch'>;

/** An owner's epoch, with a reading of its monotonic clock. */
export interface Ticket extends EpochId {
  readonly issuedAtMs: number;
}

/**
 * A ticket as a node sends it with forwarded writes. The owner may put those writes into a batch for Kafka only in the
 * ticket's epoch, and only before `deadlineMs`.
 */
export interface ShownTicket extends Ticket {
  /** The deadline of the forwarded writes, by the owner's monotonic clock. */
  readonly deadlineMs: number;
}

/**
 * The error by which an owner refuses a call and issues a new ticket. Nothing was written. The sender may repeat the
 * call with this ticket.
 */
export class NewTicket extends BitacoraError {
  readonly ticket: Ticket;

  constructor(ticket: Ticket) {
    super('owner_changed', 'The write came too late to the owner of the partition. Nothing was written. Try again.');
    this.ticket = ticket;
  }
}

/** The owner has not reported the outcome of a call, so it may still run the call. */
export class NoOutcome extends BitacoraError {
  constructor() {
    const detail =
      'The node that writes to this partition did not answer. The write may take effect, now or later: read the key, or write again.';
    super('write_outcome_unknown', detail);
  }
}

/**
 * A ticket is renewed at this age. The margin for clock drift grows with a ticket's age, so an old ticket would shorten
 * the deadlines of calls.
 */
const ticketAgeMsMax = 60_000;

export function isSameEpoch(a: EpochId, b: EpochId): boolean {
  return a.producerId === b.producerId && a.producerEpoch === b.producerEpoch;
}

export function isLaterEpoch(a: EpochId | undefined, b: EpochId): boolean {
  return a?.producerId === b.producerId && a.producerEpoch > b.producerEpoch;
}

/**
 * Whether the owner should refuse a forwarded write and issue a new ticket. It should if the ticket is too old, or if
 * the ticket's deadline leaves the write less than half of its time. `fullDeadlineMs` is the deadline that the write
 * would have without a ticket.
 */
export function isStale({ issuedAtMs, deadlineMs }: ShownTicket, fullDeadlineMs: number, nowMs: number): boolean {
  return nowMs - issuedAtMs > ticketAgeMsMax || deadlineMs - nowMs < fullDeadlineMs - deadlineMs;
}
