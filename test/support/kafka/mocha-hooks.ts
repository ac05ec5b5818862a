import type { Runner } from 'mocha';
import { mocha } from '../conformance/kept.ts';
import { writeOutcome } from '../faults/fault-run.ts';
import { recordCosts } from '../processor-time.ts';
import { tearDown } from './kafka.ts';

export const mochaHooks = process.env.FAULT_OUTCOMES === undefined ? {} : { afterEach: writeOutcome };

export function mochaGlobalSetup(this: Runner): void {
  mocha.runner = this;
  if (process.env.TEST_COSTS !== undefined) recordCosts(this, process.env.TEST_COSTS);
}

export async function mochaGlobalTeardown(): Promise<void> {
  await tearDown();
}
