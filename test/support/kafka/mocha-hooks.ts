import { mocha } from '../conformance/kept.ts';
import { writeOutcome } from '../faults/fault-run.ts';
import { tearDown } from './kafka.ts';

export const mochaHooks = process.env.FAULT_OUTCOMES === undefined ? {} : { afterEach: writeOutcome };

export function mochaGlobalSetup(this: NonNullable<typeof mocha.runner>): void {
  mocha.runner = this;
}

export async function mochaGlobalTeardown(): Promise<void> {
  await tearDown();
}
