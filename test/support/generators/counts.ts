/** `npm test` and `npm run test:full` run the short form of each test, and other runs the long one. */
export const isShortForm = process.env.TEST_COUNTS === 'small';

/** Returns how often a slow test repeats: `full` times, or a tenth of that in the short form. */
export function testCount(full: number): number {
  return isShortForm ? Math.ceil(full / 10) : full;
}

/** Returns how many seeds or inputs a generator tries: the number in `TEST_RUNS`, or `usual` if that is not set. */
export function runCount(usual: number): number {
  const text = process.env.TEST_RUNS;
  if (!text) return usual;
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`TEST_RUNS is "${text}". Set it to a whole number above 0.`);
  return Number(text);
}
