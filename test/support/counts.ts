/**
 * How often a slow test repeats: `full` times, or a tenth of that in `npm test`.
 * `npm run test:full` runs the full counts, on Node.js 24.
 */
export function testCount(full: number): number {
  return process.env.TEST_COUNTS === 'small' ? Math.ceil(full / 10) : full;
}
