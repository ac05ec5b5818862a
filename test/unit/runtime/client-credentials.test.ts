import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { expect } from 'chai';
import { type ClientCredentials, clientCredentialsTokens } from '../../../src/runtime/client-credentials.ts';
import type { TokenError } from '../../../src/runtime/token-source.ts';
import { makeCertificate } from '../../support/broker/certificate.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { orSkip } from '../../support/kafka/kafka.ts';
import { client, TokenEndpoint } from '../../support/login/token-endpoint.ts';

describe('tokens by client credentials', () => {
  let endpoint: TokenEndpoint;
  let clock: FakeClock;
  const tokensOf = (settings: Partial<ClientCredentials> = {}) =>
    clientCredentialsTokens({ ...client, tokenUrl: endpoint.tokenUrl, ...settings }, clock);
  const failureOf = (settings?: Partial<ClientCredentials>): Promise<TokenError> =>
    tokensOf(settings)
      .get()
      .then(
        () => expect.fail('there was a token'),
        (error) => error,
      );

  before(async () => {
    endpoint = await new TokenEndpoint().start();
  });
  after(() => endpoint.stop());
  beforeEach(() => {
    clock = new FakeClock(Date.now());
    endpoint.answer = undefined;
    endpoint.requests.length = 0;
  });

  it('sends the id, the secret and the scope to the URL as it is', async () => {
    const token = await tokensOf({ tokenUrl: `${endpoint.tokenUrl}/?p=1`, scope: 'read write' }).get();
    expect(token).to.equal(endpoint.issued.at(-1));
    const form = { grant_type: 'client_credentials', scope: 'read write' };
    expect(endpoint.requests).to.deep.equal([{ path: '/token/?p=1', client: `shop:${client.password}`, form }]);
  });

  for (const wanted of ['shop:a%2Bb%3D', 'shop:a+b=']) {
    it(`logs in at a server that wants the secret as ${wanted}`, async () => {
      endpoint.answer = (response, request) =>
        request.client === wanted ? endpoint.grant(response) : response.writeHead(401).end();
      expect(await tokensOf({ password: 'a+b=' }).get()).to.equal(endpoint.issued.at(-1));
    });
  }

  for (const [seconds, renewedAfterMs] of [
    [60, 30_000],
    ['60', 30_000],
    [undefined, 150_000],
  ] as const) {
    it(`renews an opaque token with expires_in ${JSON.stringify(seconds)} after ${renewedAfterMs} ms`, async () => {
      endpoint.answer = (response) =>
        response.end(JSON.stringify({ access_token: `t${endpoint.requests.length}`, expires_in: seconds }));
      const tokens = tokensOf();
      await tokens.get();
      await clock.pass(renewedAfterMs - 1);
      expect(await tokens.get()).to.equal('t1');
      await clock.pass(1);
      expect(await tokens.get()).to.equal('t2');
    });
  }

  it('calls a wrong secret a refusal, and shows neither it nor the query of the URL', async () => {
    const failure = await failureOf({ password: 'hunter2', tokenUrl: `${endpoint.tokenUrl}?key=hunter2` });
    expect(failure.isRefusal).to.equal(true);
    expect(failure.message).to.include(`${endpoint.tokenUrl}: it returned status 401 (invalid_client)`);
    expect(inspect(failure)).not.to.include('hunter2');
  });

  for (const [status, body, cause] of [
    [503, JSON.stringify({ error: client.password }), 'it returned status 503'],
    [307, '', 'it returned status 307'],
    [200, `<html>${client.password}`, 'is not JSON with an access_token'],
    [200, 'null', 'is not JSON with an access_token'],
    [200, JSON.stringify({ access_token: client.password, expires_in: 0 }), 'the token expired'],
    [200, ' '.repeat(300_000), 'has more than 262144 bytes'],
  ] as const) {
    it(`says "${cause}" about status ${status} with ${body.length} bytes, and may try again`, async () => {
      endpoint.answer = (response) => response.writeHead(status, { location: '/elsewhere' }).end(body);
      const failure = await failureOf();
      expect(failure.isRefusal).to.equal(false);
      expect(inspect(failure)).to.include(cause).and.not.include(client.password);
      expect(endpoint.requests).to.have.length(1);
    });
  }

  it('trusts a private certificate authority only if it is named', async function () {
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-token-'));
    const read = (name: string) => readFileSync(join(folder, name), 'utf8');
    const server = createServer((_, response) => endpoint.grant(response));
    try {
      await orSkip(this, makeCertificate(folder, 'oauth'));
      server.setSecureContext({ cert: read('oauth.pem'), key: read('oauth-key.pem') });
      await once(server.listen(0, '127.0.0.1'), 'listening');
      const tokenUrl = `https://127.0.0.1:${(server.address() as AddressInfo).port}/token`;
      expect((await failureOf({ tokenUrl })).message).to.include('self-signed certificate');
      expect(await tokensOf({ tokenUrl, tokenCa: read('oauth.pem') }).get()).to.equal(endpoint.issued.at(-1));
    } finally {
      server.close();
      rmSync(folder, { recursive: true });
    }
  });
});
