import { expect } from 'chai';
import { excessiveHeaders, type RecordHeaders, type RecordSlices } from '../../../../src/kafka/log.ts';
import type { ArenaStore } from '../../../../src/store/arena-store.ts';
import { Homes } from '../../../../src/table/homes.ts';
import { keyBytesMax } from '../../../../src/table/key-limits.ts';
import { type ApplyContext, ApplyCounters, applyRecords } from '../../../../src/table/replica/apply.ts';
import { FirstRecords } from '../../../../src/table/replica/first-records.ts';
import { testStore } from '../../../support/rigs/replica-rig.ts';
import { SliceBuilder } from '../../../support/rigs/slice-builder.ts';

interface Given {
  readonly key: Buffer | string | null;
  readonly value?: Buffer | string | null;
  readonly timestampMs?: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly offset?: number;
}

const none = { ...new ApplyCounters() };

/** Records as a log hands them out: in one block, with other bytes before, between and after. */
function slicesOf(records: readonly Given[], partition = 0): RecordSlices {
  const bytes = (part: Buffer | string | null | undefined) => (part === null ? null : Buffer.from(part ?? 'v'));
  const parts = records.flatMap(({ key, value }) => [bytes(key), bytes(value)]);
  const block = Buffer.from(new ArrayBuffer(parts.reduce((sum, part) => sum + (part?.length ?? 0) + 1, 1)));
  block.fill('#');
  let at = 1;
  const views = parts.map((part) => {
    if (part === null) return null;
    part.copy(block, at);
    const view = block.subarray(at, at + part.length);
    at += part.length + 1;
    return view;
  });
  const builder = new SliceBuilder();
  builder.start(partition, block);
  for (const [i, { timestampMs = 1_000, headers, offset = i }] of records.entries()) {
    const entries: RecordHeaders | undefined =
      headers && new Map(Object.entries(headers).map(([name, text]) => [name, Buffer.from(text, 'latin1')]));
    builder.add(offset, timestampMs, views[2 * i] ?? null, views[2 * i + 1] ?? null, entries);
  }
  return builder.finish((records.at(-1)?.offset ?? records.length - 1) + 1, -1);
}

describe('applying records', () => {
  let context: ApplyContext;
  let store: ArenaStore;

  beforeEach(() => {
    store = testStore();
    store.tombstoneRetentionMs = 100;
    context = {
      store,
      homes: new Homes('auto', store),
      partitions: 1,
      counters: { ...none },
      firstRecords: new FirstRecords(),
    };
  });

  const apply = (...records: Given[]) => applyRecords(context, slicesOf(records), 5_000);
  const get = (key: string, nowMs = 5_000) => store.get(Buffer.from(key), nowMs);

  it('puts values with their version and time', () => {
    apply({ key: 'a', value: '1' }, { key: 'b', value: '', timestampMs: 7 }, { key: 'a', value: '2', offset: 9 });
    expect(get('a')).to.deep.include({
      partition: 0,
      offset: 9,
      timestampMs: 1_000,
      expiresAtMs: undefined,
      contentType: undefined,
      value: Buffer.from('2'),
    });
    expect(get('b')).to.deep.include({ timestampMs: 7, value: Buffer.alloc(0) });
    expect(context.counters).to.deep.equal({ ...none, applied: 3 });
  });

  it('finds each key again after a batch of many, among records that it skips', () => {
    const keys = Array.from({ length: 1_000 }, (_, i) => (i % 7 === 0 ? null : `key-${i}`));
    const longKey = 'k'.repeat(keyBytesMax + 1);
    apply({ key: longKey }, ...keys.map((key) => ({ key, value: `${key}` })));
    for (const key of keys) if (key !== null) expect(String(get(key)?.value)).to.equal(key);
    expect(context.counters).to.deep.include({ applied: 857, withoutKey: 143, keyTooLong: 1 });
  });

  it('deletes for a null value, and dates the tombstone with the time it is told', () => {
    apply({ key: 'a' }, { key: 'a', value: null });
    expect(store.look(Buffer.from('a'), 5_000)).to.equal(0);
    store.sweep(5_099, 10);
    expect(store.size.tombstones).to.equal(1);
    store.sweep(5_099, 10);
    store.sweep(5_100, 10);
    expect(store.size.tombstones).to.equal(0);
    expect(context.counters).to.deep.equal({ ...none, applied: 2 });
  });

  it('skips and counts records without a key: null or empty', () => {
    apply({ key: null }, { key: '' }, { key: null, value: null }, { key: 'a' });
    expect(context.counters).to.deep.equal({ ...none, withoutKey: 3, applied: 1 });
    expect(store.size.values).to.equal(1);
    expect(store.size.tombstones).to.equal(0);
  });

  it('takes keys up to the limit and no longer', () => {
    expect(keyBytesMax).to.equal(65_536);
    apply({ key: Buffer.alloc(keyBytesMax, 'k') }, { key: Buffer.alloc(keyBytesMax + 1, 'k') });
    expect(context.counters).to.deep.equal({ ...none, keyTooLong: 1, applied: 1 });
    expect(store.size.keyBytes).to.equal(keyBytesMax);
  });

  it('skips and counts records whose headers were too long to be read', () => {
    const slices = slicesOf([{ key: 'a' }, { key: 'b' }]);
    applyRecords(context, { ...slices, headers: new Map([[0, excessiveHeaders]]) }, 0);
    expect(context.counters).to.deep.equal({ ...none, headersTooLong: 1, applied: 1 });
    expect([get('a'), get('b')?.offset]).to.deep.equal([undefined, 1]);
  });

  it('takes any bytes', () => {
    const key = Buffer.from([0xff, 0x00, 0xc3, 0x28]);
    apply({ key, value: Buffer.from([0x00, 0xff]) }, { key: '__proto__', value: 'p' });
    expect(store.get(key, 0)?.value).to.deep.equal(Buffer.from([0x00, 0xff]));
    expect(get('__proto__')?.value.toString()).to.equal('p');
  });

  it('takes a key from any partition, and the record with the latest timestamp counts', () => {
    context = { ...context, partitions: 3 };
    applyRecords(context, slicesOf([{ key: 'a', value: 'latest', timestampMs: 30 }], 2), 0);
    applyRecords(context, slicesOf([{ key: 'a', value: 'earlier', timestampMs: 20 }], 0), 0);
    expect(get('a')?.value.toString()).to.equal('latest');
    // A header counts in place of the timestamp.
    const headers = { 'bitacora-as-of': '31' };
    applyRecords(context, slicesOf([{ key: 'a', value: 'by header', timestampMs: 5, headers }], 1), 0);
    expect(get('a')).to.deep.include({ value: Buffer.from('by header'), timestampMs: 31 });
    applyRecords(context, slicesOf([{ key: 'a', value: null, timestampMs: 32, offset: 1 }], 0), 0);
    expect(get('a')).to.equal(undefined);
    expect(context.counters).to.deep.equal({ ...none, applied: 4 });
    expect(store.size.splitKeys).to.equal(1);
  });

  it('counts records that are dated more than an hour ahead', () => {
    const nowMs = 5_000;
    const hourMs = 3_600_000;
    apply({ key: 'a', timestampMs: nowMs + hourMs }, { key: 'b', timestampMs: nowMs + hourMs + 1 });
    apply({ key: 'c', timestampMs: Date.UTC(3000, 0) });
    expect(context.counters).to.deep.equal({ ...none, applied: 3, misdated: 2 });
  });

  it('counts a record read twice, and changes nothing', () => {
    apply({ key: 'a', value: '1', offset: 4 }, { key: 'a', value: '2', offset: 5 });
    apply({ key: 'a', value: '1', offset: 4 }, { key: 'a', value: null, offset: 5 });
    expect(get('a')?.value.toString()).to.equal('2');
    expect(context.counters).to.deep.equal({ ...none, applied: 2, superseded: 2 });
  });

  for (const [text, expiresAtMs] of [
    ['6000', 6_000],
    ['0', 0],
    ['999999999999999', 999_999_999_999_999],
    ['1000000000000000', undefined],
    ['', undefined],
    ['-1', undefined],
    ['6000.5', undefined],
    ['6e3', undefined],
    [' 6000', undefined],
    ['6000\n', undefined],
    ['0x10', undefined],
    ['Infinity', undefined],
    ['\u0663', undefined],
  ] as const) {
    it(`an expiry of ${JSON.stringify(text)} is ${expiresAtMs ?? 'no expiry'}`, () => {
      apply({ key: 'a', headers: { 'bitacora-expires-at': text } });
      expect(get('a', -1)?.expiresAtMs).to.equal(expiresAtMs);
      expect(context.counters.applied).to.equal(1);
    });
  }

  it('keeps the content type, byte for byte, and leaves other headers alone', () => {
    apply({ key: 'a', headers: { 'content-type': 'text/plain; x="\u00ff"', other: 'x' } }, { key: 'b' });
    expect(get('a')?.contentType).to.equal('text/plain; x="\u00ff"');
    expect(get('b')?.contentType).to.equal(undefined);
  });

  it('gives each record its own headers and no other’s', () => {
    apply(
      { key: 'a', headers: { 'content-type': 'a' } },
      { key: null, headers: { 'content-type': 'nobody' } },
      { key: 'b' },
      { key: 'c', headers: { 'content-type': 'c' } },
    );
    expect(['a', 'b', 'c'].map((key) => get(key)?.contentType)).to.deep.equal(['a', undefined, 'c']);
  });
});
