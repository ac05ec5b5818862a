import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { pino } from 'pino';
import { type Answer, SchemaRegistry } from '../../../src/formats/registry.ts';
import { UsedSchemas } from '../../../src/formats/used-schemas.ts';
import { makeCertificate } from '../../support/broker/certificate.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { orSkip } from '../../support/kafka/kafka.ts';
import { until } from '../../support/until.ts';

const long = registered('"long"');
const seven = 'schemas/ids/7';
const latest = 'subjects/t-value/versions/latest';

describe('the schema registry', () => {
  let server: ScriptedRegistry;
  let clock: FakeClock;
  let folder: string;
  let registry: SchemaRegistry;
  let log: string[];
  const open = (more: object = {}) => {
    const stream = { write: (line: string) => void log.push(line) };
    return new SchemaRegistry({ url: server.url, ...more }, { folder, clock, logger: pino({ base: null }, stream) });
  };
  beforeEach(async () => {
    log = [];
    server = await scriptedRegistry({ [seven]: long });
    clock = new FakeClock();
    folder = await mkdtemp(join(tmpdir(), 'schemas-'));
    registry = open();
  });
  afterEach(async () => {
    registry.stop();
    await server.stop();
    // A schema may still be on its way to the disk.
    await rm(folder, { recursive: true, maxRetries: 10 });
  });
  const read = async (path: string, hex = '02') => textOf(await registry.find(path), hex);
  const textOf = (answer: Answer, hex = '02') =>
    'problem' in answer ? answer.problem : answer.codec.read(Buffer.from(hex, 'hex'));

  it('is asked once for each schema, whoever needs it', async () => {
    expect(await Promise.all([read(seven), read(seven)])).to.deep.equal(['1', '1']);
    expect(registry.find(seven)).not.to.be.instanceOf(Promise);
    await clock.pass(24 * 3_600_000);
    await read(seven);
    expect(server.asked).to.deep.equal([seven]);
  });

  it('has its oldest answers forgotten, except those by which a table has read values', async () => {
    registry.stop();
    registry = new SchemaRegistry({ url: server.url }, { clock, logger: pino({ level: 'silent' }) });
    const eight = 'schemas/ids/8';
    server.answers[eight] = long;
    expect([await read(seven), await read(eight)]).to.deep.equal(['1', '1']);
    new UsedSchemas(registry).known(seven);
    // While the registry is down, an answer takes no request.
    server.isDown = true;
    for (let id = 100; id < 10_100; id += 1) await registry.find(`schemas/ids/${id}`);
    expect([seven, eight].map((path) => 'codec' in registry.known(path))).to.deep.equal([true, false]);
  });

  it('is asked once for an id that a producer made up, and again when ten minutes have passed', async () => {
    const missing = 'The schema registry has nothing at /schemas/ids/99.';
    expect(await read('schemas/ids/99')).to.equal(missing);
    await clock.pass(9 * 60_000);
    expect(textOf(registry.known('schemas/ids/99'))).to.equal(missing);
    await read('schemas/ids/99');
    expect(server.asked).to.have.length(1);
    server.answers['schemas/ids/99'] = long;
    await clock.pass(60_000);
    // Nobody waits for the second try.
    expect(await read('schemas/ids/99')).to.equal(missing);
    await until(() => 'codec' in registry.known('schemas/ids/99'));
  });

  it('keeps schemas on disk, for a start without it', async () => {
    server.answers[latest] = registered('"int"', { id: 8 });
    await read(seven);
    await read(latest);
    registry.stop();
    server.isDown = true;
    registry = open();
    expect([await read(seven), await read(latest)]).to.deep.equal(['1', '1']);
    // Another registry has other schemas.
    const other = open({ url: `${server.url}/other` });
    expect(textOf(await other.find(seven))).to.match(/failed/);
    other.stop();
  });

  it('is asked if the file on disk is damaged', async () => {
    await read(seven);
    const [file = ''] = await readdir(folder);
    await writeFile(join(folder, file), '{"type":');
    server.isDown = true;
    registry = open();
    expect(await read(seven)).to.match(/failed/);
    registry.stop();
    server.isDown = false;
    registry = open();
    expect(await read(seven)).to.equal('1');
  });

  it('holds up nobody while it is down, and is found again', async () => {
    server.isDown = true;
    expect(await read(seven)).to.match(/^The schema registry failed: /);
    server.asked.length = 0;
    await Promise.all([read(seven), read('schemas/ids/8'), read('schemas/ids/9')]);
    expect(server.asked).to.deep.equal([]);
    await clock.pass(5_000);
    await until(() => server.asked.length === 1 && clock.pending === 1);
    server.isDown = false;
    await clock.pass(5_000);
    await until(() => log.some((line) => line.includes('responds again')));
    expect(await read(seven)).to.equal('1');
    expect(log.filter((line) => line.includes('failed'))).to.have.length(1);
  });

  it('is not given up for one schema that it cannot return', async () => {
    server.answers['schemas/ids/8'] = (response) => response.writeHead(500).end();
    expect(await read('schemas/ids/8')).to.match(/failed: it returned status 500/);
    expect(await read(seven)).to.equal('1');
  });

  it('is asked for many schemas at once: one page of values may need hundreds, and time also runs for those that wait', async () => {
    const paths = Array.from({ length: 32 }, (_, i) => `schemas/ids/${100 + i}`);
    const responses: ServerResponse[] = [];
    for (const path of paths) server.answers[path] = (response) => void responses.push(response);
    const answers = Promise.all(paths.map((path) => read(path)));
    await until(() => responses.length === paths.length);
    for (const response of responses) response.writeHead(404).end('{"error_code":1}');
    for (const answer of await answers) expect(answer).to.contain('has nothing at');
  });

  it('fails if it does not respond in time', async () => {
    server.answers[seven] = () => {};
    const reading = read(seven);
    await until(() => server.asked.length === 1);
    await clock.pass(3_000);
    expect(await reading).to.equal('The schema registry failed: no response within 3000 ms.');
  });

  for (const [what, answer, problem] of [
    ['a web page', (response) => response.end('<html>'), /failed: what it returned for .* is no schema/],
    ['a refused login', (response) => response.writeHead(401).end('{}'), /failed: it returned status 401/],
    ['404 from something else', (response) => response.writeHead(404).end('no'), /failed: it returned status 404/],
    ['JSON that is no schema', { schema: 5 }, /is no schema/],
    ['another type of schema', registered('x', { schemaType: 'XML' }), /cannot be used: its type is "XML"/],
    ['an invalid schema', registered('{"type":"record"}'), /cannot be used: .* no fields/],
    ['an invalid Protobuf schema', registered('message {', { schemaType: 'PROTOBUF' }), /cannot be used/],
    ['a large schema', registered('x'.repeat(1024 * 1024)), /more than 1048576 bytes/],
    ['a schema nested without end', registered(`${'{"type":'.repeat(50_000)}1${'}'.repeat(50_000)}`), /cannot be used/],
  ] as [string, ScriptedRegistry['answers'][string], RegExp][]) {
    it(`is not believed when it returns ${what}`, async () => {
      server.answers[seven] = answer;
      expect(await read(seven)).to.match(problem);
    });
  }

  it('gives the schemas that a schema refers to, each once', async () => {
    const refer = (...names: string[]) => ({
      references: names.map((name) => ({ name, subject: `${name}/s`, version: 2 })),
    });
    const record = (name: string, type: unknown) => ({ type: 'record', name, fields: [{ name: 'f', type }] });
    server.answers[seven] = registered(record('A', { type: 'map', values: ['B', 'C'] }), refer('B', 'C'));
    server.answers['subjects/B%2Fs/versions/2'] = registered(record('B', 'C'), { id: 2, ...refer('C') });
    server.answers['subjects/C%2Fs/versions/2'] = registered(record('C', 'long'), { id: 3, ...refer('C') });
    expect(await read(seven, '020261000200')).to.equal('{"f":{"a":{"f":{"f":1}}}}');
    expect(server.asked).to.have.length(3);
  });

  it('is asked over TLS, if an authority that the user names vouches for it', async function () {
    const paths = await orSkip(this, makeCertificate(folder, 'registry'));
    const [cert, key] = await Promise.all([readFile(paths.cert), readFile(paths.key)]);
    const secure = await scriptedRegistry({ [seven]: long }, { cert, key });
    const unknown = open({ url: secure.url });
    expect(textOf(await unknown.find(seven))).to.match(/failed: .*certificate/);
    registry = open({ url: secure.url, ca: cert.toString() });
    expect(await read(seven)).to.equal('1');
    unknown.stop();
    await secure.stop();
  });

  it('gets the login', async () => {
    registry = open({ username: 'ana', password: 'p:ñ' });
    await read(seven);
    expect(server.logins).to.deep.equal([`Basic ${Buffer.from('ana:p:ñ').toString('base64')}`]);
    server.isDown = true;
    await read('schemas/ids/8');
    expect(log.join()).to.include('failed').and.not.include('p:ñ');
  });
});
