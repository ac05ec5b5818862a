import { resolve } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import type { Runner } from 'mocha';
import { collectSeldom } from '../../../src/runtime/garbage.ts';
import { optimizeOnlyHotCode } from '../../../src/runtime/optimizer.ts';
import { mocha } from '../conformance/kept.ts';
import { writeOutcome } from '../faults/fault-run.ts';
import { isShortForm } from '../generators/counts.ts';
import { reportFiles } from '../runner/file-reports.ts';
import { reportStalls } from '../runner/stalls.ts';
import { tearDown } from './kafka.ts';

export const mochaHooks = process.env.FAULT_OUTCOMES === undefined ? {} : { afterEach: writeOutcome };

export function mochaGlobalSetup(this: Runner): void {
  mocha.runner = this;
  reportStalls(this);
  process.on('unhandledRejection', throwIfBug);
  // Most code of a short test is done before optimizing it has paid off.
  if (isShortForm) {
    optimizeOnlyHotCode();
    setFlagsFromString('--max-inlined-bytecode-size-cumulative=200');
    collectSeldom();
  }
  if (process.env.TEST_REPORTS !== undefined) reportFiles(this, process.env.TEST_REPORTS);
}

/**
 * Mocha ignores unhandled rejections, although one would end a user's process. Only the product's programming errors
 * fail the test, because a test may await an expected refusal late.
 */
function throwIfBug(reason: unknown): void {
  if (!(reason instanceof TypeError || reason instanceof ReferenceError)) return;
  const [place = ''] = /^ +at .*/m.exec(reason.stack ?? '') ?? [];
  if (place.includes(resolve('src'))) throw reason;
}

export async function mochaGlobalTeardown(): Promise<void> {
  await tearDown();
}
