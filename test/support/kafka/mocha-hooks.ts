import type { Runner } from 'mocha';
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
  // Most code of a short test is done before optimizing it has paid off.
  if (isShortForm) optimizeOnlyHotCode();
  if (process.env.TEST_REPORTS !== undefined) reportFiles(this, process.env.TEST_REPORTS);
}

export async function mochaGlobalTeardown(): Promise<void> {
  await tearDown();
}
