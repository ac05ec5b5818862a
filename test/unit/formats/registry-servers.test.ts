import { createPrivateKey } from 'node:crypto';
import { copyFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TLSSocket } from 'node:tls';
import { expect } from 'chai';
import { pino } from 'pino';
import { registry as registryFormat } from '../../../src/embed/value-formats.ts';
import { type RegistryConnection, SchemaRegistry } from '../../../src/formats/registry.ts';
import { readOptions } from '../../../src/runtime/options/read-options.ts';
import { registryConnection, registryOptions } from '../../../src/server/config/registry-options.ts';
import { renewedRegistry } from '../../../src/server/config/registry-renewal.ts';
import { makeCertificate } from '../../support/broker/certificate.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { orSkip } from '../../support/kafka/kafka.ts';
import { until } from '../../support/until.ts';

const long = registered('"long"');
const schemas = () => Object.fromEntries([1, 2, 3, 4].map((id) => [`schemas/ids/${id}`, long]));
const connectionOf = (environment: NodeJS.ProcessEnv) =>
  registryConnection(readOptions(registryOptions, [], environment).values)!;

describe('the servers of a schema registry', () => {
  let first: ScriptedRegistry;
  let second: ScriptedRegistry;
  let clock: FakeClock;
  let registry: SchemaRegistry | undefined;
  let folder: string;
  let log: string[];
  const logger = pino({ base: null }, { write: (line: string) => void log.push(line) });
  const open = (connection: RegistryConnection): void => {
    registry?.stop();
    registry = new SchemaRegistry(connection, { clock, logger });
  };
  beforeEach(async () => {
    log = [];
    [first, second] = await Promise.all([scriptedRegistry(schemas()), scriptedRegistry(schemas())]);
    clock = new FakeClock();
    folder = await mkdtemp(join(tmpdir(), 'registry-'));
  });
  afterEach(async () => {
    registry?.stop();
    await Promise.all([first.stop(), second.stop(), rm(folder, { recursive: true })]);
  });
  const read = async (id: number): Promise<string> => {
    const answer = await registry!.find(`schemas/ids/${id}`);
    return 'problem' in answer ? answer.problem : 'found';
  };
  const recovery = () => until(() => log.some((line) => line.includes('responds again')));

  describe('take over from one that', () => {
    beforeEach(() => open(connectionOf({ SCHEMA_REGISTRY_URL: `${first.url}/, ${second.url}` })));

    for (const [what, answer] of [
      ['breaks the connection', (response) => response.destroy()],
      ['returns 500', (response) => response.writeHead(500).end()],
      ['returns 503', (response) => response.writeHead(503).end()],
      ['wants a pause', (response) => response.writeHead(429, { 'retry-after': '60' }).end()],
    ] as [string, (response: ServerResponse) => void][]) {
      it(what, async () => {
        first.answers['schemas/ids/1'] = answer;
        expect([await read(1), await read(2)]).to.deep.equal(['found', 'found']);
        expect(first.asked).to.deep.equal(['schemas/ids/1']);
        expect(log).to.have.length(1);
        expect(log[0]).to.include(`at ${first.url} failed`).and.include(`using ${second.url}`);
      });
    }

    it('does not respond, and hand back when they fail themselves', async () => {
      first.answers['schemas/ids/1'] = () => {};
      const reading = read(1);
      await until(() => first.asked.length === 1);
      await clock.pass(3_000);
      expect(await reading).to.equal('found');
      second.isDown = true;
      expect(await read(2)).to.equal('found');
      first.isDown = true;
      expect(await read(3)).to.include('The schema registry failed');
    });
  });

  it('are asked again if they drop an idle connection', async () => {
    open({ url: first.url });
    await read(1);
    await clock.pass(0);
    first.answers['schemas/ids/2'] = (response) => {
      first.answers['schemas/ids/2'] = long;
      response.destroy();
    };
    expect(await read(2)).to.equal('found');
    expect(log).to.deep.equal([]);
  });

  describe('that send Retry-After', () => {
    const throttleOnce = (retryAfter: string): void => {
      first.answers['schemas/ids/1'] = (response) => {
        first.answers['schemas/ids/1'] = long;
        response.writeHead(429, { 'retry-after': retryAfter }).end();
      };
      open({ url: first.url });
    };

    it('keep a reader waiting for a second', async () => {
      throttleOnce('1');
      const delaysMs: number[] = [];
      const after = clock.after.bind(clock);
      clock.after = (delayMs, callback) => {
        delaysMs.push(delayMs);
        return after(delayMs, callback);
      };
      const reading = read(1);
      await until(() => delaysMs.includes(1_000));
      expect(first.asked).to.have.length(1);
      await clock.pass(1_000);
      expect(await reading).to.equal('found');
    });

    for (const form of ['seconds', 'a date']) {
      it(`get no request for a minute, given as ${form}`, async () => {
        throttleOnce(form === 'seconds' ? '60' : new Date(clock.nowMs() + 60_000).toUTCString());
        expect(await read(1)).to.include('status 429, and wants no request for 60 s');
        await clock.pass(59_000);
        expect(await read(2)).to.include('status 429');
        expect(first.asked).to.have.length(1);
        await clock.pass(1_000);
        await recovery();
        expect(await read(1)).to.equal('found');
      });
    }
  });

  describe('get', () => {
    const oauth = () => ({
      SCHEMA_REGISTRY_URL: first.url,
      SCHEMA_REGISTRY_TOKEN_URL: `${second.url}/token`,
      SCHEMA_REGISTRY_USERNAME: 'client',
      SCHEMA_REGISTRY_PASSWORD: 'hunter2',
    });
    beforeEach(() => {
      second.answers.token = (response) =>
        response.end(JSON.stringify({ access_token: `hunter-${second.asked.length}`, expires_in: 600 }));
    });

    it('a bearer token with the headers of Confluent Cloud', async () => {
      open(
        connectionOf({
          SCHEMA_REGISTRY_URL: first.url,
          SCHEMA_REGISTRY_TOKEN: 'hunter2',
          SCHEMA_REGISTRY_LOGICAL_CLUSTER: 'lsrc-1',
          SCHEMA_REGISTRY_IDENTITY_POOL: 'pool-2',
        }),
      );
      await read(1);
      expect(first.headers[0]).to.include({
        authorization: 'Bearer hunter2',
        'target-sr-cluster': 'lsrc-1',
        'confluent-identity-pool-id': 'pool-2',
      });
    });

    it('OAuth tokens, and a new one when the last has expired or is refused', async () => {
      open(connectionOf(oauth()));
      await Promise.all([read(1), read(2)]);
      await clock.pass(600_000);
      await read(3);
      await clock.pass(1_000);
      first.answers['schemas/ids/4'] = (response) => {
        first.answers['schemas/ids/4'] = long;
        response.writeHead(401).end();
      };
      expect(await read(4)).to.equal('found');
      expect(first.logins).to.deep.equal([1, 1, 2, 2, 3].map((count) => `Bearer hunter-${count}`));
      expect(second.logins[0]).to.equal(`Basic ${btoa('client:hunter2')}`);
    });

    it('no request while the token endpoint fails', async () => {
      const working = second.answers.token!;
      second.answers.token = (response) => response.writeHead(401).end('{"error_description":"hunter2 is wrong"}');
      open(connectionOf(oauth()));
      const problem = await read(1);
      expect(problem).to.include(`no token from ${second.url}/token: it returned status 401`);
      expect(first.asked).to.deep.equal([]);
      second.answers.token = working;
      await clock.pass(5_000);
      await recovery();
      expect(await read(1)).to.equal('found');
      expect(problem + log.join()).not.to.include('hunter');
    });

    it('the token of a function, from the library', async () => {
      first.isDown = true;
      const place = { topic: 't', part: 'value', logger } as const;
      const format = registryFormat({ url: [first.url, second.url], token: async () => 'hunter2' })(place);
      const bytes = Buffer.from([0, 0, 0, 0, 1, 84]);
      await format.prepare!(bytes);
      expect(format.decode(bytes)).to.equal(42);
      expect(second.logins[0]).to.equal('Bearer hunter2');
    });

    it('the password in a URL, which the log does not get', async () => {
      first.answers['schemas/ids/1'] = (response) => response.writeHead(401).end('hunter2 is wrong');
      open({ url: first.url.replace('//', '//ana:hunter2@') });
      expect((await read(1)) + log.join())
        .to.include(`at ${first.url} failed`)
        .and.not.include('hunter2');
      expect(first.logins).to.deep.equal([`Basic ${btoa('ana:hunter2')}`]);
    });
  });

  describe('that ask for a client certificate', () => {
    let environment: Record<string, string>;
    let renewed: { cert: string; key: string };
    let clients: unknown[];
    beforeEach(async function () {
      const [own, ana, eva] = await orSkip(
        this,
        Promise.all(['registry', 'ana', 'eva'].map((name) => makeCertificate(folder, name))),
      );
      const [cert, key, ...ca] = await Promise.all(
        [own!.cert, own!.key, ana!.cert, eva!.cert].map((path) => readFile(path, 'utf8')),
      );
      await first.stop();
      first = await scriptedRegistry({}, { cert, key, ca, requestCert: true });
      clients = [];
      for (const path of Object.keys(schemas())) {
        first.answers[path] = (response) => {
          clients.push((response.socket as TLSSocket).getPeerCertificate().subject.CN);
          response.end(JSON.stringify(long));
        };
      }
      renewed = eva!;
      environment = {
        SCHEMA_REGISTRY_URL: first.url,
        SCHEMA_REGISTRY_CA_FILE: own!.cert,
        SCHEMA_REGISTRY_CERT_FILE: ana!.cert,
        SCHEMA_REGISTRY_KEY_FILE: ana!.key,
      };
    });

    it('get the one in the files, and the previous one while those are half written', async () => {
      open(renewedRegistry(environment, logger));
      await read(1);
      await copyFile(renewed.cert, environment.SCHEMA_REGISTRY_CERT_FILE!);
      await read(2);
      await read(3);
      await copyFile(renewed.key, environment.SCHEMA_REGISTRY_KEY_FILE!);
      await read(4);
      expect(clients).to.deep.equal(['ana', 'ana', 'ana', 'eva']);
      expect(log.filter((line) => line.includes('cannot be used'))).to.have.length(1);
    });

    it('get the previous one if a getter of the library returns one that cannot be used', async () => {
      const connection = { ...connectionOf(environment) };
      open(connection);
      await read(1);
      connection.cert = await readFile(renewed.cert, 'utf8');
      await read(2);
      await read(3);
      expect(clients).to.deep.equal(['ana', 'ana', 'ana']);
      expect(log).to.have.length(1);
      expect(log[0]).to.include('keeping the previous one');
    });

    it('get one whose key is encrypted', async () => {
      const path = environment.SCHEMA_REGISTRY_KEY_FILE!;
      const encrypted = { type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'hunter2' } as const;
      await writeFile(path, createPrivateKey(await readFile(path)).export(encrypted));
      for (const password of ['', 'hunter3']) {
        expect(() => connectionOf({ ...environment, SCHEMA_REGISTRY_KEY_PASSWORD: password }))
          .to.throw('needs the right SCHEMA_REGISTRY_KEY_PASSWORD')
          .with.property('message')
          .not.include('hunter');
      }
      open(connectionOf({ ...environment, SCHEMA_REGISTRY_KEY_PASSWORD: 'hunter2' }));
      expect(await read(1)).to.equal('found');
    });
  });
});

describe('the settings of a schema registry', () => {
  const url = 'http://127.0.0.1:8081';
  const client = { USERNAME: 'a', PASSWORD: 'hunter2' };

  for (const [settings, complaint] of [
    [{ URL: '', TOKEN: 'hunter2' }, 'SCHEMA_REGISTRY_TOKEN is set: set SCHEMA_REGISTRY_URL too'],
    [{ URL: `${url},http://a:hunter2@127.0.0.1` }, 'without a user name'],
    [{ TOKEN: 'Bearer hunter2' }, 'ASCII text without spaces'],
    [{ TOKEN: 'hunter2', ...client }, 'are two ways to log in'],
    [{ TOKEN_URL: url }, 'set SCHEMA_REGISTRY_USERNAME too'],
    [{ SCOPE: 'read', ...client }, 'set SCHEMA_REGISTRY_TOKEN_URL too'],
    [{ IDENTITY_POOL: 'pool-1', ...client }, 'SCHEMA_REGISTRY_IDENTITY_POOL is sent with a token'],
    [{ KEY_PASSWORD: 'hunter2' }, 'set SCHEMA_REGISTRY_KEY_FILE too'],
    [{ URL: `https://127.0.0.1,${url}`, CA_FILE: 'ca.pem' }, 'does not begin with https'],
  ] as const) {
    it(`refuse ${JSON.stringify(settings)}`, () => {
      const entries = Object.entries({ URL: url, ...settings }).map(([name, text]) => [
        `SCHEMA_REGISTRY_${name}`,
        text,
      ]);
      expect(() => connectionOf(Object.fromEntries(entries)))
        .to.throw(complaint)
        .with.property('message')
        .not.include('hunter2');
    });
  }

  it('are checked by the library too', () => {
    expect(() => registryFormat({ url, cert: 'x', key: 'y' })).to.throw(TypeError, '`url` does not begin with https');
    expect(() => registryFormat({ url: [] })).to.throw(TypeError, '`url` is empty');
  });
});
