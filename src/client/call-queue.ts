import { type TopicSessions, withTopicId } from '../web/topic-ids.ts';
import { Call, CallList, type CallOptions, Deadlines } from './calls.ts';
import type { ConnectionEvents, NodeConnection, TlsOptions } from './connection.ts';
import { DatabaseError, PositionUnknownError } from './errors.ts';
import { Failover } from './failover.ts';
import { HolderConnections, withPlacements } from './holder-connections.ts';
import { type SessionPositions, WriteOrder } from './session.ts';

const waitingCallsMax = 100_000;
const waitingBytesMax = 256 * 1024 * 1024;
/** The size limit of one call: the largest value that a node can be configured to accept, plus room for its key. */
const callBytesMax = (64 * 1024 + 128) * 1024;
const attemptTimeoutMsMax = 3_000;
const checkEveryMsMax = 1_000;
/**
 * The most times that one call resets the session's positions and is sent again, after a node did not recognize them.
 * One reset may not be enough: a node that has not yet noticed that the topic was recreated can give the client an old
 * position again.
 */
const restartsMax = 5;

export interface CallQueueOptions {
  readonly nodes: readonly { readonly host: string; readonly port: number }[];
  /** The longest time from the start of a call to its outcome. */
  readonly timeoutMs: number;
  readonly token: string | undefined;
  readonly tls: TlsOptions | undefined;
  readonly sessions: TopicSessions<SessionPositions>;
  readonly table?: string | null;
}

/** A response with the id of its topic. It is undefined if the response names none. */
export type Identified<T> = T & { readonly topicId?: string | undefined };

/**
 * Sends calls to a node in the order in which they were made, and resolves or rejects each call once. A read is retried
 * until it times out or has been refused as many times as there are nodes. `shutting_down` does not count as a refusal.
 * A write is retried only if the node said that it did nothing, and no later write of the same key has been made. A
 * write that was sent and not answered is never sent again: its outcome is unknown.
 */
export class CallQueue {
  readonly #options: CallQueueOptions;
  readonly #failover: Failover;
  readonly #holders: HolderConnections;
  /** Reads of single keys that are about to be sent straight to the nodes that keep those keys. */
  #forHolders: Call[] = [];
  readonly #order = new WriteOrder();
  /** Tracks every call in progress. */
  readonly #deadlines: Deadlines;
  /** The calls in progress that have not been sent. */
  readonly #waiting = new CallList();
  #waitingBytes = 0;
  #isSendDue = false;
  #closed: Promise<void> | undefined;
  #onIdle: () => void = () => {};

  constructor(options: CallQueueOptions) {
    this.#options = options;
    const { nodes, timeoutMs, token, tls } = options;
    this.#deadlines = new Deadlines(timeoutMs, (call) => this.#expire(call));
    const connecting = {
      nodes,
      token,
      tls,
      // Keep each attempt to connect short enough that a call can try all nodes before it times out.
      attemptTimeoutMs: Math.min(attemptTimeoutMsMax, Math.ceil(timeoutMs / (nodes.length + 1))),
      checkEveryMs: Math.min(checkEveryMsMax, Math.ceil(timeoutMs / 10)),
      events: withPlacements(this.#events(), () => this.#holders),
    };
    const current = (): NodeConnection | undefined => this.#failover.current;
    this.#holders = new HolderConnections({ ...connecting, table: options.table ?? null, current });
    this.#failover = new Failover({
      ...connecting,
      onAttempted: () => {
        if (this.#failover.isMisconfigured) {
          const error = new DatabaseError('unavailable', `${this.#failover.errors}.`);
          for (const call of this.#waiting) this.#fail(call, error);
        } else this.#send();
      },
    });
  }

  /**
   * Queues a call, and resolves with the node's response or rejects with a `DatabaseError`. If `signal` aborts, a read
   * immediately rejects with the code `closed`.
   */
  call(options: CallOptions, signal?: AbortSignal): Promise<unknown> {
    const refusal = this.#refusalOf(options);
    if (refusal !== undefined) return Promise.reject(refusal);
    const call = new Call(options, options.writes && this.#order.begin(options.writes));
    this.#deadlines.start(call);
    // Send a read straight to a node that keeps its key, unless the key is being written. The write goes to the current
    // node, and the read must not overtake it.
    if (options.key !== undefined && this.#holders.mayTake() && !this.#order.isWriting(options.key)) {
      call.topicChanges = this.#options.sessions.current.topicChanges;
      this.#forHolders.push(call);
      this.#sendSoon();
    } else this.#enqueue(call);
    if (signal === undefined) return call.outcome;
    const giveUp = (): void => {
      call.sent?.node.forget(call);
      this.#fail(call, new DatabaseError('closed', 'The call was canceled.'));
    };
    signal.addEventListener('abort', giveUp);
    return call.outcome.finally(() => signal.removeEventListener('abort', giveUp));
  }

  get hasWritten(): boolean {
    return this.#order.hasWritten;
  }

  /** Accepts no more calls, and resolves when those in progress have their outcomes and every connection is closed. */
  close(): Promise<void> {
    this.#closed ??= this.#end();
    return this.#closed;
  }

  async #end(): Promise<void> {
    if (this.#deadlines.size > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
    }
    await Promise.all([this.#failover.close(), this.#holders.close()]);
  }

  #refusalOf({ bytes }: CallOptions): DatabaseError | undefined {
    if (this.#closed !== undefined) return new DatabaseError('closed', 'The client was closed.');
    if (bytes > callBytesMax) {
      const detail = `The keys and values have ${bytes} bytes; no node accepts more than ${callBytesMax} in one call.`;
      return new DatabaseError('value_too_large', detail, 413);
    }
    const waitingCalls = this.#waiting.size + this.#forHolders.length;
    if (waitingCalls < waitingCallsMax && this.#waitingBytes + bytes <= waitingBytesMax) return undefined;
    const detail = 'Too many calls of this client are waiting to be sent; await some of them first.';
    return new DatabaseError('overloaded', detail, 503);
  }

  #enqueue(call: Call): void {
    call.topicChanges = this.#options.sessions.current.topicChanges;
    call.waiting = this.#waiting.add(call);
    this.#waitingBytes += call.options.bytes;
    if (call.ticket !== undefined) this.#order.rejoin(call.ticket);
    this.#sendSoon();
  }

  /** Schedules a send in a microtask, so that calls that are made together are sent together. */
  #sendSoon(): void {
    if (this.#isSendDue) return;
    this.#isSendDue = true;
    queueMicrotask(() => this.#send());
  }

  #send(): void {
    if (this.#forHolders.length > 0) {
      const reads = this.#forHolders;
      this.#forHolders = [];
      for (const call of this.#holders.send(reads)) this.#enqueue(call);
    }
    this.#isSendDue = false;
    if (this.#waiting.size === 0) return;
    const node = this.#failover.use();
    if (node !== undefined) this.#waitingBytes -= node.sendFrom(this.#waiting, this.#isBlocked);
  }

  readonly #isBlocked = ({ ticket }: Call): boolean => ticket !== undefined && this.#order.isBlocked(ticket);

  #events(): ConnectionEvents {
    return {
      succeeded: (node, call, value, topicId) => {
        if (topicId !== undefined && typeof value === 'object' && value !== null) {
          (value as { topicId?: string }).topicId = topicId;
        }
        if (call.options.message !== '') this.#failover.answered(node);
        this.#settle(call);
        call.resolve(value);
      },
      failed: (node, call, error, topicId) => {
        const { sessions } = this.#options;
        if (error instanceof DatabaseError && error.status === 503 && this.#mayRetry(node, call, error)) {
          this.#leave(node, error.message);
          this.#enqueue(call);
        } else if (
          error instanceof PositionUnknownError &&
          call.restarts < restartsMax &&
          !isCursorRefused(call, topicId)
        ) {
          call.restarts += 1;
          this.#restart(error, call, topicId);
          this.#enqueue(call);
        } else {
          // A failed conditional write reports the key's current version. Add it to the session, so that no later read
          // returns an older value, on any node.
          const { current } = error as Partial<DatabaseError>;
          if (current !== undefined) {
            withTopicId(current, topicId);
            sessions.of(topicId).saw(current.partition, current.offset + 1, current.topic ?? null);
          }
          this.#fail(call, error);
        }
      },
      lost: (node, calls, error) => {
        this.#failover.lost(node, error.message);
        for (const call of calls) {
          if (call.isRead) this.#enqueue(call);
          else this.#fail(call, outcomeUnknown(error.message, error));
        }
        this.#send();
      },
      silent: (node) => {
        this.#leave(node, 'it does not answer');
        for (const call of node.pending) {
          if (!call.isRead) continue;
          node.forget(call);
          this.#enqueue(call);
        }
      },
      room: (node) => {
        if (node === this.#failover.current) this.#send();
      },
    };
  }

  /** Continues the session from the partition ends that a node has reported in the error `position_unknown`. */
  #restart({ ends }: PositionUnknownError, call: Call, topicId: string | undefined): void {
    const { sessions } = this.#options;
    const isOtherTopic = topicId !== undefined && topicId !== (call.topicId ?? topicId);
    const session = sessions.moveTo(topicId);
    // If the topic is a new one, only advance the positions, because other calls may have seen later ones there.
    if (isOtherTopic) for (const { partition, position, topic } of ends) session.saw(partition, position, topic);
    else session.restart(ends, call.topicChanges);
  }

  /** Whether to retry a call at another node after `node` refused it without doing anything. */
  #mayRetry(node: NodeConnection, call: Call, { code }: DatabaseError): boolean {
    if (call.ticket !== undefined && !this.#order.isLatest(call.ticket)) return false;
    // Always retry after `shutting_down`: the node will soon be gone, or will accept the call after its restart.
    if (code === 'shutting_down') return true;
    // A refusal does not count as an attempt if the read went straight to a node that keeps its key.
    if (call.options.key !== undefined && this.#holders.has(node)) return true;
    call.refusals += 1;
    if (call.refusals >= this.#options.nodes.length) return false;
    return node !== this.#failover.current || this.#failover.mayLeave;
  }

  #expire(call: Call): void {
    const late = `within ${this.#options.timeoutMs} ms`;
    if (call.waiting !== undefined) {
      const detail =
        this.#failover.current === undefined
          ? `No node could be reached ${late}: ${this.#failover.errors}.`
          : `The call could not be sent ${late}, because the node does not accept the calls before it.`;
      this.#fail(call, new DatabaseError('unavailable', detail));
      return;
    }
    const detail = `The node did not answer ${late}`;
    call.sent?.node.forget(call);
    this.#leave(call.sent?.node, detail);
    this.#fail(call, call.isRead ? new DatabaseError('timeout', `${detail}.`) : outcomeUnknown(detail));
  }

  /** Switches to another node if `node` is still the current one. Calls in progress continue at `node`. */
  #leave(node: unknown, why: string): void {
    this.#holders.leave(node);
    const { current } = this.#failover;
    if (current === undefined || current !== node) return;
    for (const { ticket } of current.pending) if (ticket !== undefined) this.#order.leave(ticket);
    this.#failover.leave(why);
  }

  #fail(call: Call, error: unknown): void {
    if (call.waiting !== undefined) {
      this.#waiting.delete(call.waiting);
      call.waiting = undefined;
      this.#waitingBytes -= call.options.bytes;
    }
    this.#settle(call);
    call.reject(error);
  }

  #settle(call: Call): void {
    this.#deadlines.stop(call);
    if (call.ticket !== undefined && this.#order.end(call.ticket)) this.#sendSoon();
    if (this.#deadlines.size === 0) this.#onIdle();
  }
}

/** Whether a node has refused a call because its cursor is from another topic. No new session can help then. */
function isCursorRefused({ options: { cursorTopicId } }: Call, topicId: string | undefined): boolean {
  return cursorTopicId !== undefined && cursorTopicId !== (topicId ?? cursorTopicId);
}

function outcomeUnknown(why: string, cause?: unknown): DatabaseError {
  const detail = `The write was sent and not answered (${why}); it may or may not take effect.`;
  return new DatabaseError('write_outcome_unknown', detail, 504, { cause });
}
