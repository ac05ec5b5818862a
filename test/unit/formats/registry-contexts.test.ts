import { createHash } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { pino } from 'pino';
import { tableFormat } from '../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { until } from '../../support/until.ts';

const record = (field: string, type: unknown = 'int') => ({
  type: 'record',
  name: field,
  fields: [{ name: field, type }],
});
const status = (code: number) => (response: ServerResponse) => response.writeHead(code).end(`{"error_code":${code}01}`);
/** The number 42, written with the schema 7. */
const value = '\0\0\0\0\x07\x54';
const ofPrices = 'schemas/ids/7?subject=prices-value';

describe('the schema of a value', () => {
  let server: ScriptedRegistry;
  let clock: FakeClock;
  let folder: string;
  let registry: SchemaRegistry;
  let log: string[];
  const restart = (url = server.url): void => {
    registry?.stop();
    const logger = pino({ base: null }, { write: (line: string) => void log.push(line) });
    registry = new SchemaRegistry({ url }, { folder, clock, logger });
  };
  beforeEach(async () => {
    log = [];
    server = await scriptedRegistry({
      'schemas/ids/7': registered(record('age')),
      [ofPrices]: registered(record('cents'), { subject: ':.shop:prices-value' }),
      contexts: ['.', '.shop'],
    });
    clock = new FakeClock();
    folder = await mkdtemp(join(tmpdir(), 'schemas-'));
    restart();
  });
  afterEach(async () => {
    registry.stop();
    await server.stop();
    await rm(folder, { recursive: true, maxRetries: 10 });
  });
  const formatOf = (topic: string) => tableFormat({ topic, key: 'bytes', value: 'registry', registry }).value;
  /** The value, or why it was not decoded. */
  const read = async (topic: string, latin1 = value): Promise<unknown> => {
    const format = formatOf(topic);
    await format.prepare!(latin1);
    const members = JSON.parse(`{${format.members(latin1)}}`);
    return members.decodeError ?? members.value;
  };
  const write = async (topic: string, json: string) => formatOf(topic).bytesOf(Buffer.from(json), 'json');
  const saveAsVersion1 = (id: number, schema: object): Promise<void> => {
    const name = createHash('sha256').update(`${server.url}/schemas/ids/${id}`).digest('hex').slice(0, 32);
    const bundle = { type: 'AVRO', schema: JSON.stringify(schema), references: [] };
    return writeFile(join(folder, `${name}.json`), JSON.stringify(bundle));
  };

  it('is that of the context of its topic, also after a restart without the registry', async () => {
    expect([await read('people'), await read('prices')]).to.deep.equal([{ age: 42 }, { cents: 42 }]);
    server.isDown = true;
    restart();
    expect([await read('people'), await read('prices')]).to.deep.equal([{ age: 42 }, { cents: 42 }]);
  });

  it('is not replaced by a write to a topic of another context', async () => {
    server.answers['subjects/prices-value/versions/latest'] = registered(record('cents'), { id: 7 });
    expect(await write('prices', '{"cents":42}')).to.deep.equal(Buffer.from(value, 'latin1'));
    expect([await read('people'), await read('prices')]).to.deep.equal([{ age: 42 }, { cents: 42 }]);
  });

  it('has its references from its own context, even if they are deleted', async () => {
    const refer = (subject: string) => ({ references: [{ name: subject, subject, version: 1 }] });
    Object.assign(server.answers, {
      [ofPrices]: registered(record('price', 'money'), { subject: ':.shop:prices-value', ...refer('money') }),
      'subjects/money/versions/1': registered(record('money', 'long'), { id: 1 }),
      'subjects/%3A.shop%3Amoney/versions/1?deleted=true': registered(record('money', 'sum'), {
        id: 1,
        ...refer(':.bank:sum'),
      }),
      'subjects/%3A.bank%3Asum/versions/1?deleted=true': registered(record('sum'), { id: 1 }),
    });
    expect(await read('prices')).to.deep.equal({ price: { money: { sum: 42 } } });
  });

  it('may refer to another schema under two names', async () => {
    const properties = { a: { $ref: 'a.json' }, b: { $ref: 'b.json' } };
    const references = ['a.json', 'b.json'].map((name) => ({ name, subject: 'number', version: 1 }));
    server.answers['subjects/t-value/versions/latest'] = registered(
      { properties },
      { id: 8, schemaType: 'JSON', references },
    );
    server.answers['subjects/number/versions/1'] = registered({ type: 'number' }, { id: 1, schemaType: 'JSON' });
    expect((await write('t', '{"a":1,"b":2}')).toString('latin1', 5)).to.equal('{"a":1,"b":2}');
  });

  it('is found by its id alone if the subject does not have it', async () => {
    server.answers[ofPrices] = status(404);
    expect(await read('prices')).to.deep.equal({ age: 42 });
  });

  it('is found by its id alone after a 403 only if the registry has one context', async () => {
    server.answers[ofPrices] = status(403);
    await saveAsVersion1(7, record('age'));
    expect(await read('prices')).to.include('status 403');
    server.answers.contexts = ['.'];
    restart();
    expect(await read('prices')).to.deep.equal({ age: 42 });
  });

  it('is not held up by the 403 of another subject, which the log names once', async () => {
    const allowed = server.answers[ofPrices]!;
    server.answers[ofPrices] = status(403);
    server.answers['subjects/prices-value/versions/latest'] = status(403);
    expect(await read('prices')).to.include('give the login the right to read that subject');
    expect(await read('people')).to.deep.equal({ age: 42 });
    expect(log).to.have.length(1);
    expect(log[0]).to.include('prices-value');
    server.answers[ofPrices] = allowed;
    await clock.pass(30_000);
    await read('prices');
    await until(() => 'codec' in registry.known(ofPrices));
    expect(await read('prices')).to.deep.equal({ cents: 42 });
  });

  it('is not the latest one if its id names a schema that cannot be used', async () => {
    server.answers[ofPrices] = registered('x', { schemaType: 'XML' });
    server.answers['subjects/prices-value/versions/latest'] = registered(
      { type: 'fixed', name: 'F', size: 6 },
      { id: 8 },
    );
    expect(await read('prices')).to.include('cannot be used');
  });

  it('is the new one after a restart, if the registry was set up again', async () => {
    await read('people');
    server.answers['schemas/ids/7'] = registered(record('size'));
    restart();
    expect(await read('people')).to.deep.equal({ size: 42 });
  });

  it('comes from disk if the registry has lost it, or has got another server', async () => {
    await read('people');
    delete server.answers['schemas/ids/7'];
    restart(`${server.url}/new,${server.url}`);
    expect(await read('people')).to.deep.equal({ age: 42 });
  });

  describe('in a file of version 1, which does not know the context,', () => {
    beforeEach(() => saveAsVersion1(7, record('age')));

    it('does not count while the registry responds', async () => {
      expect(await read('prices')).to.deep.equal({ cents: 42 });
    });

    it('counts until the registry is back', async () => {
      server.isDown = true;
      expect(await read('prices')).to.deep.equal({ age: 42 });
      server.isDown = false;
      await clock.pass(5_000);
      await until(() => log.some((line) => line.includes('responds again')));
      expect(await read('prices')).to.deep.equal({ cents: 42 });
    });

    for (const [how, answer] of [
      ['named a context', registered(record('age'), { subject: ':.shop:prices-value' })],
      ['contradicted such a file', registered(record('cents'))],
    ] as const) {
      it(`never counts once the registry has ${how}`, async () => {
        await saveAsVersion1(8, record('height'));
        server.answers[ofPrices] = answer;
        await read('prices');
        server.isDown = true;
        restart();
        expect(await read('prices', '\0\0\0\0\x08\x54')).to.include('The schema registry failed');
      });
    }
  });

  describe('with a rule that encrypts', () => {
    const withRules = (ruleSet: object): void => {
      const schema = registered(record('cents'), { id: 7, ruleSet });
      Object.assign(server.answers, { [ofPrices]: schema, 'subjects/prices-value/versions/latest': schema });
      restart();
    };
    const refusalOf = (writing: Promise<unknown>) => writing.then(String, (error: Error) => error.message);

    it('fields is read, but writes nothing in the clear', async () => {
      withRules({ domainRules: [{ type: 'ENCRYPT' }] });
      expect(await read('prices')).to.deep.equal({ cents: 42 });
      expect(await refusalOf(write('prices', '{"cents":42}'))).to.include('a rule of its schema encrypts fields');
      withRules({ domainRules: [{ type: 'ENCRYPT', disabled: true }] });
      expect(await write('prices', '{"cents":42}')).to.have.length(6);
    });

    it('whole values is not used', async () => {
      withRules({ encodingRules: [{ type: 'ENCRYPT_PAYLOAD' }] });
      expect(await read('prices')).to.include('encrypts values');
      expect(await refusalOf(write('prices', '{"cents":42}'))).to.include('encrypts values');
    });
  });
});
