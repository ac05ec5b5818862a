/**
 * Limits on milliseconds and on resident memory depend on the machine's load, so tests assert them only if this is
 * true. `npm run test:release` sets the variable, and runs the tests that have `[limits]` in their titles alone.
 */
export const checksLimits = process.env.TEST_LIMITS === '1';
