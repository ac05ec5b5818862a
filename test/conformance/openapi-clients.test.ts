import { cp, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { goFolder } from '../support/conformance/go.ts';
import { runWell } from '../support/conformance/program.ts';
import { pythonWith } from '../support/conformance/python.ts';
import { codeBlocks } from '../support/judges/code-blocks.ts';
import { briefJvmFlags, javaProgram } from '../support/kafka/java.ts';
import { orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

const pythonGenerator = 'openapi-python-client==0.29.1';
const goGenerator = 'github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen';
const goVersion = 'v2.9.0';
const goRuntime = 'github.com/oapi-codegen/runtime@v1.9.1';
const programs = new URL('../support/conformance/openapi/', import.meta.url);
const javaGenerator = {
  name: 'openapi-generator',
  version: '7.16.0',
  megabytes: 40,
  pomPath: fileURLToPath(new URL('pom.xml', programs)),
};
const compileTimeoutMs = 300_000;

describe('[release] a client that is generated from /openapi.json', function () {
  this.timeout(900_000);
  let node: NodeProcess;
  /** The programs of the manual need a table in the format json. */
  let jsonNode: NodeProcess;
  let folder: string;

  before(async function () {
    const { brokerList } = await sharedKafka(this);
    node = await NodeProcess.start({ BROKER_LIST: brokerList, KAFKA_TOPIC: freshTopicName('openapi') });
    jsonNode = await NodeProcess.start({
      BROKER_LIST: brokerList,
      KAFKA_TOPIC: freshTopicName('openapi'),
      VALUE_FORMAT: 'json',
    });
    await Promise.all([node.ready(), jsonNode.ready()]);
    folder = await mkdtemp(join(tmpdir(), 'openapi-'));
    await cp(programs, folder, { recursive: true });
    for (const [language, file] of [
      ['java', 'Example.java'],
      ['python', 'example.py'],
      ['go', 'example.go'],
    ] as const) {
      await writeFile(join(folder, file), codeBlocks('docs/CLIENTS.md', language)[0]!);
    }
    await writeFile(join(folder, 'openapi.json'), await (await node.fetch('/openapi.json')).text());
  });
  after(async () => {
    await node?.kill();
    await jsonNode?.kill();
    if (folder !== undefined) await rm(folder, { recursive: true, force: true });
  });

  beforeEach(() => jsonNode.fetch('/rpc?key=bike', { method: 'DELETE' }));

  /** Generates a client with a library of openapi-generator, and returns what the program prints with it. */
  async function runJava(context: Mocha.Context, library: string, program: string): Promise<string> {
    const { java, folder: jarFolder } = await orSkip(context, javaProgram(javaGenerator));
    const jars = (await readdir(jarFolder)).map((name) => join(jarFolder, name));
    const generator = jars.find((jar) => jar.includes('openapi-generator-cli'))!;
    const run = (...args: string[]) =>
      runWell(java, [...briefJvmFlags, ...args], { cwd: folder, timeoutMs: compileTimeoutMs });
    const generate = `generate -i openapi.json -o ${library} -g java --library ${library} -p useSingleRequestParameter=true`;
    await run('-jar', generator, ...generate.split(' '), '--parameter-name-mappings', 'wait=waitFor');
    const classes = `${library}/classes`;
    const classPath = [classes, ...jars.filter((jar) => jar !== generator)].join(delimiter);
    const compile = `-m jdk.compiler/com.sun.tools.javac.Main -encoding UTF-8 -sourcepath ${library}/src/main/java -d ${classes}`;
    await run(...compile.split(' '), '-cp', classPath, `${program}.java`);
    return (await run('-cp', classPath, program, jsonNode.url)).stdout;
  }

  it('runs the Java program of the manual, by openapi-generator', async function () {
    expect(await runJava(this, 'native', 'Example')).to.equal('Bike\nbike\n');
    const { value } = (await (await jsonNode.fetch('/rpc?key=bike')).json()) as { value: unknown };
    expect(value).to.deep.equal({ name: 'Bike', price: 450, color: null });
  });

  it('makes the usual calls in Java, with the default library of openapi-generator', async function () {
    expect((await runJava(this, 'okhttp-gson', 'Calls')).trimEnd().split('\n')).to.deep.equal([
      'time true',
      'get {price=8000.0}',
      'query {price=8000.0}',
      'count 1',
      'groups [{price=8000.0}]',
      'scan 1',
      'history 2',
      'batch key_not_found',
      'status ready 1',
      'get 404',
    ]);
  });

  it('writes and reads in Python, by openapi-python-client', async function () {
    const python = await orSkip(this, pythonWith(pythonGenerator));
    // The generator formats its output with a program that is installed beside Python.
    const options = { cwd: folder, env: { PATH: `${dirname(python)}${delimiter}${process.env.PATH}` } };
    const generate = 'generate --path openapi.json --meta none --output-path generated';
    const generated = await runWell(python, ['-m', 'openapi_python_client', ...generate.split(' ')], options);
    // The generator cannot parse lines of JSON, and leaves these responses to the program. It has no other warning.
    const report = generated.stdout + generated.stderr;
    const warnings = ['log', 'diff', 'undo'].map((name) => `WARNING parsing POST /rpc/${name} within default.`);
    expect(report.match(/^(WARNING|ERROR).*/gm)).to.deep.equal(warnings);
    expect(report.match(/Unsupported content_type application\/x-ndjson/g)).to.have.length(warnings.length);
    const { stdout } = await runWell(python, ['main.py', node.url], options);
    expect(JSON.parse(stdout)).to.deep.equal({
      body: 'López',
      parameter: 'Sevilla',
      head: 200,
      conflict: 'condition_failed',
      headers: [{ name: 'a', value: '1' }],
      expires: true,
      batch: ['{"id":9007199254740993}', 'key_not_found'],
      scan: ['py:batch', 'py:body', 'py:parameter'],
      deleted: 'key_not_found',
      loggedWrites: 6,
    });
    expect((await runWell(python, ['example.py', jsonNode.url], options)).stdout).to.equal('Bike\nbike\n');
  });

  it('writes and reads in Go, by oapi-codegen', async function () {
    const source = [`${goGenerator}@${goVersion}`, goRuntime];
    const build = ['build', '-o', 'oapi-codegen', goGenerator];
    const tools = await orSkip(this, goFolder(`oapi-codegen-${goVersion}`, source, build));
    for (const file of ['go.mod', 'go.sum']) await cp(join(tools, file), join(folder, file));
    const options = { cwd: folder, timeoutMs: compileTimeoutMs };
    const generate = '-generate types,client -package main -o client.go openapi.json';
    await runWell(join(tools, 'oapi-codegen'), generate.split(' '), options);
    const { stdout } = await runWell('go', ['run', 'main.go', 'client.go', node.url], options);
    expect(stdout).to.equal('put 200\nget López\ndelete 200\nget key_not_found\n');
    const example = await runWell('go', ['run', 'example.go', 'client.go', jsonNode.url], options);
    expect(example.stdout).to.equal('Bike\nbike\n');
  });
});
