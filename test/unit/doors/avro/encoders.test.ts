import { expect } from 'chai';
import { ownProtocol } from '../../../../src/client/wire/protocol.ts';
import {
  changesEncoder,
  LazyPage,
  readingEncoder,
  readingsEncoder,
  scanEncoder,
  type WithTopic,
} from '../../../../src/doors/avro/encoders.ts';
import { BitacoraError, errorTable } from '../../../../src/runtime/errors.ts';
import {
  type ChangePage,
  formatWatchPosition,
  type KeyRange,
  type Reading,
  type Scan,
  type ScanPage,
  type StoredValue,
} from '../../../../src/table/table.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { fc } from '../../../support/generators/fast-check.ts';

const { responseType } = ownProtocol('database.avpr').messages.get('get')!;
const numbers = fc
  .oneof(fc.maxSafeNat(), fc.nat(300), fc.integer({ min: 2 ** 29, max: 2 ** 33 }))
  .map((n) => n % 2 ** 52);
const times = fc.oneof(numbers, fc.constant(-1), fc.integer());
const texts = fc.option(fc.string({ unit: 'binary', maxLength: 50 }), { nil: undefined });

const values = fc
  .record({
    bytes: fc.oneof(fc.uint8Array({ maxLength: 300 }), fc.constant(new Uint8Array(20_000).fill(0xff))),
    partition: fc.nat(),
    offset: numbers,
    timestampMs: times,
    expiresAtMs: fc.option(times, { nil: undefined }),
    // Only the note of a kept row begins with NUL, and clients do not get that.
    contentType: texts.filter((text) => !text?.startsWith('\0')),
  })
  .map(({ bytes, ...version }): StoredValue => {
    const value = Buffer.from(bytes);
    return { ...version, value, latin1: value.toString('latin1') };
  });

const readings: fc.Arbitrary<WithTopic<Reading>> = fc.record({
  topic: fc.constantFrom(undefined, 't', 't'.repeat(249)),
  found: fc.option(values, { nil: undefined }),
  source: fc.constantFrom('log', 'peer'),
  partition: fc.nat(),
  position: numbers,
});

const failures = fc
  .record({ code: fc.constantFrom('key_empty', 'not_caught_up'), detail: fc.string({ unit: 'binary', maxLength: 50 }) })
  .map(({ code, detail }) => new BitacoraError(code as 'key_empty', detail));

const runs = { numRuns: testCount(100) };

describe('the encoder of readings', () => {
  it('writes the same bytes as avsc, and returns where they end', () => {
    fc.assert(
      fc.property(readings, fc.nat(100), (reading, at) => {
        const expected = byAvsc(reading);
        const buffer = Buffer.alloc(at + expected.length + 200, 0xaa);
        const end = readingEncoder.encode(reading, buffer, at);
        expect(buffer.subarray(at, end)).to.deep.equal(expected);
        expect(buffer.subarray(0, at).every((byte) => byte === 0xaa)).to.equal(true);
        expect(buffer.subarray(end).every((byte) => byte === 0xaa)).to.equal(true);
      }),
      runs,
    );
  });

  it('returns how many bytes are missing when there is no room, and writes nothing', () => {
    fc.assert(
      fc.property(readings, fc.nat(100), fc.nat(400), (reading, at, room) => {
        const buffer = Buffer.alloc(at + room, 0xaa);
        const end = readingEncoder.encode(reading, buffer, at);
        if (end >= 0) {
          expect(buffer.subarray(at, end)).to.deep.equal(byAvsc(reading));
          return;
        }
        expect(buffer.every((byte) => byte === 0xaa)).to.equal(true);
        const enough = Buffer.alloc(at + room - end);
        expect(enough.subarray(at, readingEncoder.encode(reading, enough, at))).to.deep.equal(byAvsc(reading));
      }),
      runs,
    );
  });

  it('replaces impossible timestamps by the nearest possible one', () => {
    for (const timestampMs of [2 ** 63, -(2 ** 63)]) {
      const found = { partition: 0, offset: 0, timestampMs, value: Buffer.alloc(0), latin1: '' };
      const reading: Reading = {
        found: { ...found, expiresAtMs: undefined, contentType: undefined },
        source: 'log',
        partition: 0,
        position: 1,
      };
      const nearest = { ...reading, found: { ...reading.found!, timestampMs: Math.sign(timestampMs) * 2 ** 52 } };
      const buffer = Buffer.alloc(200);
      expect(buffer.subarray(0, readingEncoder.encode(reading, buffer, 0))).to.deep.equal(byAvsc(nearest));
    }
  });

  it('throws for a number that it cannot write exactly', () => {
    for (const position of [2 ** 53, 1.5, Number.NaN, Number.POSITIVE_INFINITY]) {
      const reading: Reading = { found: undefined, source: 'log', partition: 0, position };
      expect(() => readingEncoder.encode(reading, Buffer.alloc(200), 0), String(position)).to.throw(RangeError);
    }
  });
});

describe('the encoder of several readings', () => {
  const answers = fc.array(fc.oneof(readings, failures), { maxLength: 20 });
  const bytesOf = (each: Reading | BitacoraError): number =>
    each instanceof BitacoraError ? 0 : (each.found?.latin1.length ?? 0);

  it('writes the same bytes as avsc, or returns how many bytes are missing', () => {
    fc.assert(
      fc.property(answers, fc.nat(100), fc.nat(2_000), (all, at, room) => {
        const encoder = readingsEncoder(1_000_000);
        const expected = allByAvsc(all);
        let buffer = Buffer.alloc(at + room, 0xaa);
        let end = encoder.encode(all, buffer, at);
        if (end < 0) {
          expect(buffer.every((byte) => byte === 0xaa)).to.equal(true);
          buffer = Buffer.alloc(at + room - end, 0xaa);
          end = encoder.encode(all, buffer, at);
        }
        expect(buffer.subarray(at, end)).to.deep.equal(expected);
        expect(buffer.subarray(end).every((byte) => byte === 0xaa)).to.equal(true);
      }),
      runs,
    );
  });

  it('leaves out all values from the first that does not fit, with an error for their keys', () => {
    fc.assert(
      fc.property(answers, fc.nat(1_000), (all, valueBytesMax) => {
        let left = valueBytesMax;
        const expected = all.map((each) => {
          if (bytesOf(each) > left) left = -1;
          else left -= bytesOf(each);
          return left >= 0 || bytesOf(each) === 0 ? each : tooLarge(valueBytesMax);
        });
        const buffer = Buffer.alloc(1_000_000);
        const end = readingsEncoder(valueBytesMax).encode(all, buffer, 0);
        expect(buffer.subarray(0, end)).to.deep.equal(allByAvsc(expected));
      }),
      runs,
    );
  });
});

const tooLarge = (bytes: number) =>
  new BitacoraError(
    'answer_too_large',
    `One response has at most ${bytes} bytes of values; read the remaining keys in another call.`,
  );

function allByAvsc(all: readonly (Reading | BitacoraError)[]): Buffer {
  return ownProtocol('database.avpr')
    .messages.get('multiGet')!
    .responseType.toBuffer(
      all.map((each) =>
        each instanceof BitacoraError
          ? { 'bitacora.rpc.Failure': { code: each.code, status: errorTable[each.code].status, detail: each.detail } }
          : { 'bitacora.rpc.Reading': dataOf(each) },
      ),
    );
}

function byAvsc(reading: Reading): Buffer {
  return responseType.toBuffer(dataOf(reading));
}

function dataOf({ found, source, partition, position, topic }: WithTopic<Reading>): object {
  const { latin1: _, ...value } = found ?? { latin1: '' };
  const all = found && { ...value, expiresAtMs: found.expiresAtMs ?? null, contentType: found.contentType ?? null };
  return { found: all ?? null, source: source === 'log' ? 'LOG' : 'PEER', partition, position, topic: topic ?? null };
}

const keys = fc.uint8Array({ maxLength: 300 }).map((array) => Buffer.from(array));

const pages = fc.record({
  entries: fc.array(fc.tuple(keys, values), { maxLength: 12 }),
  after: fc.option(keys, { nil: undefined }),
});

/** As much of a scan as the encoder needs. */
class ScanStub {
  reads = 0;
  readonly positions: readonly number[];
  readonly #page: ScanPage;

  constructor(page: ScanPage, positions: readonly number[]) {
    this.#page = page;
    this.positions = positions;
  }

  page(): ScanPage {
    this.reads += 1;
    return this.#page;
  }
}

function lazy(stub: ScanStub, range: KeyRange): LazyPage {
  const scan = stub as unknown as Scan;
  return new LazyPage({ positions: scan.positions, range }, () => scan.page(range));
}

function pageByAvsc({ entries, after }: ScanPage, positions: readonly number[], keysOnly: boolean): Buffer {
  return ownProtocol('database.avpr')
    .messages.get('scan')!
    .responseType.toBuffer({
      entries: entries.map(([key, { value, expiresAtMs, contentType, ...version }]) => ({
        ...version,
        key,
        value: keysOnly ? null : value,
        expiresAtMs: expiresAtMs ?? null,
        contentType: contentType ?? null,
      })),
      after: after ?? null,
      positions: positions.map((position, partition) => ({ partition, position })),
    });
}

describe('the encoder of pages of scans', () => {
  it('writes the same bytes as avsc, or returns how many bytes are missing', () => {
    fc.assert(
      fc.property(
        pages,
        fc.array(numbers, { maxLength: 5 }),
        fc.boolean(),
        fc.nat(100),
        fc.nat(2_000),
        (page, positions, keysOnly, at, room) => {
          const expected = pageByAvsc(page, positions, keysOnly);
          const stub = new ScanStub(page, positions);
          const value = lazy(stub, { limit: 1, keysOnly });
          let buffer = Buffer.alloc(at + room, 0xaa);
          let end = scanEncoder.encode(value, buffer, at);
          if (end < 0) {
            expect(buffer.every((byte) => byte === 0xaa)).to.equal(true);
            buffer = Buffer.alloc(at + room - end, 0xaa);
            end = scanEncoder.encode(value, buffer, at);
          }
          expect(buffer.subarray(at, end)).to.deep.equal(expected);
          expect(buffer.subarray(0, at).every((byte) => byte === 0xaa)).to.equal(true);
          expect(buffer.subarray(end).every((byte) => byte === 0xaa)).to.equal(true);
          // Read a second time, the page could be another one.
          expect(stub.reads).to.equal(1);
        },
      ),
      runs,
    );
  });

  it('reads the page only when it writes it', () => {
    const stub = new ScanStub({ entries: [], after: undefined }, []);
    const value = lazy(stub, { limit: 1 });
    expect(stub.reads).to.equal(0);
    scanEncoder.encode(value, Buffer.alloc(300), 0);
    expect(stub.reads).to.equal(1);
  });
});

describe('the encoder of changes', () => {
  const position = fc.record({
    topic: fc.constant('topic'),
    timeMs: numbers,
    seen: fc.array(numbers, { minLength: 1 }),
  });
  const changes = fc
    .tuple(keys, values, fc.constantFrom(undefined, 'deleted' as const, 'expired' as const), position)
    .map(([key, record, gone, at]) => ({ key, record, gone, position: at }));
  const changePages = fc.record({ changes: fc.array(changes, { maxLength: 12 }), position, isCurrent: fc.boolean() });

  function changesByAvsc({ changes, position, isCurrent }: ChangePage): Buffer {
    return ownProtocol('database.avpr')
      .messages.get('watch')!
      .responseType.toBuffer({
        changes: changes.map(({ key, record: { value, expiresAtMs, contentType, ...version }, gone }) => ({
          ...version,
          key,
          value: gone === undefined ? value : null,
          expiresAtMs: gone === undefined ? (expiresAtMs ?? null) : null,
          contentType: gone === undefined ? (contentType ?? null) : null,
          reason: gone?.toUpperCase() ?? null,
        })),
        position: formatWatchPosition(position),
        isCurrent,
      });
  }

  it('writes the same bytes as avsc, or returns how many bytes are missing', () => {
    fc.assert(
      fc.property(changePages, fc.nat(100), fc.nat(2_000), (page, at, room) => {
        let buffer = Buffer.alloc(at + room, 0xaa);
        let end = changesEncoder.encode(page, buffer, at);
        if (end < 0) {
          expect(buffer.every((byte) => byte === 0xaa)).to.equal(true);
          buffer = Buffer.alloc(at + room - end, 0xaa);
          end = changesEncoder.encode(page, buffer, at);
        }
        expect(buffer.subarray(at, end)).to.deep.equal(changesByAvsc(page));
        expect(buffer.subarray(end).every((byte) => byte === 0xaa)).to.equal(true);
      }),
      runs,
    );
  });
});
