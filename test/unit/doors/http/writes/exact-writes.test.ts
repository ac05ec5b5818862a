import { expect } from 'chai';
import { pino } from 'pino';
import { type FormatName, tableFormat } from '../../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../../src/formats/registry.ts';
import { ask, type RequestParts } from '../../../../support/clients/http-client.ts';
import { FakeClock } from '../../../../support/fakes/fake-clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { putIn } from '../../../../support/rigs/table-writes.ts';

const json = { 'content-type': 'application/json' };
const raw = { 'content-type': 'application/octet-stream' };
const hex = (text: string): Buffer => Buffer.from(text, 'hex');

describe('a node stores what it was given, or refuses', () => {
  let node: TestNode;
  const start = async (value: FormatName, registry?: SchemaRegistry): Promise<void> => {
    node = await startReadyNode({ format: tableFormat({ topic: 't', key: 'auto', value, registry }) });
  };
  afterEach(() => node.stop());

  const stored = (key: string | Buffer): Buffer | undefined => node.table.peek(Buffer.from(key)).found?.value;
  const batch = (body: string | Buffer, headers = {}) => ask(node, 'POST', '/rpc/batch', { body, headers });
  const put = (key: string, body: string | Buffer, headers: RequestParts['headers'] = json) =>
    ask(node, 'PUT', `/rpc?key=${key}`, { body, headers });

  describe('numbers', () => {
    const value = '{"id":9007199254740993,"huge":1e400,"tiny":1e-400,"price":12.50,"pi":[3.14159265358979323846]}';

    for (const format of ['auto', 'json'] as const) {
      it(`keep their digits in a batch, with the format ${format}`, async () => {
        await start(format);
        await batch(`{"writes":[{"key":"a","value":${value}},{"value":9007199254740993,"key":"b"}]}`);
        expect([String(stored('a')), String(stored('b'))]).to.deep.equal([value, '9007199254740993']);
      });
    }

    it('keep their digits in reads, batches and scans', async () => {
      await start('json');
      await put('a', value);
      const answers = [ask(node, 'GET', '/rpc?key=a'), batch('{"keys":["a"]}'), ask(node, 'GET', '/rpc/scan')];
      for (const { text } of await Promise.all(answers)) expect(text).to.include(`"value":${value}`);
    });

    it('become the same long in a batch', async () => {
      await start('long');
      await batch('{"writes":[{"key":"a","value":9007199254740993}]}');
      expect(stored('a')?.readBigInt64BE()).to.equal(9007199254740993n);
    });

    it('are found in a batch whatever its space, escapes and strings are', async () => {
      await start('auto');
      await batch(
        ' {\r\n"writes" : [ {"key":"],{\\"", "v\\u0061lue" :\t{ "value" : [ 1.0 , "\\u00e9 ,}" , {} ] } } ] }\n',
      );
      expect(String(stored('],{"'))).to.equal('{"value":[1.0,"é ,}",{}]}');
    });
  });

  describe('a part of a request that would have no effect', () => {
    beforeEach(async () => {
      await start('auto');
      await ask(node, 'PUT', '/rpc?key=k&value=old&ttlMs=60000');
    });
    const length = { 'content-length': '11' };
    const chunked = { 'transfer-encoding': 'chunked' };
    const write = '{"key":"k","value":"new"}';

    for (const [what, method, path, headers, body, code] of [
      ['a body of PATCH', 'PATCH', '/rpc?key=k', json, '{"price":1}', 'body_unexpected'],
      ['a chunked body of PATCH', 'PATCH', '/rpc?key=k', chunked, '{"price":1}', 'body_unexpected'],
      ['a body of DELETE', 'DELETE', '/rpc?key=k', length, '{"price":1}', 'body_unexpected'],
      ['a body of GET', 'GET', '/rpc?key=k', length, '{"price":1}', 'body_unexpected'],
      ['a body of a scan', 'GET', '/rpc/scan', length, '{"limit":1}', 'body_unexpected'],
      ['Content-Range', 'PUT', '/rpc?key=k', { 'content-range': 'bytes 0-0/3' }, 'n', 'parameter_invalid'],
      ['a long Content-Type', 'PUT', '/rpc?key=k', { 'content-type': 'x'.repeat(257) }, 'n', 'parameter_invalid'],
      ['a packed transfer', 'PUT', '/rpc?key=k', { 'transfer-encoding': 'gzip, chunked' }, 'n', 'request_malformed'],
      [
        'If-Match of a batch',
        'POST',
        '/rpc/batch',
        { 'if-match': '"0-9"' },
        `{"writes":[${write}]}`,
        'condition_unsupported',
      ],
      ['writes twice', 'POST', '/rpc/batch', json, `{"writes":[],"writes":[${write}]}`, 'parameter_repeated'],
      [
        'a value twice',
        'POST',
        '/rpc/batch',
        json,
        '{"writes":[{"key":"k","value":1,"value":2}]}',
        'parameter_repeated',
      ],
    ] as const) {
      it(`is refused: ${what}`, async () => {
        expect((await ask(node, method, path, { headers, body })).json()).to.include({ code });
        const expiresAt = node.clock.wallMs + 60_000;
        expect((await ask(node, 'GET', '/rpc?key=k')).json()).to.include({ value: 'old', offset: 0, expiresAt });
      });
    }

    it('is not an empty body', async () => {
      for (const headers of [{ 'content-length': '0' }, chunked]) {
        expect((await ask(node, 'DELETE', '/rpc?key=k', { headers })).status).to.equal(200);
      }
    });
  });

  describe('JSON as editors save it', () => {
    const forms: Readonly<Record<string, (text: string) => Buffer>> = {
      'UTF-8 with a BOM': (text) => Buffer.from(`\ufeff${text}`),
      'UTF-16LE with a BOM': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
      'UTF-16BE without a BOM': (text) => Buffer.from(text, 'utf16le').swap16(),
    };
    const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1');

    for (const [name, encode] of Object.entries(forms)) {
      it(`is read in a batch: ${name}`, async () => {
        await start('auto');
        await batch(encode('{"writes":[{"key":"k","value":"López"}]}\r\n'));
        expect(String(stored('k'))).to.equal('López');
      });

      for (const [format, text, bytes] of [
        ['json', '{"name": "López"}', Buffer.from('{"name": "López"}')],
        ['string', '"López"', Buffer.from('López')],
        ['int', '42\r\n', hex('0000002a')],
        ['auto', '{}', encode('{}')],
      ] as const) {
        it(`is stored in the format ${format}: ${name}`, async () => {
          await start(format);
          await put('k', encode(text));
          expect(stored('k')).to.deep.equal(bytes);
        });
      }
    }

    it('is refused with the line that is not UTF-8, unless it is sent as bytes', async () => {
      await start('string');
      const inBatch = (await batch(latin1('{"writes":[\n{"key":"k",\n"value":"López"}]}'))).json();
      const inPut = (await put('k', latin1('\n"López"'))).json();
      expect([inBatch.status, inPut.status, stored('k')]).to.deep.equal([400, 422, undefined]);
      expect(inBatch.detail).to.include('line 3 is not UTF-8');
      expect(inPut.detail).to.include('line 2 is not UTF-8');
      await put('k', latin1('López'), raw);
      expect(stored('k')).to.deep.equal(latin1('López'));
    });

    it('leaves the BOM in text', async () => {
      await start('string');
      await put('k', '\ufefftext', { 'content-type': 'text/plain' });
      expect(String(stored('k'))).to.equal('\ufefftext');
    });
  });

  describe('with a schema registry and no format', () => {
    const user = registered({ type: 'record', name: 'User', fields: [{ name: 'age', type: 'int' }] }, { id: 7 });
    const values = 'subjects/t-value/versions/latest';
    const keys = 'subjects/t-key/versions/latest';
    const encoded = hex('000000000752');
    let server: ScriptedRegistry;
    let registry: SchemaRegistry;
    let clock: FakeClock;
    beforeEach(async () => {
      server = await scriptedRegistry();
      clock = new FakeClock();
      registry = new SchemaRegistry({ url: server.url }, { clock, logger: pino({ level: 'silent' }) });
      await start('auto', registry);
    });
    afterEach(async () => {
      registry.stop();
      await server.stop();
    });

    it('encodes a value, or refuses it', async () => {
      server.answers[values] = user;
      await put('json', '{"age":41}');
      await put('text', '{"age":41}', {});
      await put('wide', Buffer.from('\ufeff{"age":41}', 'utf16le'));
      await put('framed', encoded, {});
      await batch('{"writes":[{"key":"batch","value":{"age":41}}]}');
      for (const key of ['json', 'text', 'wide', 'framed', 'batch']) expect(stored(key), key).to.deep.equal(encoded);
      for (const headers of [json, {}]) {
        expect((await put('k', '{"age":"x"}', headers)).json()).to.include({ status: 422, code: 'value_mismatch' });
      }
      expect(stored('k')).to.equal(undefined);
      await put('k', 'any', raw);
      expect(String(stored('k'))).to.equal('any');
    });

    it('refuses a key that does not fit its subject', async () => {
      server.answers[keys] = registered('"long"', { id: 3 });
      const answers = [
        put('ana', '1'),
        ...['GET', 'DELETE', 'PATCH'].map((method) => ask(node, method, '/rpc?key=ana')),
        batch('{"writes":[{"key":"ana","delete":true}]}'),
      ];
      for (const answer of answers) {
        expect((await answer).json()).to.include({ status: 400, code: 'parameter_invalid' });
      }
      expect(node.log.appends).to.equal(0);
    });

    it('reads and deletes such a key if the topic has it', async () => {
      server.answers[keys] = registered('"long"', { id: 3 });
      await putIn(node.table, Buffer.from('ana'), Buffer.from('old'), { wait: 'applied' });
      const answers = [
        ask(node, 'GET', '/rpc?key=ana'),
        batch('{"keys":["ana"]}'),
        ask(node, 'GET', '/rpc/scan?from=a'),
      ];
      for (const { text } of await Promise.all(answers)) expect(text).to.include('"key":"ana","value":"old"');
      expect((await ask(node, 'DELETE', '/rpc?key=ana')).status).to.equal(200);
      expect(stored('ana')).to.equal(undefined);
    });

    it('stores the body as it is until the subject exists', async () => {
      await put('before', '{"age": 41}');
      server.answers[values] = user;
      await clock.pass(30_000);
      await put('after', '{"age": 41}');
      expect([stored('before'), stored('after')]).to.deep.equal([Buffer.from('{"age": 41}'), encoded]);
    });

    it('refuses a write while it cannot know whether the subject exists', async () => {
      server.isDown = true;
      expect((await put('k', '{"age":41}')).json()).to.include({ status: 503, code: 'schema_unavailable' });
      expect(node.log.appends).to.equal(0);
    });

    it('refuses a write if the schema of the subject cannot be used', async () => {
      const references = [{ name: 'Gone', subject: 'gone', version: 1 }];
      server.answers[values] = registered('"Gone"', { id: 7, references });
      expect((await put('k', '{"age":41}')).json()).to.include({ status: 503, code: 'schema_unavailable' });
    });

    it('goes on writing while the registry is down, if it had no subject', async () => {
      await put('k', '1');
      server.isDown = true;
      await clock.pass(30_000);
      await put('k', '2');
      expect(String(stored('k'))).to.equal('2');
    });
  });
});
