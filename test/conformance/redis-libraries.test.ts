import { createHash } from 'node:crypto';
import { copyFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fillTimeoutMs, keptFolder } from '../support/conformance/kept.ts';
import { runWell } from '../support/conformance/program.ts';
import { pythonWith } from '../support/conformance/python.ts';
import { redisPy } from '../support/conformance/redis-py.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { Unavailable } from '../support/kafka/unavailable.ts';
import { bothServers } from '../support/redis/both-servers.ts';

const listed = fileURLToPath(new URL('../support/redis/libraries/', import.meta.url));
const files = ['package.json', 'package-lock.json', 'use.js'];

async function nodeLibraries(): Promise<string> {
  const hash = createHash('sha256');
  for (const file of files) hash.update(await readFile(join(listed, file)));
  return keptFolder(`redis-libraries-${hash.digest('hex').slice(0, 12)}`, async (unfinished) => {
    for (const file of files) await copyFile(join(listed, file), join(unfinished, file));
    const install = ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--engine-strict=false'];
    await runWell('npm', install, { cwd: unfinished, timeoutMs: fillTimeoutMs }).catch(({ message }: Error) => {
      throw new Unavailable(`the libraries cannot be installed: ${message}`);
    });
  });
}

describe('libraries that use Redis, unmodified', function () {
  this.timeout(400_000);
  const { expectOfBoth } = bothServers();

  it('work in Node.js', async function () {
    const folder = await orSkip(this, nodeLibraries());
    await expectOfBoth(process.execPath, [join(folder, 'use.js')], {
      keyv: [[{ key: 'a' }, null, { key: 'c' }], false],
      'cache-manager': [2, [1, 2]],
      'connect-redis': [{ cookie: {}, user: 'ana' }, 1, null],
      'rate-limiter-flexible': [5, 20],
      'rate-limit-redis': 9,
      redlock: [0, 1],
      LaunchDarkly: 'b',
    });
  });

  it('work in Python', async function () {
    const python = await orSkip(this, pythonWith(redisPy, 'django==5.2.20', 'django-redis==7.0.0'));
    const cached = [false, true, { a: [1], count: 100 }];
    await expectOfBoth(python, [join(listed, 'use.py')], {
      Django: cached,
      'django-redis': cached,
      Lock: [true, false, false],
      pipeline: [true, 2, 1, true],
    });
  });
});
