import { setFlagsFromString } from 'node:v8';

/**
 * Lets a function run about six times as long before V8 optimizes it. Code that runs once for each block of records
 * takes longer to optimize than to run. Later versions of Node.js have a cheaper optimizer for it, and lack the flag.
 */
export function optimizeOnlyHotCode(): void {
  if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=400000');
}
