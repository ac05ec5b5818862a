import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { expect } from 'chai';
import { WireClientError } from '../../../../src/kafka/connection/client-error.ts';
import type { SaslSend } from '../../../../src/kafka/login/mechanism.ts';
import { mechanismOf } from '../../../../src/kafka/login/mechanisms.ts';
import type { SaslSettings } from '../../../../src/kafka/options.ts';
import { TokenError } from '../../../../src/runtime/token-source.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

describe('a login with a token', () => {
  const mechanism = 'oauthbearer';
  let clock: FakeClock;
  let sent: string[];
  const accept: SaslSend = async () => Buffer.alloc(0);
  const logIn = (settings: SaslSettings, broker = accept): Promise<WireClientError | undefined> =>
    mechanismOf(settings, clock)
      .authenticate((message) => {
        sent.push(message.toString());
        return broker(message);
      }, 'localhost:9092')
      .then(
        () => undefined,
        (error) => error,
      );
  const lastToken = (): string => sent.at(-1)!.split('\x01')[1]!.slice('auth=Bearer '.length);

  beforeEach(() => {
    clock = new FakeClock(Date.now());
    sent = [];
  });

  it('sends the token and the extensions', async () => {
    const extensions = { logicalCluster: 'lkc-1', identityPoolId: 'pool-1' };
    expect(await logIn({ mechanism, token: async () => 'abc', extensions })).to.equal(undefined);
    expect(sent).to.deep.equal(['n,,\x01auth=Bearer abc\x01logicalCluster=lkc-1\x01identityPoolId=pool-1\x01\x01']);
  });

  it('acknowledges a refusal, and gets another token for the next login', async () => {
    let count = 0;
    const token = () => ({ value: `token-${++count}`, expiresAtMs: clock.nowMs() + 3_600_000 });
    const settings = { mechanism, token } as const;
    const failure = await logIn(settings, async () => Buffer.from('{"status":"invalid_token"}'));
    expect(failure).to.include({ kind: 'login-refused', message: 'the token was refused: {"status":"invalid_token"}' });
    expect(sent[1]).to.equal('\x01');
    await clock.pass(1_000);
    await logIn(settings);
    expect(lastToken()).to.equal('token-2');
  });

  for (const [where, broker] of Object.entries<SaslSend>({
    answer: async (message) => message,
    error: (message) => Promise.reject(new WireClientError('login-refused', `cannot parse ${message}`)),
  })) {
    it(`hides a token that the broker quotes in its ${where}`, async () => {
      const failure = await logIn({ mechanism, token: () => 'hunter2' }, broker);
      expect(inspect(failure)).to.include('Bearer (hidden)').and.not.include('hunter2');
    });
  }

  it('takes a refusal for final only until a login has worked', async () => {
    let isRefused = true;
    const token = () => {
      if (isRefused) throw new TokenError('status 401', { isRefusal: true });
      return { value: 'abc', expiresAtMs: clock.nowMs() + 60_000 };
    };
    const settings = { mechanism, token } as const;
    expect((await logIn(settings))?.kind).to.equal('login-refused');
    isRefused = false;
    await clock.pass(1_000);
    expect(await logIn(settings)).to.equal(undefined);
    expect((await logIn(settings, async () => Buffer.from('no')))?.kind).to.equal('unreachable');
    isRefused = true;
    await clock.pass(60_000);
    expect((await logIn(settings))?.kind).to.equal('unreachable');
  });

  it('waits for a token file, follows it, and keeps the last token while it is being written', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-token-'));
    const settings = { mechanism, tokenFile: join(folder, 'token') } as const;
    try {
      const failure = await logIn(settings);
      expect(failure?.kind).to.equal('unreachable');
      expect(failure?.message).to.include(`no token from ${settings.tokenFile}: ENOENT`);
      for (const [text, token] of [
        ['first\n', 'first'],
        ['', 'first'],
        ['\uFEFFsecond\r\n', 'second'],
      ] as const) {
        writeFileSync(settings.tokenFile, text);
        await clock.pass(1_000);
        expect(await logIn(settings)).to.equal(undefined);
        expect(lastToken()).to.equal(token);
      }
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it('sends Amazon MSK a URL that is signed with the access key, as OAUTHBEARER', async () => {
    const settings = {
      mechanism: 'aws-msk-iam',
      region: 'eu-west-1',
      username: 'MADEUP',
      password: 'hunter2',
    } as const;
    expect(mechanismOf(settings, clock).name).to.equal('OAUTHBEARER');
    expect(await logIn(settings)).to.equal(undefined);
    const { searchParams, href } = new URL(Buffer.from(lastToken(), 'base64url').toString());
    expect(searchParams.get('Action')).to.equal('kafka-cluster:Connect');
    expect(searchParams.get('X-Amz-Credential')).to.match(/^MADEUP\/\d{8}\/eu-west-1\/kafka-cluster\/aws4_request$/);
    expect(href).not.to.include('hunter2');
  });
});
