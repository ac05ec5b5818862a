import { expect } from 'chai';
import { ReplyBytes } from '../../../../../src/doors/http/reply-bytes.ts';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { ReadApi } from '../../../../../src/table/api/reads.ts';
import { type Answer, ask, encodeBytes } from '../../../../support/clients/http-client.ts';
import { HttpSocket } from '../../../../support/clients/http-socket.ts';
import { testSeed } from '../../../../support/generators/seeds.ts';
import { longWayCount } from '../../../../support/judges/short-way.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { Random } from '../../../../support/protocol/mutations.ts';

const texts = ['abcd', 'e', ' ', '"', '\\', '\n', '\0', '\x1f', '\x7f', '!#[]', 'ž', '😀', '\ufeff', '\u2028'];
const jsons = ['{"a":[1,"ž\\n"]}', ' 1.50 ', '"text"', '{"a":', ''];
const types = [undefined, undefined, 'application/json', 'text/"é"', ...Array.from({ length: 9 }, (_, i) => `t/${i}`)];

describe('the responses that are copied from a run of reads', () => {
  const { get, getMany } = ReadApi.prototype;
  let generalReads = 0;
  let node: TestNode;
  const counting = <F extends (...given: never[]) => unknown>(read: F) =>
    function (this: ReadApi, ...given: Parameters<F>) {
      generalReads += 1;
      return read.apply(this, given);
    };
  before(() => void Object.assign(ReadApi.prototype, { get: counting(get), getMany: counting(getMany) }));
  after(() => void Object.assign(ReadApi.prototype, { get, getMany }));
  afterEach(() => node.stop());

  /** Returns what a client sees of a response, and how many reads of the general way it has taken. */
  async function outcomeOf(asking: () => Promise<Answer>): Promise<[object, number]> {
    generalReads = 0;
    const { status, headers, body } = await asking();
    return [{ status, headers: { ...headers, date: '' }, body: body.toString('latin1') }, generalReads];
  }

  for (const [value, name] of [
    ['auto', 'test'],
    ['json', 'renamed'],
    ['bytes', 'test'],
  ] as const) {
    it(`are those of the general way, for values in the format ${value}`, async () => {
      const random = new Random(testSeed);
      const text = () => Array.from({ length: random.below(7) }, () => random.pick(texts)).join('');
      const format = tableFormat({ topic: 'test', key: 'auto', value, registry: undefined });
      node = await startReadyNode({ format, name, partitions: 3, missLookup: 'behind' });
      const keys = Array.from({ length: 60 }, (_, i) => `${i}${random.pick(['', 'ž', '😀 key', '\x7f'])}`);
      const targets = [...keys, 'a"b\n'].map((key) => `/rpc?key=${encodeURIComponent(key)}`);
      targets.push(`/rpc?key=${encodeBytes(Buffer.of(0xff))}`);
      for (const target of targets.slice(5)) {
        const type = random.pick(value === 'json' ? ['application/octet-stream'] : types);
        const body = random.pick([text(), text(), random.pick(jsons), Buffer.from(`${text()}\xc3`, 'latin1')]);
        const ttl = random.pick(['', '', '&ttlMs=1', '&ttlMs=99999999']);
        const headers = type === undefined ? {} : { 'Content-Type': type };
        expect((await ask(node, 'PUT', target + ttl, { headers, body })).status).to.equal(200);
        if (random.below(10) === 0) await ask(node, 'DELETE', target);
      }
      node.clock.wallMs += 10;
      for (const target of targets) {
        const headers = { Accept: random.pick(['*/*', '*/*', 'text/plain', 'application/octet-stream']) };
        const [expected, reads] = await outcomeOf(() => ask(node, 'GET', `${target}&asWritten=true`, { headers }));
        expect(reads).to.equal(1);
        expect(await outcomeOf(() => ask(node, 'GET', target, { headers }))).to.deep.equal([expected, 0]);
      }
      const batch = (body: object) => outcomeOf(() => ask(node, 'POST', '/rpc/batch', { body: JSON.stringify(body) }));
      for (const some of [keys, keys.slice(0, 1), keys.slice(-2)]) {
        const [expected, reads] = await batch({ keys: some, dryRun: false });
        expect(reads).to.equal(1);
        expect(await batch({ keys: some })).to.deep.equal([expected, value === 'bytes' ? 1 : 0]);
      }
    });
  }

  it('leave a batch whose values swell to the general way, which sends the same chunks without node:http', async () => {
    const format = tableFormat({ topic: 'test', key: 'auto', value: 'bytes', registry: undefined });
    format.value.members = () => `"value":"${'v'.repeat(1024 * 1024)}"`;
    node = await startReadyNode({ format });
    await ask(node, 'PUT', '/rpc?key=k&value=v');
    const body = JSON.stringify({ keys: Array(10).fill('k') });
    const responseTo = async (before: string): Promise<[string, number]> => {
      const parsed = longWayCount(await node.metrics.text());
      const socket = await HttpSocket.open(node);
      socket.send(`${before}POST /rpc/batch HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
      socket.end();
      await socket.closed();
      const shortened = socket.rest.toString('latin1').replace(/v{100,}/g, ({ length }) => `v*${length}`);
      return [shortened.replace(/^Date: .*$/m, 'Date'), longWayCount(await node.metrics.text()) - parsed];
    };
    const [expected, parsed] = await responseTo('\r\n');
    expect(parsed).to.equal(1);
    expect(expected)
      .to.include('Transfer-Encoding: chunked')
      .and.match(/\r\n0\r\n\r\n$/);
    expect(await responseTo('')).to.deep.equal([expected, 0]);
  });
});

describe('the bytes of a body', () => {
  it('have numbers as String writes them', () => {
    const numbers = [0, 9, 10, 999_999_999, 1e9, 2 ** 31 - 1, 2 ** 31, 1e12 + 5, 2 ** 53 - 1, 2 ** 53, 1e21, -1, 0.5];
    for (let unit = 10; unit < 1e16; unit *= 10) numbers.push(unit - 1, unit, 7 * unit + 42);
    const body = new ReplyBytes();
    for (const number of numbers) body.number(number);
    expect(body.whole.toString()).to.equal(numbers.join(''));
  });
});
