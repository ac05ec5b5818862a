import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { docsExample, documentedVersion } from '../../support/avro/docs-example.ts';
import { avroVersion, javaAvro, runJavaSource } from '../../support/avro/java-client.ts';
import { runWell } from '../../support/conformance/program.ts';
import { pythonWith } from '../../support/conformance/python.ts';
import { kafkaName, orSkip, sharedKafka } from '../../support/kafka/kafka.ts';
import { freshTopicName } from '../../support/kafka/topics.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';

const downloadTimeoutMs = 300_000;
const root = fileURLToPath(new URL('../../../', import.meta.url));

describe(`the examples in docs/CLIENTS.md and schemas/README.md, on ${kafkaName}`, () => {
  let node: NodeProcess | undefined;
  let folder: string;

  before(async function () {
    const kafka = await sharedKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-examples-'));
    node = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: freshTopicName('avro-docs') });
    await node.ready();
    const started = node;
    await started.until(async () => (await started.fetch('/rpc/scan')).ok);
  });

  after(async () => {
    await node?.kill();
    if (folder !== undefined) await rm(folder, { recursive: true });
  });

  /** Writes an example to a file. Returns its path, and the output that the page shows. */
  async function written(language: 'ts' | 'java' | 'python', file: string): Promise<{ path: string; output: string }> {
    const { source, output } = docsExample(language, node!.avroPort);
    const path = join(folder, file);
    await writeFile(path, source);
    return { path, output };
  }

  it('print the documented output in TypeScript', async () => {
    // The package as another program has it installed.
    await mkdir(join(folder, 'node_modules'));
    await symlink(root, join(folder, 'node_modules', 'bitacora-db'));
    const { path, output } = await written('ts', 'example.mjs');
    const { stdout } = await runWell(process.execPath, [path]);
    expect(stdout).to.equal(output);
  });

  it('print the documented output in Java', async function () {
    this.timeout(downloadTimeoutMs);
    expect(documentedVersion('org.apache.avro:avro-ipc-netty:')).to.equal(avroVersion);
    const program = await orSkip(this, javaAvro());
    const { path, output } = await written('java', 'Example.java');
    const { stdout } = await orSkip(this, runJavaSource(program, path));
    expect(stdout).to.equal(output);
    expect(await (await node!.fetch('/rpc?key=city')).json()).to.include({ value: 'Málaga' });
  });

  it('print the documented output in Python', async function () {
    this.timeout(downloadTimeoutMs);
    const python = await orSkip(this, pythonWith(`avro==${documentedVersion('pip install avro==')}`));
    const { path, output } = await written('python', 'example.py');
    const { stdout } = await runWell(python, [path], { cwd: root });
    expect(stdout).to.equal(output);
    expect(await (await node!.fetch('/rpc?key=city')).json()).to.include({ value: 'Cádiz' });
  });
});
