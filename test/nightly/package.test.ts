import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { type Ended, runWell } from '../support/conformance/program.ts';
import { codeBlocks } from '../support/judges/code-blocks.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, produceRaw } from '../support/kafka/topics.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const timeoutMs = 600_000;

/** As a user has it: an empty project, and the package. */
describe('the npm package', function () {
  this.timeout(timeoutMs);
  let kafka: Kafka;
  let folder: string;
  let tarball: string;

  const npx = (args: readonly string[]): Promise<Ended> =>
    runWell('npx', ['--yes', ...args], { cwd: folder, timeoutMs });

  before(async function () {
    kafka = await sharedKafka(this);
    // The topics of the documentation have fixed names, and may be there already.
    if (kafka.how === 'given') this.skip();
    folder = await mkdtemp(join(tmpdir(), 'bitacora-package-'));
    const packed = await runWell('npm', ['pack', '--silent', '--pack-destination', folder], { cwd: root, timeoutMs });
    tarball = join(folder, packed.stdout.trim());
    await writeFile(join(folder, 'package.json'), '{"type":"module"}');
    const install = ['install', '--no-audit', '--no-fund', tarball, 'typescript@5', '@types/node@20'];
    await runWell('npm', install, { cwd: folder, timeoutMs });
    await createTopic(kafka, 'orders');
    await produceRaw(kafka, 'orders', [{ value: '{"customer":"ana","amount":12,"paid":true}' }]);
  });
  after(() => rm(folder, { recursive: true, force: true }));

  it('has types for import and require', async () => {
    await npx(['publint@0.3', tarball, '--strict']);
    // Before Node.js 16, packages had only one entry.
    await npx(['@arethetypeswrong/cli@0.18', tarball, '--profile', 'node16']);
  });

  it('can be loaded with require', async () => {
    const { stdout } = await runWell('node', ['-p', "typeof require('bitacora-db').openTable"], { cwd: folder });
    expect(stdout).to.equal('function\n');
  });

  for (const node of ['20', '24']) {
    it(`runs the programs of docs/EMBED.md on Node.js ${node}, compiled in strict mode`, async () => {
      const source = join(folder, `programs-${node}`);
      await mkdir(source);
      const programs = codeBlocks('docs/EMBED.md', 'ts');
      const brokers = JSON.stringify(kafka.brokerList.split(','));
      for (const [i, code] of programs.entries()) {
        await writeFile(join(source, `${i}.ts`), code.replace("['localhost:9092']", brokers));
      }
      const options = ['--strict', '--module', 'nodenext', '--target', 'es2022', '--types', 'node'];
      await npx(['tsc', ...options, ...programs.map((_, i) => join(source, `${i}.ts`))]);
      for (const i of programs.keys()) {
        const { stdout } = await npx([`--package=node@${node}`, '--', 'node', join(source, `${i}.js`)]);
        expect(stdout, `program ${i}`).to.match(/Ana|dark-mode is on|b1 450|left: \d+|ana has spent 12/);
      }
    });
  }
});
