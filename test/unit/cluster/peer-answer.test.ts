import { expect } from 'chai';
import { answerFields, parseAnswer, type RawAnswer } from '../../../src/cluster/peer-answer.ts';
import { type Peeked, type PeerAnswer, topicName } from '../../../src/table/peers.ts';
import { testCount } from '../../support/generators/counts.ts';
import { fc } from '../../support/generators/fast-check.ts';

type Headers = Record<string, string | string[] | undefined>;

const expected = { topic: 'cluster/topic' };
const positions = [5, 0, 9, 8];
const body = Buffer.from([0, 0x61, 0xff]);

const hitHeaders: Headers = {
  'bitacora-partition': '3',
  'bitacora-position': '0:5,1:0,2:9,3:8',
  'bitacora-caught-up': 'true',
  'bitacora-topic': 'cluster/topic',
  'bitacora-offset': '7',
  'bitacora-timestamp': '1700000000000',
  'bitacora-expires-at': '1800000000000',
  'bitacora-content-type': 'text/x',
  'content-type': 'application/octet-stream',
};
const missHeaders: Headers = {
  'bitacora-position': '0:5,1:0,2:9,3:8',
  'bitacora-caught-up': 'false',
  'bitacora-topic': 'cluster/topic',
  'content-type': 'application/problem+json',
};

const hit = (changed: Headers = {}): RawAnswer => ({ status: 200, headers: { ...hitHeaders, ...changed }, body });
const miss = (changed: Headers = {}): RawAnswer => ({ status: 404, headers: { ...missHeaders, ...changed }, body });
const parse = (raw: RawAnswer) => parseAnswer(raw, expected);

/** An answer as plain data; a refusal as it is. */
function plain(answer: PeerAnswer | string): unknown {
  if (typeof answer === 'string' || answer.value === undefined) return answer;
  const { partition, offset, timestampMs, expiresAtMs, contentType, latin1 } = answer.value;
  return { ...answer, value: { partition, offset, timestampMs, expiresAtMs, contentType, latin1 } };
}

const goodHit = {
  positions,
  caughtUp: true,
  value: {
    partition: 3,
    offset: 7,
    timestampMs: 1_700_000_000_000,
    expiresAtMs: 1_800_000_000_000,
    contentType: 'text/x',
    latin1: '\x00a\xff',
  },
};
const goodMiss = { positions, caughtUp: false, value: undefined };

describe('a peer’s answer', () => {
  it('is a value with its version, expiry and content type', () => {
    expect(plain(parse(hit()))).to.deep.equal(goodHit);
  });

  it('is "not found" with a position', () => {
    expect(parse(miss())).to.deep.equal(goodMiss);
  });

  it('is what a node writes', () => {
    const { value } = goodHit;
    const found = { ...value, value: body };
    const peeked: Peeked = {
      partition: 3,
      position: 8,
      positions,
      found,
      source: 'log',
      caughtUp: true,
      topic: expected.topic,
    };
    const headersOf = (reading: Peeked) =>
      Object.fromEntries(
        answerFields(reading)
          .trimEnd()
          .split('\r\n')
          .map((line) => [line.slice(0, line.indexOf(':')).toLowerCase(), line.slice(line.indexOf(':') + 2)]),
      );
    const hitType = { 'content-type': 'application/octet-stream' };
    expect(plain(parse({ status: 200, headers: { ...headersOf(peeked), ...hitType }, body }))).to.deep.equal(goodHit);
    const bare = { ...peeked, found: { ...found, expiresAtMs: undefined, contentType: undefined } };
    expect(parse({ status: 200, headers: { ...headersOf(bare), ...hitType }, body })).to.deep.include({ positions });
    const missType = { 'content-type': 'application/problem+json' };
    const absent = headersOf({ ...peeked, found: undefined, caughtUp: false });
    expect(parse({ status: 404, headers: { ...absent, ...missType }, body })).to.deep.equal(goodMiss);
  });

  it('may have a value without expiry and content type, or of no bytes', () => {
    const answer = parse({
      ...hit({ 'bitacora-expires-at': undefined, 'bitacora-content-type': undefined }),
      body: Buffer.alloc(0),
    });
    const value = { ...goodHit.value, expiresAtMs: undefined, contentType: undefined, latin1: '' };
    expect(plain(answer)).to.deep.equal({ ...goodHit, value });
  });

  it('gives each caller bytes of its own', () => {
    const { value } = parse(hit()) as PeerAnswer;
    value!.value.fill(0x78);
    expect(value!.value).to.deep.equal(body);
    expect(value!.latin1).to.equal('\x00a\xff');
  });

  it('may be at any position and offset up to 2^53 - 1, and of a time before 1970', () => {
    const headers = {
      'bitacora-position': '0:0,1:0,2:0,3:9007199254740991',
      'bitacora-offset': '9007199254740990',
      'bitacora-timestamp': '-1',
    };
    const { positions, value } = parse(hit(headers)) as PeerAnswer;
    expect([positions[3], value?.offset, value?.timestampMs]).to.deep.equal([2 ** 53 - 1, 2 ** 53 - 2, -1]);
  });

  it('may name its media type in capitals and with parameters', () => {
    expect(plain(parse(hit({ 'content-type': 'Application/Octet-Stream; x=y' })))).to.deep.equal(goodHit);
    expect(parse(miss({ 'content-type': 'application/problem+json;charset=utf-8' }))).to.deep.equal(goodMiss);
  });

  describe('cannot be used', () => {
    for (const status of [500, 502, 503, 504, 999]) {
      it(`with the status ${status}: the peer cannot tell`, () => {
        expect(parse({ ...hit(), status })).to.equal('unavailable');
        expect(parse({ status, headers: {}, body: Buffer.alloc(0) })).to.equal('unavailable');
      });
    }

    it('with the status 401: the peer does not accept the signature', () => {
      expect(parse({ ...hit(), status: 401 })).to.equal('unauthorized');
    });

    for (const status of [0, 100, 101, 103, 201, 204, 206, 301, 302, 304, 307, 308, 400, 403, 410, 429]) {
      it(`with the status ${status}`, () => {
        expect(parse({ ...hit(), status })).to.equal('malformed');
        expect(parse({ ...miss(), status })).to.equal('malformed');
      });
    }

    for (const name of ['bitacora-position', 'bitacora-caught-up', 'content-type']) {
      it(`without ${name}, or with two of them`, () => {
        for (const raw of [hit, miss]) {
          const value = String(raw().headers[name]);
          expect(parse(raw({ [name]: undefined }))).to.equal('malformed');
          expect(parse(raw({ [name]: [value, value] }))).to.equal('malformed');
          expect(parse(raw({ [name]: '' }))).to.equal('malformed');
        }
      });
    }

    it('without the topic, or with two of them', () => {
      const topic = expected.topic;
      for (const raw of [hit, miss]) {
        for (const value of [undefined, '', [topic, topic], `${topic}, ${topic}`]) {
          expect(parse(raw({ 'bitacora-topic': value }))).to.equal('foreign');
        }
      }
    });

    for (const name of ['bitacora-partition', 'bitacora-offset', 'bitacora-timestamp']) {
      it(`with a value and no ${name}, or two of them`, () => {
        const value = String(hitHeaders[name]);
        for (const changed of [undefined, '', [value, value]]) {
          expect(parse(hit({ [name]: changed }))).to.equal('malformed');
        }
      });
    }

    for (const name of ['bitacora-expires-at', 'bitacora-content-type']) {
      it(`with two of ${name}`, () => {
        const value = String(hitHeaders[name]);
        expect(parse(hit({ [name]: [value, value] }))).to.equal('malformed');
      });
    }

    const noCounts = [
      ' 7',
      '7 ',
      '-7',
      '+7',
      '7.0',
      '1e3',
      '0x7',
      '',
      'NaN',
      'Infinity',
      '7\n',
      '٧',
      '9007199254740992',
      '1'.repeat(10_000),
    ];
    for (const name of ['bitacora-partition', 'bitacora-offset', 'bitacora-expires-at']) {
      it(`with a ${name} that is no count`, () => {
        for (const text of noCounts) expect(parse(hit({ [name]: text })), JSON.stringify(text)).to.equal('malformed');
      });
    }

    it('with a timestamp that is no integer', () => {
      const unsafe = ['9007199254740992', '-9007199254740992', '9999999999999999'];
      for (const text of [' 7', '+7', '7.0', '1e3', '', '--1', '-', '1'.repeat(17), ...unsafe]) {
        expect(parse(hit({ 'bitacora-timestamp': text })), JSON.stringify(text)).to.equal('malformed');
      }
    });

    it('with a position that is none', () => {
      const others = '0:5,1:0,2:9';
      const last = noCounts.flatMap((text) => [`3:${text}`, `${text.replace('7', '3')}:8`]);
      const texts = [...last, '8', '3:8:9', '3:8,5:9', '3:8, 4:8', '3:8,3:8', ':8', '3:', ':', '3;8', '4:8'];
      const many = Array.from({ length: 4_097 }, (_, partition) => `${partition}:9`).join();
      for (const text of [...texts.map((text) => `${others},${text}`), '3:8', many]) {
        for (const raw of [hit, miss]) {
          expect(parse(raw({ 'bitacora-position': text })), JSON.stringify(text)).to.equal('malformed');
        }
      }
    });

    it('of another topic, or a topic of the same name in another cluster', () => {
      for (const topic of ['cluster/other', 'other/topic', '-/topic', 'cluster/topic2', 'CLUSTER/topic', 'topic']) {
        for (const raw of [hit, miss]) expect(parse(raw({ 'bitacora-topic': topic }))).to.equal('foreign');
      }
    });

    it('of a topic that was recreated, if both nodes know its id', () => {
      const [own, other] = ['A'.repeat(22), 'B'.repeat(22)];
      const withId = (topicId: string | undefined) =>
        parseAnswer(hit({ 'bitacora-topic-id': topicId }), { ...expected, topicId: own });
      expect(withId(other)).to.equal('unavailable');
      for (const topicId of [own, undefined, `c.${'B'.repeat(20)}`]) expect(withId(topicId)).to.have.property('value');
    });

    it('with anything but true or false for caught up', () => {
      for (const text of ['True', 'TRUE', '1', 'yes', 'truefalse', 'true ', 'false,true']) {
        for (const raw of [hit, miss]) expect(parse(raw({ 'bitacora-caught-up': text })), text).to.equal('malformed');
      }
    });

    it('with a value from at or past the position of whoever has it', () => {
      for (const offset of ['8', '9', '9007199254740991']) {
        expect(parse(hit({ 'bitacora-offset': offset }))).to.equal('malformed');
      }
      expect(parse(hit({ 'bitacora-partition': '1', 'bitacora-offset': '0' }))).to.equal('malformed');
      expect(parse(hit({ 'bitacora-partition': '4', 'bitacora-offset': '0' }))).to.equal('malformed');
    });

    it('with another media type: a page of a proxy, say', () => {
      for (const type of [
        'text/html',
        'application/json',
        'text/plain',
        'application/problem+json',
        'application/octet-stream2',
      ]) {
        expect(parse(hit({ 'content-type': type })), type).to.equal('malformed');
      }
      for (const type of ['text/html', 'application/json', 'application/octet-stream']) {
        expect(parse(miss({ 'content-type': type })), type).to.equal('malformed');
      }
    });

    for (const coding of ['gzip', 'br', 'identity', 'GZIP']) {
      it(`with a value that went through something that encoded it (${coding})`, () => {
        expect(parse(hit({ 'content-encoding': coding }))).to.equal('malformed');
      });
    }

    it('with a value that was encoded twice', () => {
      expect(parse(hit({ 'content-encoding': ['gzip', 'br'] }))).to.equal('malformed');
    });
  });

  it('is the good answer or a refusal, and never an exception, whatever is done to it', () => {
    const names = [...Object.keys(hitHeaders), 'content-encoding', '__proto__', 'constructor', 'x'];
    const text = fc.oneof(
      fc.string({ unit: 'binary-ascii' }),
      fc.integer().map(String),
      fc.constantFrom(...Object.values(hitHeaders).map(String), '3:9', '1e3', '9007199254740993', 'gzip'),
    );
    const change = fc.tuple(
      fc.constantFrom(...names),
      fc.oneof(fc.constant(undefined), text, fc.array(text, { minLength: 2, maxLength: 3 })),
    );
    const status = fc.oneof({ weight: 5, arbitrary: fc.constantFrom(200, 404) }, fc.integer({ min: 0, max: 999 }));
    const good: unknown[] = [];
    fc.assert(
      fc.property(fc.boolean(), status, fc.array(change, { maxLength: 3 }), (isHit, code, changes) => {
        const headers: Headers = { ...(isHit ? hitHeaders : missHeaders) };
        for (const [name, value] of changes) {
          Object.defineProperty(headers, name, { value, enumerable: true, configurable: true, writable: true });
        }
        const answer = parse({ status: code, headers, body });
        if (typeof answer === 'string') {
          expect(answer).to.be.oneOf(['unavailable', 'unauthorized', 'foreign', 'malformed']);
          return;
        }
        good.push(answer);
        // Whatever was taken says exactly what the headers say.
        const told = answer.positions.map((position, partition) => `${partition}:${position}`).join();
        expect(headers['bitacora-position']).to.equal(told);
        expect(answer.positions.every(Number.isSafeInteger)).to.equal(true);
        expect(headers['bitacora-topic']).to.equal(expected.topic);
        expect(headers['bitacora-caught-up']).to.equal(String(answer.caughtUp));
        expect(code).to.equal(answer.value === undefined ? 404 : 200);
        if (answer.value === undefined) return;
        expect(answer.value.offset).to.be.within(0, answer.positions[answer.value.partition]! - 1);
        expect(headers['bitacora-offset']).to.satisfy((offset: string) => Number(offset) === answer.value?.offset);
        expect(answer.value.contentType).to.equal(headers['bitacora-content-type']);
        expect(headers['content-encoding'] ?? '').to.equal('');
        expect(answer.value.value).to.deep.equal(body);
      }),
      { numRuns: testCount(5_000) },
    );
    expect(good.length).to.be.greaterThan(testCount(100));
  });
});

describe('the name of a topic', () => {
  it('differs between clusters and between topics, whatever the names', () => {
    const ids = [undefined, '', 'a', 'a/b', 'a%2Fb', 'é'];
    const names = ids.flatMap((id) => ['b', 'b.c', 'topic'].map((topic) => topicName({ clusterId: id, topic })));
    expect(new Set(names).size).to.equal(names.length);
    for (const name of names) expect(name).to.match(/^[!-~]+$/);
  });
});
