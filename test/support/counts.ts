/** `npm test` and `npm run test:full` run the short form of each test, and the nightly run the long one. */
export const isShortForm = process.env.TEST_COUNTS === 'small';

/** Returns how often a slow test repeats: `full` times, or a tenth of that in the short form. */
export function testCount(full: number): number {
  return isShortForm ? Math.ceil(full / 10) : full;
}
