import { createHmac, sign } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { AccessList, type Entry, entryLine, type JwtLine, parseAccessFile } from '../../../src/runtime/access.ts';
import { FatalError } from '../../../src/runtime/errors.ts';
import { entryOfLogin } from '../../../src/runtime/logins/entry.ts';
import { Logins, type LoginsOptions, tokenOf } from '../../../src/runtime/logins/logins.ts';
import { readIssuers } from '../../../src/runtime/logins/settings.ts';
import { parseYaml } from '../../../src/runtime/options/yaml-file.ts';
import { headersOf } from '../../../src/table/protocol/records.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { signingKey, TestIssuer, unsignedJwt } from '../../support/fakes/issuer.ts';
import { AccessFile } from '../../support/nodes/access-file.ts';
import { keyPair } from '../../support/nodes/key-pair.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';
import { until } from '../../support/until.ts';

describe('logins by JWT', () => {
  let issuer: TestIssuer;
  let file: AccessFile;
  let clock: FakeClock;
  let lines: string[];
  let logins: Logins;
  const passing = { pause: () => clock.leap(1_000) };

  beforeEach(async () => {
    issuer = await TestIssuer.start();
    file = new AccessFile({});
    clock = new FakeClock();
    lines = [];
    issuer.nowMs = () => clock.nowMs();
    file.write('users jwt:acme/sub read');
  });
  afterEach(async () => {
    await Promise.all([logins.stop(), issuer.stop()]);
    file.remove();
  });

  async function start(more: Partial<LoginsOptions> = {}): Promise<void> {
    const parts = { clock, logger: keepingLogger(lines) };
    const list = new AccessList({ ...parts, path: file.path });
    logins = new Logins({ ...parts, list, issuers: [issuer.settings()], ...more });
    await logins.run();
  }

  /** Returns the name of the entry, or the message of the refusal. */
  async function outcomeOf(jwt: string): Promise<string> {
    const token = tokenOf(jwt);
    await logins.verify(token);
    return logins.find(token)?.name ?? logins.refusalOf(token).message;
  }

  /** Logs in as a stream does. `ends` gets the reason for its end. */
  async function stream(jwt = issuer.token()) {
    const token = tokenOf(jwt);
    const ends = [] as string[];
    await logins.verify(token);
    expect(logins.find(token)?.name).to.equal('acme/ana');
    const cancel = logins.whenEnded(token, ({ detail }) => ends.push(detail));
    return { token, ends, cancel };
  }

  const hmacSigned = (secret: string | Buffer): string => {
    const unsigned = unsignedJwt({ alg: 'HS256', kid: 'key-1' }, issuer.claims());
    return `${unsigned}.${createHmac('sha256', secret).update(unsigned).digest('base64url')}`;
  };
  const nowSeconds = (): number => clock.nowMs() / 1_000;
  const publicKey = () => issuer.keys[0]!.publicKey;
  const refusals: Record<string, [make: () => string, reason: string]> = {
    'alg none': [() => `${unsignedJwt({ alg: 'none' }, issuer.claims())}.`, 'be signed with'],
    'the PEM of the public key as HMAC secret': [
      () => hmacSigned(publicKey().export({ type: 'spki', format: 'pem' })),
      'be signed with',
    ],
    'the bytes of the public key as HMAC secret': [
      () => hmacSigned(publicKey().export({ type: 'spki', format: 'der' })),
      'be signed with',
    ],
    'a critical header': [() => issuer.token({}, undefined, { crit: ['b64'], b64: false }), '"crit"'],
    'another audience': [() => issuer.token({ aud: ['other', 'bitacora2'] }), '"aud"'],
    'no audience': [() => issuer.token({ aud: undefined }), '"aud"'],
    'another issuer': [() => issuer.token({ iss: `${issuer.url}/` }), '"iss"'],
    'an issuer of another type': [() => issuer.token({ iss: [issuer.url] }), '"iss"'],
    'an expiry that has come': [() => issuer.token({ exp: nowSeconds() }), 'has expired'],
    'no expiry': [() => issuer.token({ exp: undefined }), '"exp"'],
    'an expiry of another type': [() => issuer.token({ exp: '9999999999' }), '"exp"'],
    'a later beginning': [() => issuer.token({ nbf: nowSeconds() + 61 }), 'has not come'],
    'a subject of another type': [() => issuer.token({ sub: 7 }), '"sub"'],
    'a long subject': [() => issuer.token({ sub: 'é'.repeat(128) }), '"sub"'],
    'a line break in its subject': [() => issuer.token({ sub: 'a\r\nb' }), '"sub"'],
    'the id of a key that has not signed it': [() => issuer.token({}, signingKey('key-1')), 'No key'],
    'a key of its own in its header': [
      () => {
        const own = signingKey('own');
        return issuer.token({}, own, { jwk: own.publicKey.export({ format: 'jwk' }) });
      },
      'No key',
    ],
    'changed claims': [
      () => issuer.token().replace(/^[^.]*\.[^.]*/, unsignedJwt({ alg: 'ES256' }, issuer.claims({ sub: 'bob' }))),
      'No key',
    ],
    'too many bytes': [() => issuer.token({ groups: 'g'.repeat(13_000) }), 'up to 16,384 bytes'],
    'other parts than JSON': [() => 'eyJ.x.y', 'not a signed JWT'],
  };
  for (const [what, [make, reason]] of Object.entries(refusals)) {
    it(`refuse a token with ${what}`, async () => {
      await start();
      expect(await outcomeOf(make()))
        .to.match(/^login_required/)
        .and.include(reason);
    });
  }

  it('take a token from a clock that is a little ahead, with several audiences, or without the id of its key', async () => {
    issuer.rotate();
    await start();
    const ahead = { iat: nowSeconds() + 30, nbf: nowSeconds() + 30, aud: ['account', 'bitacora'] };
    expect(await outcomeOf(issuer.token(ahead))).to.equal('acme/ana');
    expect(await outcomeOf(issuer.token({}, undefined, { kid: undefined }))).to.equal('acme/ana');
  });

  it('take any audience of a list, and the other claim only in a token without "aud"', async () => {
    await start({ issuers: [{ ...issuer.settings(), audience: ['page', 'agent'], audienceClaim: 'client_id' }] });
    for (const claims of [{ aud: 'page' }, { aud: ['x', 'agent'] }, { aud: undefined, client_id: 'agent' }]) {
      expect(await outcomeOf(issuer.token(claims))).to.equal('acme/ana');
    }
    for (const aud of ['other', 'page,agent', '', [], null]) {
      expect(await outcomeOf(issuer.token({ aud, client_id: 'page' }))).to.include('"aud" lacks the audience');
    }
    for (const claims of [{}, { client_id: 'other' }, { client_id: [] }, { azp: 'page' }]) {
      expect(await outcomeOf(issuer.token({ aud: undefined, ...claims }))).to.include('"client_id" lacks the audience');
    }
  });

  it('end when the claim that had their audience no longer counts', async () => {
    await start({ issuers: [{ ...issuer.settings(), audienceClaim: 'azp' }] });
    const jwt = issuer.token({ aud: undefined, azp: issuer.audience });
    expect(await outcomeOf(jwt)).to.equal('acme/ana');
    logins.changeIssuers([issuer.settings()]);
    expect(await outcomeOf(jwt)).to.include('"aud" lacks the audience');
  });

  it('take a signature by Ed25519, under both names of the algorithm', async () => {
    issuer.keys = [{ kid: 'edwards', ...keyPair('ed25519') }];
    await start();
    for (const alg of ['EdDSA', 'Ed25519']) {
      expect(await outcomeOf(issuer.token({}, undefined, { alg }))).to.equal('acme/ana');
    }
  });

  it('give no two users the same author', async () => {
    await start();
    const authorOf = async (sub: string) =>
      headersOf({ author: await outcomeOf(issuer.token({ sub })) }, undefined)![0]![1]!.toString();
    expect(await Promise.all(['šna', '%C5%A1na', 'auth0|a@b'].map(authorOf))).to.deep.equal([
      'acme/%C5%A1na',
      'acme/%25C5%25A1na',
      'acme/auth0|a@b',
    ]);
  });

  it('keep issuers apart', async () => {
    const other = await TestIssuer.start();
    other.nowMs = issuer.nowMs;
    await start({ issuers: [issuer.settings(), other.settings('other')] });
    const { token } = await stream();
    const forged = await outcomeOf(other.token({ iss: issuer.url }));
    const stranger = tokenOf(other.token());
    await logins.verify(stranger);
    await other.stop();
    expect(forged).to.include('No key');
    expect(logins.find(token)!.grants).to.have.length(1);
    expect(logins.find(stranger)).to.deep.include({ name: 'other/ana', grants: [] });
  });

  it('verify a token once, also for requests that come together', async () => {
    await start();
    const jwt = issuer.token();
    const tokens = [tokenOf(jwt), tokenOf(jwt)];
    await Promise.all(tokens.map((token) => logins.verify(token)));
    expect(logins.find(tokens[0]!)).to.equal(logins.find(tokens[1]!)).and.not.equal(undefined);
    expect(logins.verify(tokenOf(jwt))).to.equal(undefined);
  });

  it('prefer the line that has the hash of a JWT', async () => {
    const jwt = issuer.token({ exp: 1 });
    file.write(entryLine('listed', jwt, ['read']));
    await start();
    expect(await outcomeOf(jwt)).to.equal('listed');
  });

  it('keep the login of a stream when the cache drops it, and end it at its expiry', async () => {
    await start({ cacheBytesMax: 3_000 });
    const jwt = issuer.token({ exp: nowSeconds() + 2.5 });
    const { ends } = await stream(jwt);
    const left = await stream(jwt);
    left.cancel();
    await outcomeOf(issuer.token({ sub: 'bob' }));
    expect(logins.find(tokenOf(jwt)), 'the cache has room for one token').to.equal(undefined);
    await clock.pass(2_499);
    expect(ends).to.deep.equal([]);
    await clock.pass(1);
    expect([ends, left.ends]).to.deep.equal([['The token has expired. Log in with a new one.'], []]);
  });

  it('take a new key at once, and drop a withdrawn one within five minutes, also for known tokens', async () => {
    await start();
    const old = await stream();
    issuer.rotate();
    const fresh = await stream();
    issuer.keys.shift();
    await clock.leap(5 * 60_000);
    await until(() => logins.find(old.token) === undefined);
    await clock.pass(1_000);
    expect(old.ends.join()).to.include('no longer trusts');
    expect(await outcomeOf(old.token.jwt!)).to.include('No key');
    expect(fresh.ends).to.deep.equal([]);
  });

  it('drop a withdrawn key also if the issuer has no other that the node can use', async () => {
    await start();
    const { token } = await stream();
    Object.defineProperty(issuer, 'jwks', { value: { keys: [{ kty: 'AKP' }, { kty: 'RSA', use: 'enc' }] } });
    await clock.leap(5 * 60_000);
    await until(() => logins.find(token) === undefined, { timeoutMs: 10_000 });
  });

  describe('just after a token with an unknown key', () => {
    const stranger = signingKey('');
    const unknown = (kid: number, claims = {}): string => issuer.token(claims, { ...stranger, kid: `${kid}` });

    beforeEach(async () => {
      await start();
      await stream();
      expect(await outcomeOf(unknown(0))).to.include('No key');
    });

    it('let a new key wait for the next fetch, which all unknown keys share', async () => {
      issuer.rotate();
      const outcomes = [issuer.token(), ...Array.from({ length: 20 }, (_, i) => unknown(i))].map(outcomeOf);
      await clock.pass(4_999);
      expect(issuer.fetches).to.equal(2);
      await clock.pass(1);
      const [rotated, ...others] = await Promise.all(outcomes);
      expect(rotated).to.equal('acme/ana');
      for (const outcome of others) expect(outcome).to.include('No key');
      expect(issuer.fetches).to.equal(3);
    });

    it('refuse an old token, and a wrong signature of a known key, without waiting', async () => {
      expect(await outcomeOf(unknown(1, { iat: nowSeconds() - 121 }))).to.include('No key');
      expect(await outcomeOf(issuer.token({}, signingKey('key-1')))).to.include('No key');
      expect(issuer.fetches).to.equal(2);
    });

    it('let only 1,000 requests wait, and take known keys meanwhile', async () => {
      const jwt = unknown(1);
      const waiting = Array.from({ length: 1_000 }, () => outcomeOf(jwt));
      for (const late of [jwt, unknown(2)]) expect(await outcomeOf(late)).to.match(/^issuer_unavailable/);
      expect(await outcomeOf(issuer.token({ sub: 'bob' }))).to.equal('acme/bob');
      await clock.pass(5_000);
      await Promise.all(waiting);
      await clock.pass(5_000);
      expect(await outcomeOf(jwt)).to.include('No key');
    });
  });

  it('keep known keys while the issuer is down, call no token wrong meanwhile, and recover', async () => {
    await start();
    await stream();
    issuer.isDown = true;
    await clock.leap(5 * 60_000);
    await until(() => lines.join().includes('so the known ones stay'));
    expect(await outcomeOf(issuer.token({ sub: 'bob' }))).to.equal('acme/bob');
    issuer.rotate();
    for (let i = 0; i < 5; i += 1) expect(await outcomeOf(issuer.token())).to.match(/^issuer_unavailable/);
    expect(issuer.fetches).to.equal(3);
    issuer.isDown = false;
    await clock.leap(5_000);
    expect(await outcomeOf(issuer.token())).to.equal('acme/ana');
  });

  for (const [discovery, complaint] of [
    [{ issuer: 'other' }, 'it calls itself "other"'],
    [{ jwks_uri: 'file:keys' }, 'no https: address'],
  ] as const) {
    it(`take no keys by a discovery document with ${JSON.stringify(discovery)}`, async () => {
      issuer.discovery = discovery;
      await start();
      expect(await outcomeOf(issuer.token())).to.match(/^issuer_unavailable/);
      expect(lines.join()).to.include(complaint);
    });
  }

  it('read keys from a file as JWKS or PEM, follow its changes, and never ask the issuer', async () => {
    const keysFile = `${file.path}.keys`;
    writeFileSync(keysFile, JSON.stringify(issuer.jwks));
    await start({ issuers: [{ ...issuer.settings(), keysFile }] });
    const { token, ends } = await stream();
    writeFileSync(keysFile, `${JSON.stringify(issuer.jwks)},`);
    await until(() => lines.join().includes('so the known ones stay'), passing);
    expect(logins.find(token)).not.to.equal(undefined);
    writeFileSync(keysFile, '{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}');
    await until(() => ends.length > 0, passing);
    const rsa = keyPair('rsa');
    const pem = rsa.publicKey.export({ type: 'spki', format: 'pem' });
    writeFileSync(keysFile, pem);
    await until(() => logins.troubles.length === 0, passing);
    writeFileSync(keysFile, `${pem}-----BEGIN PUBLIC KEY-----\nbroken\n-----END PUBLIC KEY-----\n`);
    await until(() => logins.troubles.length > 0, passing);
    const unsigned = unsignedJwt({ alg: 'RS256', kid: 'any' }, issuer.claims());
    const signature = sign('sha256', Buffer.from(unsigned), rsa.privateKey).toString('base64url');
    expect(await outcomeOf(`${unsigned}.${signature}`)).to.equal('acme/ana');
    const jwk = { ...rsa.publicKey.export({ format: 'jwk' }), kid: 'any', alg: 'RS256', use: 'sig', x5c: [] };
    writeFileSync(keysFile, JSON.stringify({ keys: [{ ...jwk, kid: 'other', use: 'enc' }, jwk] }));
    await until(() => logins.find(tokenOf(`${unsigned}.${signature}`)) === undefined, passing);
    expect(await outcomeOf(`${unsigned}.${signature}`)).to.equal('acme/ana');
    expect(issuer.fetches).to.equal(0);
  });

  it('follow changes of the lines and of the issuers, also for known tokens', async () => {
    await start();
    const { token, ends } = await stream();
    file.write('users jwt:acme/company read');
    await until(() => logins.find(token)!.grants.length === 0, passing);
    logins.changeIssuers([{ ...issuer.settings(), consoleClient: 'console' }]);
    expect(() => logins.changeIssuers([{ ...issuer.settings(), keysFile: file.path }])).to.throw(FatalError, 'a JWKS');
    expect(logins.find(token)).not.to.equal(undefined);
    logins.changeIssuers([]);
    expect(logins.find(tokenOf(token.jwt!))).to.equal(undefined);
    await clock.pass(1_000);
    expect(ends.join()).to.include('no longer trusts');
    expect(lines.join()).to.include('lines for issuer "acme", which grant nothing');
  });

  it('warn of a right to a name that the node lacks, at the start and after a change of either file', async () => {
    let names = ['orders', 'mine'];
    const warned = () => lines.join().match(/\w+(?=\W+which is no table or view)/g);
    file.write('users jwt:acme/sub read read:mine read:order write:order');
    await start({ names: () => names });
    expect(warned()).to.deep.equal(['order']);
    file.write(`${entryLine('a', 't', ['read:topic'])}users jwt:acme/sub read:mine\nfew jwt:acme/sub read:nine`);
    await until(() => lines.join().includes('1 token(s) and 2 jwt line(s)'), passing);
    logins.changeIssuers([issuer.settings()], () => {
      names = ['nine'];
    });
    expect(warned()).to.deep.equal(['order', 'nine', 'mine']);
  });
});

describe('a jwt line', () => {
  function entryBy(text: string, claims: object): Entry {
    const lines = [...parseAccessFile(text).values()] as JwtLine[];
    return entryOfLogin('', { issuer: 'acme', claims: { sub: 'ana', ...claims }, expiresAtMs: 0 }, lines);
  }
  const prefixesBy = (prefix: string, claims: object): string[] =>
    entryBy(`a jwt:acme/sub read:t/${prefix}`, claims).grants.map((grant) =>
      Buffer.from(grant.prefix, 'latin1').toString(),
    );

  it('matches a value, an item of an array, or a word of the scope', () => {
    const cases: [condition: string, matching: object[], others: object[]][] = [
      [
        'c',
        [{ c: 'x' }, { c: 0 }, { c: true }, { c: ['x'] }],
        [{}, ...[null, false, '', [], { a: 1 }].map((c) => ({ c }))],
      ],
      ['c=7', [{ c: 7 }, { c: '7' }, { c: [1, 7] }], [{ c: '7 8' }, { c: [[7]] }, { c: { 7: 7 } }]],
      ['a.Roles=A%20b', [{ a: { Roles: ['A b'] } }, { 'a.Roles': 'A b' }], [{ a: { Roles: 'a b' } }]],
      ['scope=read', [{ scope: 'openid read' }], [{ scope: 'reader' }]],
      ['https://a.test/c=x', [{ 'https://a.test/c': 'x' }], [{ c: 'x' }]],
      ['constructor', [], [{}]],
    ];
    for (const [condition, matching, others] of cases) {
      const matches = (claims: object): boolean => entryBy(`a jwt:acme/${condition} read`, claims).grants.length > 0;
      expect([...matching, ...others].filter(matches), condition).to.deep.equal(matching);
    }
  });

  it('adds its rights to those of the other lines that match', () => {
    const { grants } = entryBy('a jwt:acme/sub read:a\nb jwt:acme/sub write:b status\nc jwt:other/sub admin', {});
    expect(grants.map(({ right }) => right)).to.deep.equal(['read', 'write', 'status']);
  });

  it('puts claims into a prefix as they are', () => {
    expect(prefixesBy('u/{c}/{o.id}:', { c: '%2F€{sub}', o: { id: 7 } })).to.deep.equal(['u/%2F€{sub}/7:']);
    expect(prefixesBy('{c}→', { c: '€' })).to.deep.equal(['€→']);
    expect(prefixesBy('%7B"c":"{c}"', { c: 'x' })).to.deep.equal(['{"c":"x"']);
  });

  it('grants no prefix for a value that has the separator or another type, and says so', () => {
    for (const c of ['a:b', 'a:', '', '\ud800', 1.5, 2 ** 53, true, null, undefined, ['a'], { a: 1 }]) {
      for (const prefix of ['{c}:', '{c}::', '{sub}/{c}%3Acart:']) expect(prefixesBy(prefix, { c })).to.deep.equal([]);
    }
    expect(prefixesBy('{c}→', { c: 'a→b' })).to.deep.equal([]);
    expect(prefixesBy('"{c}"', { c: 'a\\' })).to.deep.equal([]);
    expect(entryBy('a jwt:acme/sub read:t/{c}:', {}).lack).to.include('needs the claim "c"');
    const kinds = { missing: undefined, null: null, 'a list': ['a'], 'an object': {}, empty: '', character: 'a:b' };
    for (const [kind, c] of Object.entries(kinds)) {
      expect(entryBy('a jwt:acme/sub read:t/{c}:', { c }).lack).to.include(` ${kind}.`);
    }
  });

  it('is the only kind in which braces are no plain text', () => {
    const [entry] = parseAccessFile(entryLine('a', 't', ['read:t/{sub}'])).values();
    expect(entry!.grants).to.deep.equal([{ right: 'read', table: 't', prefix: '{sub}' }]);
  });

  for (const [rest, complaint] of [
    ['acme read', 'expected jwt:ISSUER/CLAIM'],
    ['acme/c= read', 'expected jwt:ISSUER/CLAIM'],
    ['acme/c=5% read', 'percent'],
    ['acme/c read:t/{sub}', 'separator'],
    ['acme/c read:t/{a}{b}:', 'separator'],
    ['acme/c read:t/{sub:', 'write a claim as {NAME}'],
    ['acme/c read:{c}', 'is not a right'],
    ['acme/c status:t', 'is not a right'],
  ]) {
    it(`is refused as jwt:${rest}`, () =>
      expect(() => parseAccessFile(`a jwt:${rest}`)).to.throw(FatalError, complaint));
  }
});

describe('the setting issuers', () => {
  const read = (text: string) => readIssuers(parseYaml('f.yaml', text), '.');

  it('takes http: only for this machine, or if it is allowed', () => {
    for (const more of ['url: http://localhost:1', 'url: "http://[::1]"', 'url: http://a.test, allowHttp: true']) {
      expect(read(`a: { audience: x, ${more} }`)).to.have.length(1);
    }
    expect(() => read('a: { audience: x, url: http://a.test }')).to.throw(FatalError, 'allowHttp');
  });

  for (const [text, complaint] of [
    ['a: { url: https://a.test }', 'line 1: issuer "a" needs "audience"'],
    ['a: { url: https://a.test, audience: "" }', 'audience is empty'],
    ['a: { url: https://a.test, audience: [] }', 'audience is an empty list'],
    ['a: { url: https://a.test, audience: [x, ""] }', 'line 1: audience is empty'],
    ['a: { url: https://a.test, audienceClaim: azp }', 'needs "audience"'],
    ['a: { url: https://a.test, audience: x, audienceClaim: iss }', 'the same for all applications'],
    ['a: { url: https://a.test, audience: x, agentScope: a"b }', 'without quotes'],
    [
      'a: { url: https://a.test, audience: x, agentScope: s }\nb: { url: https://b.test, audience: x, agentScope: s }',
      'only one issuer',
    ],
    ['a: { url: https://a.test, audiense: x }', 'unknown setting "audiense"'],
    ['a/b: { url: https://a.test, audience: x }', 'cannot be named'],
    ['a: &a { url: https://a.test, audience: x }\nb: *a', 'line 2: issuer "b" has the url of "a"'],
  ] as const) {
    it(`is refused with: ${complaint}`, () => expect(() => read(text)).to.throw(FatalError, complaint));
  }
});
