import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Clock } from './clock.ts';

/** The collection waits, because requests in progress still hold the memory, and more may be freed soon. */
const delayMs = 1_000;

let collect: (() => void) | undefined;
let isDue = false;

/** Makes this thread return unused buffers to the system soon. V8 alone would keep them for as long as its own heap has room. */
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
