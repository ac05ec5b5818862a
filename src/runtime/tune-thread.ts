import { executionAsyncResource } from 'node:async_hooks';

/**
 * Keeps one object of `process.nextTick` alive, so that V8 remembers the layout of such objects. It is undefined until
 * `tuneThread` has run.
 */
let keptTicks: object[] | undefined;

/**
 * Applies two optimizations to Node.js that speed up each request. They change global state, so only the program calls
 * this, and the library never does.
 */
export function tuneThread(): void {
  if (keptTicks !== undefined) return;
  keptTicks = [];
  // Each write to a socket creates a tick object. If none is alive during a full garbage collection, V8 forgets their
  // layout, and each tick then takes three times as long. So keep one alive.
  process.nextTick(() => keptTicks!.push(executionAsyncResource()));
  // These globals are getters, which V8 calls at each use. Replace them with plain values, which V8 can inline.
  for (const name of ['Buffer', 'performance'] as const) {
    Object.defineProperty(globalThis, name, { value: globalThis[name], writable: true });
  }
}
