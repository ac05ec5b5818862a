import { type Clock, withDeadline } from '../runtime/clock.ts';
import type { CallOutcome, OwnerCall } from '../table/peers.ts';
import {
  encodeCalls,
  encodeShared,
  isRefused,
  noOutcomes,
  outcomesBytesMax,
  outcomesIn,
  type SharedLine,
  sharedCallsMax,
} from './owner-calls.ts';
import type { RawAnswer } from './peer-answer.ts';
import { type PeerRequest, PeerRequestError } from './peer-http.ts';

type Told = readonly CallOutcome[] | 'unsent';

export interface OwnerRequestsOptions {
  readonly clock: Clock;
  readonly valueBytesMax: number;
  post(
    topic: string,
    request: Pick<PeerRequest, 'timeoutMs' | 'bodyBytesMax' | 'onBytes'>,
    body: Buffer,
  ): Promise<RawAnswer>;
}

interface Waiting {
  readonly call: OwnerCall;
  readonly body: Buffer;
  /** Reports the outcomes to the caller that waits for them. Calling it again has no effect. */
  settle(told: Told): void;
}

const lineEnd = 0x0a;
/**
 * The size limit of a request that several partitions share. At this size, its JSON cannot have more values than a peer
 * accepts.
 */
const sharedBytesMax = 128 * 1024;
/**
 * Calls share a request only if their time limits differ by at most this much, because the request gets the longest.
 */
const timeoutsApartMsMax = 100;
/** After sending requests, the sender collects new calls until a response begins, but for at most this long. */
const overdueMs = 3;

/**
 * Sends forwarded calls to one peer. The calls of several partitions share a request, because a request costs more than
 * its writes. The peer responds with a line for each partition as soon as it is done, so a slow partition delays no
 * other.
 */
export class OwnerRequests {
  readonly #options: OwnerRequestsOptions;
  #waiting: Waiting[] = [];
  /** The calls that have been sent, and have no outcome yet. */
  readonly #sent = new Set<Waiting>();
  readonly #all = new Set<Promise<Told>>();
  #isSending = false;

  constructor(options: OwnerRequestsOptions) {
    this.#options = options;
  }

  write(call: OwnerCall): Promise<Told> {
    const told = new Promise<Told>((resolve) => {
      const settle = (outcomes: Told): void => {
        this.#sent.delete(waiting);
        this.#all.delete(told);
        resolve(outcomes);
      };
      const waiting = { call, body: encodeCalls(call), settle };
      this.#waiting.push(waiting);
    });
    this.#all.add(told);
    if (!this.#isSending) void this.#sendAll();
    return told;
  }

  /** Resolves when the calls so far have their outcomes. */
  async answered(): Promise<void> {
    await Promise.all(this.#all);
  }

  /** Stops waiting for the peer. The outcomes of the calls that were sent are then unknown. */
  giveUp(): void {
    for (const { settle } of this.#waiting.splice(0)) settle('unsent');
    for (const { call, settle } of [...this.#sent]) settle(noOutcomes(call));
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    while (this.#waiting.length > 0) {
      await new Promise((resolve) => setImmediate(resolve));
      const requests: Promise<void>[] = [];
      while (this.#waiting.length > 0) requests.push(this.#send(this.#takeRequest()));
      await withDeadline(Promise.race(requests), overdueMs, this.#options.clock);
    }
    this.#isSending = false;
  }

  #takeRequest(): Waiting[] {
    const { topic, timeoutMs } = this.#waiting[0]!.call;
    const taken: Waiting[] = [];
    let bytes = 0;
    this.#waiting = this.#waiting.filter((each) => {
      const fits = taken.length === 0 || (bytes + each.body.length <= sharedBytesMax && taken.length < sharedCallsMax);
      const isAlike = each.call.topic === topic && Math.abs(each.call.timeoutMs - timeoutMs) <= timeoutsApartMsMax;
      if (!fits || !isAlike) return true;
      bytes += each.body.length;
      taken.push(each);
      return false;
    });
    return taken;
  }

  /** Sends the calls in one request. Resolves when the response begins, or the request fails. */
  #send(all: readonly Waiting[]): Promise<void> {
    const { post, valueBytesMax } = this.#options;
    const [first] = all as [Waiting];
    const timeoutMs = Math.max(...all.map(({ call }) => call.timeoutMs));
    const bodyBytesMax = all.reduce(
      (sum, { call, body }) => sum + outcomesBytesMax(call, body.length, valueBytesMax),
      0,
    );
    const body = encodeShared(all.map((each) => each.body));
    const settleRest = (toldOf: (call: OwnerCall) => Told): void => {
      for (const each of all) if (this.#sent.has(each)) each.settle(toldOf(each.call));
    };
    for (const each of all) this.#sent.add(each);
    return new Promise((resolve) => {
      const takeLines = linesTo((line) => this.#takeLine(line, all));
      const onBytes = (bytes: Buffer): void => {
        takeLines(bytes);
        resolve();
      };
      post(first.call.topic, { timeoutMs, bodyBytesMax, onBytes }, body)
        .then(
          (raw) => settleRest(isRefused(raw) ? () => 'unsent' : noOutcomes),
          (error: unknown) =>
            settleRest(error instanceof PeerRequestError && !error.isSent ? () => 'unsent' : noOutcomes),
        )
        .finally(resolve);
    });
  }

  #takeLine(text: string, all: readonly Waiting[]): void {
    const line: Partial<SharedLine> & { outcomes: unknown[] } = parsedOrNothing(text) ?? {};
    const waiting = all[line.at ?? -1];
    if (waiting === undefined || !this.#sent.has(waiting)) return;
    if (line.isApplied === true) waiting.call.onApplied?.();
    waiting.settle(line.isRefused === true ? 'unsent' : outcomesIn(line.outcomes, waiting.call));
  }
}

/** Returns a function that takes the pieces of a text, and passes each whole line on. */
function linesTo(onLine: (line: string) => void): (bytes: Buffer) => void {
  let begun: Buffer[] = [];
  return (bytes) => {
    let from = 0;
    for (let end = bytes.indexOf(lineEnd); end >= 0; end = bytes.indexOf(lineEnd, from)) {
      onLine(
        begun.length === 0
          ? bytes.toString('utf8', from, end)
          : `${Buffer.concat([...begun, bytes.subarray(from, end)])}`,
      );
      begun = [];
      from = end + 1;
    }
    if (from < bytes.length) begun.push(bytes.subarray(from));
  };
}

function parsedOrNothing(text: string): ReturnType<typeof JSON.parse> {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
