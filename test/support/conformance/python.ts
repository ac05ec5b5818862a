import { join } from 'node:path';
import { Unavailable } from '../kafka/unavailable.ts';
import { fillTimeoutMs, keptFolder } from './kept.ts';
import { run, runWell } from './program.ts';

const oldestPython = [3, 9] as const;

export const confluentKafka = 'confluent-kafka[avro,json,protobuf,schemaregistry]==2.12.2';

/** A Python with packages, such as `avro==1.12.0`, installed on first use; `Unavailable` where there can be none. */
export async function pythonWith(...packages: readonly string[]): Promise<string> {
  const version = await run('python3', ['-c', 'import platform; print(platform.python_version())']).catch(
    () => undefined,
  );
  const [major = 0, minor = 0] = version?.stdout.split('.').map(Number) ?? [];
  if (major < oldestPython[0] || (major === oldestPython[0] && minor < oldestPython[1])) {
    throw new Unavailable(`there is no Python ${oldestPython.join('.')} or later`);
  }
  // What is installed for one minor version is not found by another.
  const folder = await keptFolder(
    `python-${major}.${minor}-${packages.join('-').replace(/[^\w.]+/g, '-')}`,
    async (unfinished) => {
      try {
        await runWell('python3', ['-m', 'venv', unfinished], { timeoutMs: fillTimeoutMs });
        const install = ['-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', '--no-compile', ...packages];
        await runWell(join(unfinished, 'bin', 'python'), install, { timeoutMs: fillTimeoutMs });
      } catch (error) {
        throw new Unavailable(`${packages.join(' and ')} cannot be installed for Python: ${(error as Error).message}`);
      }
    },
  );
  return join(folder, 'bin', 'python');
}
