export type ReadConsistency = 'local' | 'session' | 'linearizable';

/** One request of one client, and what became of it. Times are of one clock, in microseconds. */
export interface Operation {
  /** `incr` and `peek` are for counters. They go to the Redis port, whose replies have no `answer`. */
  readonly kind: 'put' | 'delete' | 'get' | 'incr' | 'peek';
  /** Only of a get. */
  readonly consistency?: ReadConsistency;
  readonly client: number;
  readonly node: number;
  readonly key: string;
  /** What a put wrote, or another operation returned; undefined: nothing. No two puts write the same value. */
  readonly value: string | undefined;
  /** The value that the key had to have for a put ('' for none), if the put had a condition. */
  readonly expected?: string | undefined;
  /** The condition was false. */
  readonly isRefused?: boolean;
  readonly calledUs: number;
  readonly returnedUs: number;
  /** A write that failed did not happen. One that is unknown may have taken effect, or may still do so. */
  readonly outcome: 'ok' | 'failed' | 'unknown';
  /** The node responded with 504. An outcome is also unknown if there was no response. */
  readonly isTimedOut?: boolean;
  /** The response, where the outcome is ok. */
  readonly answer: Answer | undefined;
}

export interface Answer {
  readonly partition: number;
  /** Of the record that was written or read; undefined: there is no value. */
  readonly offset: number | undefined;
  /** How much of the partition the response rests on: the records below that offset. */
  readonly position: number;
  /** The highest position of the partition that the client had seen when it called. */
  readonly seenPosition: number;
  /** Whether the node's own reads see the write already. */
  readonly isApplied: boolean;
}

export type Answered = Operation & { readonly answer: Answer };

export function isAnswered(operation: Operation): operation is Answered {
  return operation.answer !== undefined;
}

/** Only increments and peeks write such a key. */
export function isCounter(key: string): boolean {
  return key.includes('-counter-');
}

export function isWrite({ kind }: Operation): boolean {
  return kind !== 'get' && kind !== 'peek';
}

/**
 * The history without what may be lost by design: writes may have happened or not, and reads and false conditions say
 * nothing.
 */
export function withoutGuarantees(history: readonly Operation[]): Operation[] {
  return history
    .filter((each) => isWrite(each) && !each.isRefused)
    .map((write) => (write.outcome === 'ok' ? { ...write, outcome: 'unknown', answer: undefined } : write));
}

/**
 * The history of a log that had lost records: without the reads that a node answered before it noticed. From then on it
 * answers linearizable reads and applies writes again.
 */
export function sinceNoticed(history: readonly Operation[]): Operation[] {
  const noticedUs = new Map<number, number>();
  for (const { kind, consistency, node, answer, returnedUs } of history) {
    const isProof = kind === 'get' ? consistency === 'linearizable' && answer !== undefined : answer?.isApplied;
    if (isProof) noticedUs.set(node, Math.min(returnedUs, noticedUs.get(node) ?? returnedUs));
  }
  const isOld = ({ kind, consistency, node, calledUs }: Operation): boolean =>
    kind === 'get' && consistency !== 'linearizable' && calledUs < (noticedUs.get(node) ?? Number.POSITIVE_INFINITY);
  return history.filter((operation) => !isOld(operation));
}

/**
 * For how long a node did not take writes, or answer linearizable reads, of some partition: the longest time of all.
 */
export function longestPauses(history: readonly Operation[]): { readonly writesMs: number; readonly readsMs: number } {
  const lastUs = new Map<string, number>();
  const longestUs = { writes: 0, reads: 0 };
  const answered = history.filter(isAnswered).sort((a, b) => a.returnedUs - b.returnedUs);
  for (const { kind, consistency, node, answer, returnedUs } of answered) {
    if (kind === 'get' ? consistency !== 'linearizable' : !answer.isApplied) continue;
    const what = kind === 'get' ? 'reads' : 'writes';
    const key = `${what} ${node} ${answer.partition}`;
    longestUs[what] = Math.max(longestUs[what], returnedUs - (lastUs.get(key) ?? returnedUs));
    lastUs.set(key, returnedUs);
  }
  return { writesMs: Math.round(longestUs.writes / 1_000), readsMs: Math.round(longestUs.reads / 1_000) };
}
