/** How often a slow test repeats: `full` times, or a tenth of that in `npm test` and `npm run test:full`. */
export function testCount(full: number): number {
  return process.env.TEST_COUNTS === 'small' ? Math.ceil(full / 10) : full;
}
