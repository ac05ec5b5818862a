// A stall may not come again, so its one failure has to say what the test was waiting for.
import type { Runner } from 'mocha';
import { descendantLines } from './processes.ts';

const cleanUpMs = 120_000;

/** Adds the open handles and the processes to each timeout, and ends a run that such a test keeps alive. */
export function reportStalls(runner: Runner): void {
  runner.prependListener('fail', (_test, error: Error & { code?: string }) => {
    if (error.code !== 'ERR_MOCHA_TIMEOUT') return;
    const resources = `Open in this process: ${process.getActiveResourcesInfo().join(' ')}`;
    error.stack = [error.stack, resources, ...descendantLines()].join('\n');
    runner.once('end', () => setTimeout(() => process.exit(1), cleanUpMs).unref());
  });
}
