import { goProgram } from '../conformance/go-program.ts';
import { runWell } from '../conformance/program.ts';
import { isCounter, type Operation } from './history.ts';

const checkTimeoutMs = 240_000;
/** Later than every time in a history. */
const neverUs = Number.MAX_SAFE_INTEGER;

/**
 * The keys whose writes and linearizable reads have no order that explains them, as porcupine finds out. The checker is
 * compiled on first use; `Unavailable` where there is no Go, or nothing to get porcupine from.
 */
export async function notLinearizable(history: readonly Operation[]): Promise<string[]> {
  const calls = [
    ...registerCalls(history.filter(({ key }) => !isCounter(key))),
    ...counterCalls(history.filter(({ key }) => isCounter(key))),
  ];
  const { stdout } = await runWell(await goProgram(new URL('porcupine', import.meta.url)), [], {
    stdin: calls.map((call) => JSON.stringify(call)).join('\n'),
    timeoutMs: checkTimeoutMs,
  });
  return stdout.split('\n').filter((line) => line !== '');
}

function counterCalls(history: readonly Operation[]): object[] {
  const increments = history.filter(({ kind, outcome }) => kind === 'incr' && outcome !== 'failed');
  const unknowns = new Map<string, number>();
  return [...increments.sort((a, b) => a.calledUs - b.calledUs), ...decisiveReads(history)].map((operation) => {
    const { kind, key, value = '0', outcome, calledUs, returnedUs } = operation;
    const call = { key, isCounter: true, kind: kind === 'incr' ? 'add' : 'read', called: calledUs };
    if (outcome === 'ok') return { ...call, count: Number(value), returned: returnedUs };
    const turn = unknowns.get(key) ?? 0;
    unknowns.set(key, turn + 1);
    return { ...call, isUnknown: true, turn, returned: neverUs };
  });
}

/**
 * Of the reads of each count, the first to return and the last to be called. A counter has each count only once, so the
 * other reads fit in between, and trying all their orders would take for ever.
 */
function decisiveReads(history: readonly Operation[]): Set<Operation> {
  const byCount = new Map<string, [first: Operation, last: Operation]>();
  for (const read of history) {
    const { kind, key, value = '0', consistency, outcome, calledUs, returnedUs } = read;
    if (outcome !== 'ok' || (kind !== 'peek' && consistency !== 'linearizable')) continue;
    const [first, last] = byCount.get(`${key}=${value}`) ?? [read, read];
    byCount.set(`${key}=${value}`, [
      returnedUs < first.returnedUs ? read : first,
      calledUs > last.calledUs ? read : last,
    ]);
  }
  return new Set([...byCount.values()].flat());
}

function registerCalls(history: readonly Operation[]): object[] {
  const reads = history.filter(({ consistency, outcome }) => consistency === 'linearizable' && outcome === 'ok');
  const valuesRead = new Set([...reads.map(({ value }) => value), ...history.map(({ expected }) => expected)]);
  const keysWithRefusals = new Set(history.filter(({ isRefused }) => isRefused).map(({ key }) => key));
  const writes = history.filter(({ kind, key, outcome, value, isRefused = false }) => {
    if (kind === 'get' || outcome === 'failed') return isRefused;
    // One whose value nobody met can always have happened last, and with many such writes the search takes for ever.
    return outcome === 'ok' || kind === 'delete' || valuesRead.has(value) || keysWithRefusals.has(key);
  });
  return [...reads, ...writes].map(({ kind, key, value = '', expected, outcome, isRefused, calledUs, returnedUs }) => ({
    key,
    kind: kind === 'get' ? 'read' : isRefused ? 'refused' : 'write',
    value,
    expected,
    isUnknown: outcome === 'unknown',
    called: calledUs,
    returned: outcome === 'unknown' ? neverUs : returnedUs,
  }));
}
