import { expect } from 'chai';
import { encodeHeld, encodeQuestion, parseHeld, parseQuestion } from '../../../src/cluster/holder-calls.ts';
import type { BitacoraError } from '../../../src/runtime/errors.ts';
import type { HolderAnswer, HolderQuestion } from '../../../src/table/peers.ts';

const key = Buffer.from([0, 0xff, 0x0a]);
const question: HolderQuestion = {
  kind: 'range',
  topic: 'c/t',
  partitions: [1, 4],
  keys: [key, Buffer.from('b')],
  withValues: true,
  timeoutMs: 700,
  consistency: { level: 'session', positions: new Map([[4, 7]]) },
  range: { prefix: key, limit: 500 },
};
const version = { partition: 4, offset: 6, timestampMs: 1_000 };
const value = Buffer.from('\n{"a":1}\n\xff', 'latin1');
const stored = {
  ...version,
  expiresAtMs: undefined,
  contentType: 'text/plain',
  value,
  latin1: value.toString('latin1'),
};
const copy = { ...version, isTombstone: false, isLive: true };
const answer: HolderAnswer = {
  partitions: 6,
  positions: [3, 7],
  ageMs: 5,
  dropped: 0,
  strayMark: '',
  keys: [key],
  after: key,
  copies: [
    [
      { ...copy, found: stored },
      { ...copy, partition: 1, isLive: false },
    ],
    [],
  ],
};
const headers = { 'content-type': 'application/octet-stream' };
const jsonOf = (bytes: Buffer) => JSON.parse(bytes.toString()) as Record<string, unknown>;

describe('what nodes ask each other about keys', () => {
  it('arrives as it was sent', () => {
    expect(parseQuestion(jsonOf(encodeQuestion(question)))).to.deep.equal(question);
    const plain = { ...question, kind: 'keys', consistency: { level: 'local' }, range: undefined } as const;
    const { range: _, ...expected } = plain;
    expect(parseQuestion(jsonOf(encodeQuestion(plain)))).to.deep.equal(expected);
    const parsed = parseHeld({ status: 200, headers, body: encodeHeld(answer) }, question) as HolderAnswer;
    const [[first, second], none] = parsed.copies as [HolderAnswer['copies'][number], HolderAnswer['copies'][number]];
    expect(first!.found!.value).to.deep.equal(value);
    expect(first).to.deep.include(copy);
    expect(first!.found).to.include({ ...version, contentType: 'text/plain', expiresAtMs: undefined });
    expect(second).to.deep.equal({ ...copy, partition: 1, isLive: false });
    expect(none).to.deep.equal([]);
    expect({ ...parsed, copies: [] }).to.deep.equal({ ...answer, copies: [] });
  });

  it('may end a page with the key that has no bytes', () => {
    const after = Buffer.alloc(0);
    const body = encodeHeld({ ...answer, after });
    expect(parseHeld({ status: 200, headers, body }, question)).to.deep.include({ after });
  });

  it('is refused if no node would ask it', () => {
    const good = jsonOf(encodeQuestion(question));
    const bad: Record<string, readonly unknown[]> = {
      topic: [undefined, 1],
      partitions: [undefined, [-1], ['1'], 4, Array(5_000).fill(0)],
      level: [undefined, 'strong'],
      positions: [[1], [[1, 2, 3]], [['a', 1]], {}],
      keys: [undefined, [1], 'a'],
      withValues: [undefined, 1],
      timeoutMs: [-1, '1', null],
      range: [null, {}, { limit: 0 }, { limit: 501 }, { limit: 1, prefix: 1 }],
    };
    for (const [name, values] of Object.entries(bad)) {
      for (const each of values) {
        expect(parseQuestion({ ...good, [name]: each }), `${name} ${JSON.stringify(each)}`).to.equal(undefined);
      }
    }
  });

  it('is not believed if the answer does not fit the question', () => {
    const bytes = encodeHeld(answer);
    const end = bytes.indexOf('\n');
    const good = jsonOf(bytes.subarray(0, end));
    const parse = (head: unknown, values = bytes.subarray(end)) => {
      const body = Buffer.concat([Buffer.from(JSON.stringify(head)), values]);
      return parseHeld({ status: 200, headers, body }, question);
    };
    expect(parse(good)).not.to.equal(undefined);
    const row = [4, 6, 1_000, false, true, value.length, null, 'text/plain'];
    const rowWith = (at: number, each: unknown) => [[row.with(at, each as never)], []];
    const bad: Record<string, readonly unknown[]> = {
      partitions: [-1, 5_000, '6'],
      positions: [[3], [3, 7, 8], [3, -1], 'x'],
      copies: [
        [],
        [[], [], []],
        'x',
        [1, 2],
        rowWith(0, 2),
        rowWith(1, -1),
        rowWith(2, 'x'),
        rowWith(3, 1),
        rowWith(5, 2 ** 40),
        rowWith(5, 3),
        rowWith(6, 'x'),
        rowWith(7, 1),
      ],
      keys: [[1], Array(501).fill('YQ=='), 'x'],
      after: [1, {}],
      ageMs: [null, -1],
      dropped: [null],
      strayMark: [null, 1],
    };
    for (const [name, values] of Object.entries(bad)) {
      for (const each of values) {
        expect(parse({ ...good, [name]: each }), `${name} ${JSON.stringify(each).slice(0, 99)}`).to.equal(undefined);
      }
    }
    expect(parse(good, bytes.subarray(end, -1))).to.equal(undefined);
    expect(parse(good, Buffer.concat([bytes.subarray(end), key]))).to.equal(undefined);
    for (const body of ['', 'null', '\n', '[]\n', '<html>']) {
      for (const status of [200, 503, 401, 302]) {
        expect(parseHeld({ status, headers, body: Buffer.from(body) }, question)).to.equal(undefined);
      }
    }
  });

  it('says that the settings differ if a holder refuses a valid filter', () => {
    const body = Buffer.from('{"code":"parameter_invalid","detail":"There is no operator \\"$search\\"."}');
    const query = { where: '{"$search":"a"}', prefixes: [] };
    const error = parseHeld({ status: 400, headers, body }, { ...question, kind: 'query', query }) as BitacoraError;
    expect(error.code).to.equal('topic_unusable');
    expect(error.detail).to.match(/differ in its settings.*\$search/);
  });

  it('may be answered by an error that says that columns are being built', () => {
    const body = Buffer.from(JSON.stringify({ code: 'query_too_slow', detail: 'why', buildingColumns: true }));
    expect(parseHeld({ status: 422, headers, body }, question)).to.deep.include({ facts: { buildingColumns: true } });
  });

  it('may be answered by an error that is about the keys, and by no other', () => {
    const parse = (status: number, code: string, more = {}) =>
      parseHeld(
        { status, headers: { ...headers, ...more }, body: Buffer.from(JSON.stringify({ code, detail: 'why' })) },
        question,
      );
    expect(parse(503, 'position_not_reached')).to.include({ code: 'position_not_reached', detail: 'why' });
    const lost = parse(409, 'position_unknown', { 'bitacora-position': '4:2,1:0' }) as BitacoraError;
    expect([...lost.ends!]).to.deep.equal([
      [4, 2],
      [1, 0],
    ]);
    for (const [status, code] of [
      [401, 'login_required'],
      [404, 'key_not_found'],
      [503, 'key_not_found'],
      [503, 'toString'],
      [500, 'internal'],
    ] as const) {
      expect(parse(status, code), code).to.equal(undefined);
    }
  });
});
