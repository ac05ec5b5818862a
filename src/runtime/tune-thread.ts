import { executionAsyncResource } from 'node:async_hooks';

/** Keeps the object of one tick alive for V8. It is undefined until this thread is tuned. */
let keptTicks: object[] | undefined;

/** Removes two costs of Node.js that each request would pay. Only the program calls it, because a library must leave its host alone. */
export function tuneThread(): void {
  if (keptTicks !== undefined) return;
  keptTicks = [];
  // Each write to a socket makes a tick. If a full garbage collection finds none, V8 forgets their layout, and from then on takes three times as long for each.
  process.nextTick(() => keptTicks!.push(executionAsyncResource()));
  // These globals are getters, which V8 calls at each use. It compiles plain values in.
  for (const name of ['Buffer', 'performance'] as const)
    Object.defineProperty(globalThis, name, { value: globalThis[name], writable: true });
}
