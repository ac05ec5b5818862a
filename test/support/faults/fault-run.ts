import { appendFileSync } from 'node:fs';
import type { Context } from 'mocha';

/** What became of one test, as a line of the file `FAULT_OUTCOMES`. */
export interface TestOutcome {
  readonly title: string;
  readonly passed: boolean;
  readonly writes: number;
}

let writes = 0;

/** Notes that the running test has looked for so many acknowledged writes, and found what became of each. */
export function noteCheckedWrites(count: number): void {
  writes += count;
}

/** `npm run faults` makes its table of these. */
export function writeOutcome(this: Context): void {
  const { currentTest } = this;
  const outcome = { title: currentTest!.fullTitle(), passed: currentTest!.state === 'passed', writes };
  writes = 0;
  appendFileSync(process.env.FAULT_OUTCOMES!, `${JSON.stringify(outcome satisfies TestOutcome)}\n`);
}
