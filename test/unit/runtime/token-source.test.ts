import { expect } from 'chai';
import { TokenError, type TokenFunction, TokenSource } from '../../../src/runtime/token-source.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';

const jwt = (claims: object): string => `e30.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.c2ln`;
const never = (): Promise<never> => new Promise(() => {});

describe('a source of tokens', () => {
  let clock: FakeClock;
  let calls: number;
  let lines: string[];
  let fetch: TokenFunction;
  let tokens: TokenSource;
  const minuteLong: TokenFunction = () => ({ value: `token-${calls}`, expiresAtMs: clock.nowMs() + 60_000 });
  const outcome = (): Promise<string | TokenError> => tokens.get().catch((error: TokenError) => error);

  beforeEach(() => {
    clock = new FakeClock();
    calls = 0;
    lines = [];
    fetch = minuteLong;
    const counted: TokenFunction = (signal) => {
      calls += 1;
      return fetch(signal);
    };
    tokens = new TokenSource('the test', counted, clock);
  });

  it('asks once for all callers, and again after half of the token’s life', async () => {
    expect(await Promise.all([tokens.get(), tokens.get()])).to.deep.equal(['token-1', 'token-1']);
    await clock.pass(29_000);
    expect(await tokens.get()).to.equal('token-1');
    await clock.pass(1_000);
    expect(await tokens.get()).to.equal('token-2');
  });

  it('renews before anybody asks, until the last keeper stops', async () => {
    const stop = tokens.keepFresh(keepingLogger(lines));
    const stopOther = tokens.keepFresh(keepingLogger(lines));
    await tokens.get();
    stop();
    await clock.pass(95_000);
    expect(calls).to.equal(4);
    stopOther();
    expect(clock.pending).to.equal(0);
    expect(lines).to.deep.equal([]);
  });

  it('does not renew a token of many years at once', async () => {
    const delays: number[] = [];
    const after = clock.after.bind(clock);
    clock.after = (delayMs, callback) => {
      delays.push(delayMs);
      return after(delayMs, callback);
    };
    fetch = () => jwt({ exp: clock.nowMs() / 1_000 + 1e9 });
    tokens.keepFresh(keepingLogger(lines));
    await tokens.get();
    expect(Math.max(...delays)).to.equal(2 ** 31 - 1);
  });

  it('asks at each use for a token whose expiry is unknown, but at most once a second', async () => {
    fetch = () => `opaque-${calls}`;
    expect([await tokens.get(), await tokens.get()]).to.deep.equal(['opaque-1', 'opaque-1']);
    await clock.pass(1_000);
    expect(await tokens.get()).to.equal('opaque-2');
  });

  it('replaces a token that a server has refused, but not its successor', async () => {
    tokens.refused(await tokens.get());
    await clock.pass(1_000);
    expect(await tokens.get()).to.equal('token-2');
    tokens.refused('token-1');
    await clock.pass(1_000);
    expect(await tokens.get()).to.equal('token-2');
  });

  for (const [fault, faulty, cause] of [
    ['is down', () => Promise.reject(new Error('connect ECONNREFUSED')), 'connect ECONNREFUSED'],
    ['does not respond', never, 'no response within 7000 ms'],
    ['returns an expired token', () => jwt({ exp: clock.nowMs() / 1_000 - 5 }), 'the token expired 5 s ago'],
  ] as const) {
    it(`uses the last token while the endpoint ${fault}, logs that once, and recovers`, async () => {
      tokens.keepFresh(keepingLogger(lines));
      await tokens.get();
      fetch = faulty;
      for (const [passMs, isValid] of [
        [55_000, true],
        [120_000, false],
      ] as const) {
        await clock.pass(passMs);
        const got = outcome();
        await clock.pass(500);
        if (isValid) expect(await got).to.equal('token-1');
        else expect(String(await got)).to.include(`TokenError: no token from the test: ${cause}`);
      }
      expect(calls, 'requests in three minutes').to.be.within(10, 50);
      fetch = minuteLong;
      await clock.pass(15_000);
      expect(await tokens.get()).to.equal(`token-${calls}`);
      expect(lines).to.have.length(2);
      expect(lines[0]).to.include(`warn: no token from the test: ${cause}`);
      expect(lines[1]).to.equal('info: got a token from the test again');
    });
  }

  it('waits for a slow first token, and aborts a request that takes too long', async () => {
    let signal: AbortSignal | undefined;
    fetch = (given) => {
      signal = given;
      return never();
    };
    const got = outcome();
    await clock.pass(6_999);
    expect(signal?.aborted).to.equal(false);
    await clock.pass(1);
    expect(String(await got)).to.include('no response within');
    expect(signal?.aborted).to.equal(true);
  });

  it('takes the earlier of the stated expiry and the token’s own', async () => {
    fetch = () => ({ value: jwt({ exp: clock.nowMs() / 1_000 + 10, calls }), expiresAtMs: clock.nowMs() + 60_000 });
    const first = await tokens.get();
    await clock.pass(5_000);
    expect(await tokens.get()).not.to.equal(first);
  });

  for (const [what, token] of Object.entries<unknown>({
    nothing: undefined,
    'empty text': '',
    'a token with a space': 'Bearer secret',
    'a token that would add a SASL extension': 'secret\x01a=b',
    'a token that is too long': 'secret'.repeat(11_000),
    'an expiry that is no number': { value: 'secret', expiresAtMs: '1' },
  })) {
    it(`refuses ${what}, without showing it`, async () => {
      fetch = () => token as string;
      expect(String(await outcome()))
        .to.include('no token from the test: expected a')
        .and.not.include('secret');
    });
  }

  it('drops the fields of an error, which may have the request', async () => {
    fetch = () => Promise.reject(Object.assign(new Error('status 500'), { request: 'secret' }));
    const error = await outcome();
    expect(error).to.be.instanceOf(TokenError).and.not.have.property('cause');
    expect(error).not.to.have.property('request');
  });
});
