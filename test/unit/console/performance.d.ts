// These tests have the types of both browsers and Node.js, and the browser's `Performance` hides that of Node.js.
interface Performance {
  readonly nodeTiming: import('node:perf_hooks').PerformanceNodeTiming;
}
