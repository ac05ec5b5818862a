import { once } from 'node:events';
import { expect } from 'chai';
import { seededBytes } from '../../support/generators/seeds.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../../support/nodes/access-file.ts';
import { CliProcess, type CliResult, runCli } from '../../support/nodes/cli-process.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';

describe(`bitacora get, set, delete, scan and watch with ${kafkaName}`, function () {
  this.timeout(120_000);
  const access = new AccessFile({ ana: ['admin'] });
  const topic = freshTopicName('data');
  const numbers = freshTopicName('numbers');
  const ids = freshTopicName('ids');
  let kafka: Kafka;
  let node: NodeProcess;

  before(async function () {
    kafka = await sharedKafka(this);
    for (const each of [topic, numbers, ids]) {
      await createTopic(kafka, each, { config: { 'cleanup.policy': 'compact' } });
    }
    node = await startNode();
  });

  after(async () => {
    await node?.kill();
    access.remove();
  });

  async function startNode(port?: number): Promise<NodeProcess> {
    const started = await NodeProcess.start({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: `${topic},${numbers},${ids}`,
      VALUE_FORMAT: `auto,${numbers}:json`,
      KEY_FORMAT: `auto,${ids}:json`,
      ACCESS_FILE: access.path,
      ...(port !== undefined && { API_PORT: String(port) }),
    });
    started.token = tokenOf('ana');
    await started.ready();
    await started.until(async () => (await started.fetch('/rpc/scan')).ok);
    return started;
  }

  const atNode = () => ({ BITACORA_URL: node.url, BITACORA_TOKEN: tokenOf('ana') });

  function start(...argv: string[]): CliProcess {
    return new CliProcess(kafka, argv, atNode());
  }

  function run(argv: readonly string[], input: string | Buffer = ''): Promise<CliResult> {
    return runCli(kafka, argv, input, atNode());
  }

  async function printed(...argv: string[]): Promise<string> {
    const { code, stdout, stderr } = await run(argv);
    expect({ code, stderr }, argv.join(' ')).to.deep.equal({ code: 0, stderr: '' });
    return stdout.toString();
  }

  it('get prints the bytes that set has got, and fails with 1 if there are none', async () => {
    expect(await printed('set', 'city', 'Sevilla')).to.equal('');
    expect(await printed('get', 'city')).to.equal('Sevilla');
    const bytes = seededBytes(100_000);
    for (const argv of [
      ['set', 'photo'],
      ['set', 'photo', '-'],
    ]) {
      expect((await run(argv, bytes)).code).to.equal(0);
      expect((await run(['get', 'photo'])).stdout.equals(bytes)).to.equal(true);
    }
    await printed('set', 'temperature', '--', '-5');
    expect(await printed('get', 'temperature')).to.equal('-5');
    await printed('delete', 'city');
    const { code, stdout, stderr } = await run(['get', 'city']);
    expect([code, stdout.length, stderr]).to.deep.equal([1, 0, 'bitacora: No value is stored under this key.\n']);
  });

  it('set and delete write only on a condition, and set for a time', async () => {
    const written = JSON.parse(await printed('set', 'lock', 'a', '--if-absent', '--ttl', '1h', '--json'));
    expect((await run(['set', 'lock', 'b', '--if-absent'])).code).to.equal(1);
    const { value, expiresAt, partition, offset } = JSON.parse(await printed('get', 'lock', '--json'));
    expect({ value, partition, offset }).to.deep.equal({
      value: 'a',
      partition: written.partition,
      offset: written.offset,
    });
    expect(expiresAt - written.timestamp).to.be.within(3_599_000, 3_601_000);
    const version = `${partition}-${offset}`;
    await printed('set', 'lock', 'c', '--if-version', version);
    expect((await run(['delete', 'lock', '--if-version', version])).stderr).to.match(
      /another version .*nothing was written/,
    );
    expect(await printed('get', 'lock')).to.equal('c');
  });

  it('scan prints all pages, or stops when nobody reads them', async () => {
    const keys = Array.from({ length: 2_500 }, (_, i) => `page:${String(i).padStart(4, '0')}`);
    await produceRaw(
      kafka,
      topic,
      keys.map((key) => ({ key, value: `of ${key}` })),
    );
    await node.until(async () => (await node.fetch(`/rpc?key=${keys.at(-1)}`)).ok);
    expect(await printed('scan', 'page:')).to.equal(keys.map((key) => `${key}\n`).join(''));
    expect(await printed('scan', 'page:000', '--values')).to.equal(
      keys
        .slice(0, 10)
        .map((key) => `${key}\tof ${key}\n`)
        .join(''),
    );
    const lines = (await printed('scan', 'page:24', '--json', '--values')).trimEnd().split('\n');
    expect(lines.map((line) => JSON.parse(line).value)).to.deep.equal(keys.slice(2_400).map((key) => `of ${key}`));

    const cut = start('scan', '--values');
    await once(cut.child.stdout!, 'data');
    cut.child.stdout!.destroy();
    expect(await cut.result()).to.include({ code: 0, stderr: '' });
  });

  it('scan prints a range of numbers in their order, over several pages', async () => {
    const keys = Array.from({ length: 2_300 }, (_, i) => String(i));
    await produceRaw(
      kafka,
      ids,
      keys.map((key) => ({ key, value: 'v' })),
    );
    await node.until(async () => (await node.fetch(`/rpc?table=${ids}&key=2299`)).ok);
    expect(await printed('scan', '--table', ids, '--from', '8', '--to', '11')).to.equal('8\n9\n10\n');
    expect(await printed('scan', '--table', ids, '--order', 'key')).to.equal(`${keys.join('\n')}\n`);
  });

  it('values in the format of a table are the JSON that set takes', async () => {
    const json = '{"id":9007199254740993}';
    await printed('set', 'a', json, '--table', numbers);
    // No number of JavaScript is exactly this one.
    expect(await printed('get', 'a', '--table', numbers)).to.equal(json);
    expect(await printed('scan', '--table', numbers, '--values')).to.equal(`a\t${json}\n`);
    expect(await printed('scan', '--table', numbers, '--values', '--json')).to.include(`"value":${json},`);
  });

  it('watch prints the chosen fields of what matches, and when a key stops matching', async () => {
    const cli = start('watch', 'q:', '--where', 'price<500', '--fields', 'sku', '--json');
    await cli.shows('"synced"');
    await printed('set', 'q:dear', '{"sku":"d","price":900}');
    await printed('set', 'q:a', '{"sku":"a","price":5}');
    await printed('set', 'q:a', '{"sku":"a","price":500}');
    await cli.shows('"reason":"unmatched"');
    cli.child.kill('SIGINT');
    expect(cli.stdout).to.include('"key":"q:a","value":{"sku":"a"},').and.not.include('q:dear');
    await cli.result();
  });

  it('watch prints changes, and those that it missed while the node was away', async () => {
    const lines = start('watch', 'w:');
    const json = start('watch', 'w:', '--json');
    await json.shows('"synced"');
    // The other one has nothing to say until there is a change.
    await node.until(async () => {
      await printed('set', 'w:a', '1');
      return lines.stdout.includes('put\tw:a\t1\n');
    });
    await printed('delete', 'w:a');
    await lines.shows('delete\tw:a\n');
    await node.kill();
    await lines.shows('lost the connection');
    await produceRaw(kafka, topic, [
      { key: 'w:b', value: '2' },
      { key: 'other', value: '3' },
    ]);
    node = await startNode(node.port);
    await Promise.all([lines.shows('put\tw:b\t2\n'), json.shows('"w:b"')]);
    for (const cli of [lines, json]) cli.child.kill('SIGINT');
    expect((await lines.result()).code).to.equal(0);
    const events = (await json.result()).stdout
      .toString()
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(events.filter(({ key }) => key === 'w:b')).to.have.length(1);
    expect(lines.stdout).not.to.include('other');
  });
});
