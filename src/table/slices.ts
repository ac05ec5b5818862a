import { BitacoraError } from '../runtime/errors.ts';
import { nextTurn, paced } from '../runtime/turns.ts';

/**
 * Long lists are processed in slices, with a turn of the event loop in between. A slice has this many items if their
 * sizes are unknown, which takes a few milliseconds for small items.
 */
const sliceItems = 128;
/**
 * The most bytes in one slice, which is the part of a long list that is processed in one turn of the event loop.
 * Encoding this much JSON takes tens of milliseconds in the worst case.
 */
const sliceBytes = 64 * 1024;

type SizeOf<In> = (item: In) => number;

/**
 * Runs `work` on all items, one slice at a time, and yields to the event loop between slices. Returns the results in
 * the order of the items.
 */
export function inSlices<In, Out>(items: readonly In[], work: (item: In) => Promise<Out>): Promise<Out[]> {
  const share = (): number => sliceBytes / sliceItems;
  return inSlicesOfBytes(items, share, (slice) => Promise.all(slice.map(work)));
}

/** Whether the items are few and small enough to be processed in one turn of the event loop. */
export function fitOneSlice<In>(items: readonly In[], bytesOf: SizeOf<In>): boolean {
  return items.length < 2 || sliceEnd(items, bytesOf, 0) === items.length;
}

/**
 * Runs `work` on slices of limited size, and gives other requests a turn in between. `work` returns one result for each
 * item of its slice.
 */
export async function inSlicesOfBytes<In, Out>(
  items: readonly In[],
  bytesOf: SizeOf<In>,
  work: (slice: readonly In[]) => readonly Out[] | Promise<readonly Out[]>,
): Promise<Out[]> {
  const results: Out[] = [];
  for (let from = 0; from < items.length; from = results.length) {
    if (from > 0) await nextTurn();
    for (const result of await work(items.slice(from, sliceEnd(items, bytesOf, from)))) results.push(result);
  }
  return results;
}

/** Returns the end of the slice that begins at `from`. A slice has at least one item. */
export function sliceEnd<In>(items: readonly In[], bytesOf: SizeOf<In>, from: number, bytesMax = sliceBytes): number {
  let bytes = 0;
  for (let at = from; at < items.length; at += 1) {
    bytes += bytesOf(items[at]!);
    if (bytes > bytesMax && at > from) return at;
  }
  return items.length;
}

export interface Batch<Out> {
  /** Resolves when the work on every item has begun. */
  readonly begun: Promise<void>;
  /** The results, in the order of the items. */
  readonly results: Promise<Out[]>;
}

/**
 * Starts `work` for each item without waiting for its result. Yields to the event loop between slices, so that other
 * requests can run.
 */
export function beginInSlices<In, Out>(items: readonly In[], work: (item: In) => Promise<Out>): Batch<Out> {
  const all: Promise<Out>[] = [];
  const beginAll = async () => {
    const pace = paced();
    for (const item of items) {
      const turn = all.length === 0 ? undefined : all.length % sliceItems === 0 ? nextTurn() : pace();
      if (turn !== undefined) await turn;
      const result = work(item);
      // The caller gets the rejection from `results`. Until then it must not count as unhandled, which would end the
      // process.
      result.catch(() => {});
      all.push(result);
    }
  };
  const begun = beginAll();
  return { begun, results: begun.then(() => Promise.all(all)) };
}

/**
 * Runs the work for one item, and returns its error as the result. An error from a bug still fails the whole request.
 */
export async function errorAsAnswer<Out>(work: () => Out | Promise<Out>): Promise<Out | BitacoraError> {
  try {
    return await work();
  } catch (error) {
    return asAnswer(error);
  }
}

/** Returns a caught `BitacoraError` as the result of one item. Rethrows any error that must fail the whole request. */
export function asAnswer(error: unknown): BitacoraError {
  // `position_unknown` concerns the whole request, not one item.
  if (error instanceof BitacoraError && error.code !== 'position_unknown') return error;
  throw error;
}
