// Judges what a client has seen at each node, and what `bitacora status` has said meanwhile. All times are those of
// `performance.now()` in the test's process.

/** One answer, or one error, of a node. */
export interface Probe {
  readonly request: string;
  readonly sentMs: number;
  /** The status of a response that is no answer, or the reason why there is no response. */
  readonly error?: string;
  /** The answer is at least this old: for so long before the request, Kafka had acknowledged a write that it lacks. */
  readonly ageMs: number;
  /** The header `Bitacora-Stale-Ms`. */
  readonly staleMs: number | undefined;
  /** The age that the request allows: its `maxStaleMs`, or 0 for a linearizable read. */
  readonly boundMs: number | undefined;
}

/** The probes that were sent to one node together. */
export interface Round {
  readonly node: string;
  readonly sentMs: number;
  readonly probes: readonly Probe[];
}

export interface StatusRun {
  readonly startMs: number;
  readonly endMs: number;
  readonly code: number | null;
  readonly allIsWell: boolean;
  readonly problems: readonly { readonly problem: string; readonly node?: string }[];
  readonly notes?: readonly string[];
}

/** `status` must fail once a client has suffered for this long. */
export const noticedWithinMs = 15_000;

/** Returns the answers that were older than they said, at most one for each node and promise. */
export function misdatedAnswers(rounds: readonly Round[], limitMs: number): string[] {
  const broken = new Map<string, string>();
  for (const { node, probes } of rounds) {
    for (const { request, ageMs, staleMs, boundMs } of probes) {
      const note = (promise: string) =>
        broken.set(
          `${node} ${promise}`,
          `${promise}: ${request} at ${node}, ${Math.floor(ageMs)} ms, header ${staleMs}`,
        );
      if (staleMs === undefined && ageMs > limitMs) note('an old answer has no Bitacora-Stale-Ms');
      // The header is rounded to milliseconds.
      if (staleMs !== undefined && ageMs > staleMs + 1) note('an answer is older than its Bitacora-Stale-Ms');
      if (boundMs !== undefined && ageMs > boundMs + 1) note('an answer is older than its request allows');
    }
  }
  return [...broken.values()];
}

export function suffers({ probes }: Round, limitMs: number): boolean {
  return probes.some(({ error, ageMs }) => error !== undefined || ageMs > limitMs);
}

/**
 * Returns the runs of `status` that had to name a node: each round at that node has suffered, from `noticedWithinMs`
 * before the run until after it.
 */
export function dueRuns(rounds: readonly Round[], runs: readonly StatusRun[], limitMs: number) {
  return [...new Set(rounds.map(({ node }) => node))].flatMap((node) => {
    const own = rounds.filter((round) => round.node === node);
    const isDue = ({ startMs, endMs }: StatusRun): boolean => {
      const first = own.findLastIndex(({ sentMs }) => sentMs <= startMs - noticedWithinMs);
      const last = own.findIndex(({ sentMs }) => sentMs >= endMs);
      return first >= 0 && last >= 0 && own.slice(first, last + 1).every((round) => suffers(round, limitMs));
    };
    return runs.filter(isDue).map((run) => ({ node, run }));
  });
}

export function names({ code, problems }: StatusRun, node: string): boolean {
  return code === 1 && problems.some(({ problem }) => problem.includes(node));
}
