// Runs one benchmark for main.ts. In a process of its own, a benchmark inherits no garbage from the one before, and
// its crash does not end the run.
import { benchmarks } from './benchmarks/all.ts';
import type { Result } from './figures.ts';
import { Stage } from './stage.ts';

export interface Task {
  readonly name: string;
  readonly brokerList: string;
  readonly isQuick: boolean;
}

export type Report = Pick<Result, 'figures' | 'versions'>;

// This process leads a process group, which also holds its nodes. They all end if main.ts is interrupted.
const endGroup = (): boolean => process.kill(-process.pid, 'SIGKILL');
process.on('disconnect', endGroup);
if (!process.connected) endGroup();

const { name, brokerList, isQuick } = JSON.parse(process.argv[2]!) as Task;
const stage = new Stage({ how: 'given', brokerList }, isQuick);
const benchmark = benchmarks.find((each) => each.name === name)!;
const figures = await benchmark.run(stage).finally(() => stage.end());
for (const { what, rounds } of figures) {
  const values = Object.values(rounds).flat();
  if (!values.every((value) => value > 0 && Number.isFinite(value))) throw new Error(`${what}: measured ${values}`);
}
process.send!({ figures, versions: stage.versions } satisfies Report, () => process.exit());
