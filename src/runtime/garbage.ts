import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Clock } from './clock.ts';

/**
 * The delay before the garbage collection. Requests in progress still hold the memory at first, and more memory may be
 * freed soon.
 */
const delayMs = 1_000;

/**
 * The heap may grow by this much between two collections, and 0 leaves that to V8. A steady load lasts for hours, so a
 * heap that is as tight as under a busy one would delay results every few seconds.
 */
const growthPercents = { light: 0, steady: 100, busy: 10 };
export type Load = keyof typeof growthPercents;

let collect: (() => void) | undefined;
let isDue = false;

/**
 * Makes V8 collect garbage sooner, or as usual again. By itself, it lets the heap grow to four times what is in use.
 * This concerns the whole process, so the library never calls it. An operator's own flag stays in force.
 */
export function fitHeapTo(load: Load): void {
  setGrowth(growthPercents[load]);
}

/**
 * Makes this thread return unused buffers to the system soon. V8 alone would keep them for as long as its own heap has
 * room.
 */
export function collectGarbageSoon(clock: Clock): void {
  if (isDue) return;
  isDue = true;
  clock.after(delayMs, () => {
    isDue = false;
    if (collect === undefined) setFlagsFromString('--expose-gc');
    collect ??= runInNewContext('gc') as () => void;
    collect();
  });
}

/**
 * Lets the heap of a command grow to five times its live size. Buffers count against the heap's limit, so V8 would
 * collect a small heap in full after every few fetches. Node.js loads its own modules more slowly after this call.
 */
export function collectSeldom(): void {
  setGrowth(400);
}

function setGrowth(percent: number): void {
  if (process.execArgv.some((flag) => /^--?heap[-_]growing[-_]percent\b/.test(flag))) return;
  setFlagsFromString(`--heap-growing-percent=${percent}`);
}
