import { PassThrough, Writable } from 'node:stream';
import { expect } from 'chai';
import { queryCommand } from '../../../src/cli/data/query/query-command.ts';
import { dispatch } from '../../../src/cli/dispatch.ts';
import { Output } from '../../../src/cli/print/output.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { freshTopicName } from '../../support/kafka/topics.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';

describe(`bitacora query --live with ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let node: InProcessNode;
  let topic: string;
  let stopping: AbortController;

  before(async function () {
    kafka = await sharedKafka(this);
  });
  beforeEach(async () => {
    topic = freshTopicName('live');
    stopping = new AbortController();
    await start();
    await put('a', { kind: 'bike', price: 0.1 });
  });
  afterEach(async () => {
    stopping.abort();
    await node.end();
  });

  async function start(own: Record<string, string> = {}): Promise<void> {
    node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, ...own });
    await node.ready();
    await node.until(async () => (await node.fetch('/rpc/scan')).ok);
  }

  async function put(key: string, value: object): Promise<void> {
    expect((await node.fetch(`/rpc?key=${key}`, { method: 'PUT', body: JSON.stringify(value) })).status).to.equal(200);
  }

  function live(argv: string, terminal?: { columns: number; rows: number }) {
    const seen = { stdout: '', stderr: '' };
    const stream = new Writable({
      write(chunk: Buffer, _encoding, done) {
        seen.stdout += chunk.toString();
        done();
      },
    });
    const code = dispatch([queryCommand], ['query', '--live', ...argv.split(' ')], {
      environment: { BITACORA_URL: node.url },
      stdin: new PassThrough(),
      output: new Output(Object.assign(stream, terminal && { isTTY: true, ...terminal })),
      note: (line) => {
        seen.stderr += `${line}\n`;
      },
      interrupted: () => stopping.signal,
    });
    const shows = (text: string) => node.until(async () => (seen.stdout + seen.stderr).includes(text));
    return { seen, code, shows, stream };
  }

  it('prints each result that differs, across a restart of the node', async () => {
    const groups = live(`--group kind --sum price --table ${topic}`);
    const count = live('--count --where price>0.1');
    const json = live('--sum price --json');
    const rows = live('--fields price --sort -price --limit 1');
    await Promise.all([groups.shows('0.1'), count.shows('0\n'), json.shows('0.1'), rows.shows('0.1')]);
    await node.stop();
    await start({ API_PORT: String(node.port) });
    await put('b', { kind: 'bike', price: 0.2 });
    await Promise.all([groups.shows('0.3'), count.shows('1\n'), json.shows('0.3'), rows.shows('Only the first 1')]);
    stopping.abort();
    expect(await Promise.all([groups, count, json, rows].map(({ code }) => code))).to.deep.equal([0, 0, 0, 0]);
    expect(groups.seen.stdout).to.equal('kind  sum_price\nbike        0.1\n\nkind  sum_price\nbike        0.3\n\n');
    expect(groups.seen.stderr).to.include('lost the connection');
    expect(count.seen.stdout).to.equal('0\n1\n');
    expect(json.seen.stdout).to.equal('{"groups":[{"sum_price":0.1}]}\n{"groups":[{"sum_price":0.3}]}\n');
    expect(rows.seen.stdout).to.equal('KEY  price\na      0.1\n\nKEY  price\nb      0.2\n\n');
  });

  it('prints groups by time, of the rows since a relative time', async () => {
    await put('old', { ts: '1970-01-01T00:00:00Z' });
    await put('b', { ts: '2026-10-24T22:00:00Z' });
    const { seen, shows } = live('--every ts=1d --zone Europe/Madrid --json --where {"ts":{"$gt":{"$now":"-50y"}}}');
    await shows('"count":1');
    await put('c', { ts: '2026-10-25T22:59:59Z' });
    await shows('"count":2');
    const lines = [1, 2].map((count) => `{"groups":[{"ts":"2026-10-25T00:00:00.000+02:00","count":${count}}]}\n`);
    expect(seen.stdout).to.equal(lines.join(''));
  });

  it('redraws a terminal, within its size', async () => {
    const { seen, shows, stream } = live('--fields kind', { columns: 20, rows: 4 });
    await shows('bike');
    expect(seen.stdout).to.equal('KEY  kind\na    bike\n');
    await put('a', { kind: `\u001b${'x'.repeat(20)}` });
    await shows('…');
    const cut = 'a    \\u001bxxxxxxxx…';
    expect(seen.stdout).to.equal(`KEY  kind\na    bike\n\r\x1b[2A\x1b[JKEY  kind\n${cut}\n`);
    for (const key of ['b', 'c']) await put(key, { kind: key });
    await shows(`\x1b[JKEY  kind\n${cut}\n… 2 more lines\n`);
    seen.stdout = '';
    Object.assign(stream, { rows: 5 }).emit('resize');
    expect(seen.stdout).to.equal(`\x1b[H\x1b[JKEY  kind\n${cut}\nb    b\nc    c\n`);
  });

  it('ends if the node refuses the query', async () => {
    for (const [argv, reason] of Object.entries({ '--where {"a":{"$regex":"b"}}': '$regex', '--table none': 'none' })) {
      const { code, seen } = live(argv);
      expect(await code).to.equal(3);
      expect(seen.stderr).to.include(reason);
    }
  });
});
