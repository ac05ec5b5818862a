import { join } from 'node:path';
import { goFolder } from './go.ts';
import { run } from './program.ts';

const version = 'v1.22.2';
const kgo = 'github.com/twmb/franz-go/pkg/kgo';

export type Verdict = 'PASS' | 'FAIL' | 'SKIP';

export interface KgoResults {
  /** By the test's name, its parents included: `TestGroupETL/range`. */
  readonly verdicts: ReadonlyMap<string, Verdict>;
  readonly output: string;
}

/**
 * The test-suite of franz-go's client, compiled on first use; `Unavailable` where there is no Go, or nothing to get it
 * from.
 */
export async function kgoTestProgram(): Promise<string> {
  const build = ['test', '-c', '-o', 'kgo.test', kgo];
  return join(await goFolder(`kgo-${version}`, ['-t', `${kgo}@${version}`], build), 'kgo.test');
}

/** Runs the tests of that name, with theirs below, against a cluster of one broker. */
export async function runKgoTest(
  program: string,
  brokerList: string,
  test: string,
  { records, timeoutMs }: { records: number; timeoutMs: number },
): Promise<KgoResults> {
  const env = { KGO_SEEDS: brokerList, KGO_TEST_RF: '1', KGO_TEST_RECORDS: String(records) };
  const { stdout, stderr } = await run(program, ['-test.v', `-test.run=^${test}$`], { env, timeoutMs });
  const verdicts = new Map<string, Verdict>();
  for (const [, verdict, name] of stdout.matchAll(/^ *--- (PASS|FAIL|SKIP): (\S+) /gm)) {
    verdicts.set(name!, verdict as Verdict);
  }
  return { verdicts, output: stdout + stderr };
}
