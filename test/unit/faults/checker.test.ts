import { expect } from 'chai';
import { brokenPromises, type Evidence, type LogRecord } from '../../support/faults/checker.ts';
import type { Answer, Operation } from '../../support/faults/history.ts';

let clockUs = 0;

/** The next call of a client, which ends before the one after it begins. */
function call(operation: Partial<Operation>, answer?: Partial<Answer>): Operation {
  const calledUs = ++clockUs;
  return {
    kind: 'get',
    client: 0,
    node: 0,
    key: 'k',
    value: undefined,
    outcome: 'ok',
    calledUs,
    returnedUs: ++clockUs,
    answer: answer && { partition: 0, offset: undefined, position: 0, seenPosition: 0, isApplied: true, ...answer },
    ...operation,
  };
}

const put = (value: string, offset: number) => call({ kind: 'put', value }, { offset, position: offset + 1 });
const remove = (offset: number) => call({ kind: 'delete' }, { offset, position: offset + 1 });
const lost = (kind: 'put' | 'delete', outcome: 'failed' | 'unknown', value?: string) => call({ kind, value, outcome });
const record = (offset: number, value: string | null, key = 'k'): LogRecord => ({
  partition: 0,
  offset,
  key,
  value,
  timeMs: 0,
});

describe('the checker of fault runs', () => {
  const check = (history: Operation[], log: LogRecord[], nodes: Evidence['nodes'] = []): string =>
    brokenPromises({ history, log, nodes }).join('\n');

  it('has nothing to say of a history that the log explains', () => {
    const history = [
      put('a', 0),
      call({ value: 'a' }, { offset: 0, position: 1 }),
      lost('put', 'unknown', 'b'),
      lost('put', 'unknown', 'never'),
      lost('put', 'failed', 'c'),
      remove(2),
      call({ consistency: 'linearizable' }, { position: 3 }),
      lost('delete', 'unknown'),
      put('d', 4),
      call({ value: 'a', consistency: 'local' }, { offset: 0, position: 1 }),
    ];
    const log = [record(0, 'a'), record(1, 'b'), record(2, null), record(3, null), record(4, 'd')];
    const entries = new Map([['k', { offset: 4, value: 'd' }]]);
    expect(check(history, log, [{ name: 'node', positions: [5], entries }])).to.equal('');
  });

  it('has nothing to say of records that compaction has replaced by later ones', () => {
    const history = [
      put('a', 0),
      call({ value: 'a' }, { offset: 0, position: 1 }),
      put('b', 1),
      remove(2),
      put('c', 3),
    ];
    expect(check(history, [record(3, 'c')])).to.equal('');
  });

  const acknowledged = 'an acknowledged write is not in the log';

  it('finds an acknowledged write that the log does not have', () => {
    expect(check([put('a', 0), put('b', 1)], [record(0, 'a')])).to.include(acknowledged);
    expect(check([put('a', 0), remove(1)], [record(0, 'a')])).to.include(acknowledged);
  });

  it('finds one in whose place the log has another record, though the key has a later one', () => {
    const history = [put('a', 0), lost('put', 'unknown', 'b'), put('c', 1)];
    expect(check(history, [record(0, 'b'), record(1, 'c')])).to.include(acknowledged);
  });

  it('finds a write that took effect after a later one, unless nothing was promised for it', () => {
    const overtaken = 'a write took effect after a later one';
    const log = [record(0, 'newer'), record(1, 'older')];
    const checkWithTickets = (history: Operation[], records = log) =>
      brokenPromises({ history, log: records, nodes: [], hasTickets: true }).join('\n');
    const older = { ...lost('put', 'unknown', 'older'), isTimedOut: true };
    const newer = put('newer', 0);
    expect(checkWithTickets([older, newer])).to.include(overtaken);
    expect(checkWithTickets([older, remove(0)], [record(0, null), record(1, 'older')])).to.include(overtaken);
    expect(check([put('older', 1), put('newer', 0)], log)).to.include(overtaken);
    expect(check([older, newer], log)).to.equal('');
    expect(checkWithTickets([{ ...older, isTimedOut: false }, newer])).to.equal('');
    expect(checkWithTickets([{ ...older, returnedUs: newer.returnedUs }, newer])).to.equal('');
    expect(checkWithTickets([older, put('newer', 1)], [record(0, 'older'), record(1, 'newer')])).to.equal('');
  });

  it('finds writes in the log that failed, that are there twice, and that nobody sent', () => {
    expect(check([lost('put', 'failed', 'a')], [record(0, 'a')])).to.include('a write that failed is in the log');
    expect(check([put('a', 0)], [record(0, 'a'), record(1, 'a')])).to.include('a write is in the log twice');
    expect(check([], [record(0, 'a')])).to.include('a record is in the log that nobody wrote');
    const deletes = [put('a', 0), remove(1), lost('delete', 'failed')];
    expect(check(deletes, [record(0, 'a'), record(1, null), record(2, null)])).to.include('a delete is in the log');
  });

  it('finds a deleted value that comes back', () => {
    const history = [put('a', 0), remove(1), call({ value: 'a' }, { offset: 0, position: 2 })];
    expect(check(history, [record(0, 'a'), record(1, null)])).to.include('a deleted value was read');
  });

  it('finds reads that miss what is below their position, and values that never were', () => {
    const log = [record(0, 'a'), record(1, 'b')];
    const written = [put('a', 0), put('b', 1)];
    const latest = 'a read did not return the latest value';
    expect(check([...written, call({ value: 'a' }, { offset: 0, position: 2 })], log)).to.include(latest);
    expect(check([...written, call({}, { position: 2 })], log)).to.include(latest);
    expect(check([...written, call({ value: 'x' }, { offset: 1, position: 2 })], log)).to.include('not in the log');
  });

  it('finds a session that goes back', () => {
    const read = call({ value: 'a', consistency: 'session' }, { offset: 0, position: 1, seenPosition: 2 });
    expect(check([put('a', 0), put('b', 1), read], [record(0, 'a'), record(1, 'b')])).to.include('went back');
  });

  it('finds a linearizable read that is older than a write to another key', () => {
    const history = [
      call({ kind: 'put', key: 'other', value: 'a' }, { offset: 0, position: 1 }),
      call({ consistency: 'linearizable' }, { position: 0 }),
    ];
    expect(check(history, [record(0, 'a', 'other')])).to.include('a linearizable read missed a write');
  });

  describe('with counters', () => {
    const key = 'w-counter-0';
    const incr = (value: string) => call({ kind: 'incr', key, value });
    const lostIncr = (outcome: 'failed' | 'unknown') => call({ kind: 'incr', key, outcome });
    const peek = (value: string) => call({ kind: 'peek', key, value });
    const counts = (...values: string[]) => values.map((value, offset) => record(offset, value, key));

    it('accepts unknown increments, whether they happened or not', () => {
      const history = [peek('0'), incr('1'), lostIncr('unknown'), lostIncr('unknown'), peek('2'), incr('3')];
      expect(check(history, counts('0', '1', '2', '3'))).to.equal('');
    });

    it('finds increments that are lost, and those that count although they failed', () => {
      expect(check([incr('1'), incr('1')], counts('1'))).to.include('two increments returned the same count');
      expect(check([incr('1'), lostIncr('unknown')], counts('1', '1'))).to.include('did not grow');
      expect(check([incr('1'), peek('2')], counts('1'))).to.include('that the log does not reach');
      expect(check([incr('1'), lostIncr('failed')], counts('1', '2'))).to.include('higher than its increments');
    });
  });

  describe('with a key in two partitions', () => {
    const inNewHome = (value: string | null): LogRecord => ({ ...record(0, value), partition: 1, timeMs: 5 });
    const answer = { partition: 1, offset: 0, position: 1 };

    it('expects the later record in a node', () => {
      const history = [put('a', 0), call({ kind: 'put', value: 'b' }, answer)];
      const log = [record(0, 'a'), inNewHome('b')];
      const node = (value: string) => [
        { name: 'node', positions: [1, 1], entries: new Map([['k', { offset: 0, value }]]) },
      ];
      expect(check(history, log, node('b'))).to.equal('');
      expect(check(history, log, node('a'))).to.include('node differs from the log');
    });

    it('accepts a tombstone in the old home only after a delete in the new one', () => {
      const old = [record(0, 'a'), record(1, null)];
      expect(check([put('a', 0), call({ kind: 'delete' }, answer)], [...old, inNewHome(null)])).to.equal('');
      const history = [put('a', 0), call({ kind: 'put', value: 'b' }, answer)];
      expect(check(history, [...old, inNewHome('b')])).to.include('a delete is in the log');
    });
  });

  it('finds a node that lacks a value, has an old one, or kept a deleted one', () => {
    const history = [
      put('a', 0),
      put('b', 1),
      call({ kind: 'put', key: 'gone', value: 'c' }, { offset: 2, position: 3 }),
    ];
    const log = [record(0, 'a'), record(1, 'b'), record(2, 'c', 'gone'), record(3, null, 'gone')];
    const deleted = call({ kind: 'delete', key: 'gone' }, { offset: 3, position: 4 });
    const node = (...entries: [string, { offset: number; value: string }][]) => [
      { name: 'node', positions: [4], entries: new Map(entries) },
    ];
    const right = ['k', { offset: 1, value: 'b' }] as [string, { offset: number; value: string }];
    expect(check([...history, deleted], log, node(right))).to.equal('');
    expect(check([...history, deleted], log, node())).to.include('node differs from the log');
    expect(check([...history, deleted], log, node(['k', { offset: 0, value: 'a' }]))).to.include('node differs');
    expect(check([...history, deleted], log, node(right, ['gone', { offset: 2, value: 'c' }]))).to.include(
      'node differs',
    );
  });
});
