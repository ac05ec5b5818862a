import { Writable } from 'node:stream';
import { expect } from 'chai';
import type { LoggedRecord } from '../../../../src/cli/kafka/record-json.ts';
import { formatRecords, Output, textTable } from '../../../../src/cli/print/output.ts';
import { FatalError } from '../../../../src/runtime/errors.ts';

/** A stream whose writes finish when the test says so. */
function heldStream(): { stream: Writable; finish: (error?: NodeJS.ErrnoException) => void } {
  let finish: (error?: NodeJS.ErrnoException) => void = () => {};
  const stream = new Writable({
    highWaterMark: 1,
    write(_chunk, _encoding, callback) {
      finish = (error) => callback(error);
    },
  });
  return { stream, finish: (error) => finish(error) };
}

function fault(code: string): NodeJS.ErrnoException {
  return Object.assign(new Error(code), { code });
}

describe('standard output', () => {
  it('makes a writer wait for a slow reader', async () => {
    const { stream, finish } = heldStream();
    let isDone = false;
    const writing = new Output(stream).write('a').then(() => {
      isDone = true;
    });
    await new Promise(setImmediate);
    expect(isDone).to.equal(false);
    finish();
    await writing;
  });

  it('lets a writer go, and tells, when the reader goes away', async () => {
    const { stream, finish } = heldStream();
    const output = new Output(stream);
    const writing = output.write('a');
    finish(fault('EPIPE'));
    await writing;
    expect(output.closed.aborted).to.equal(true);
    await output.write('b');
    await output.flush();
  });

  it('fails with one line when it cannot be written', async () => {
    const { stream, finish } = heldStream();
    const output = new Output(stream);
    const writing = output.write('a').then(
      () => undefined,
      (error: unknown) => error,
    );
    finish(fault('ENOSPC'));
    expect(await writing)
      .to.be.instanceOf(FatalError)
      .with.property('message', 'cannot write to standard output: ENOSPC');
  });
});

function record(key: Buffer | null, value: Buffer | null): LoggedRecord {
  return { topic: 't', partition: 0, offset: 1, timestampMs: 2, key, value, headers: new Map() };
}

const records = [
  record(Buffer.from('a'), Buffer.from([0xff, 0x00])),
  record(null, null),
  record(Buffer.alloc(0), Buffer.from('b')),
];

describe('records on standard output', () => {
  it('are the bytes of their values, each with a line feed', () => {
    const output = formatRecords(records, { format: 'value', keySeparator: '\t', nullValue: '' });
    expect(output).to.deep.equal(Buffer.from('\xff\x00\n\nb\n', 'latin1'));
  });

  it('have keys before them when asked, and a word for null', () => {
    const output = formatRecords(records, { format: 'key-value', keySeparator: ': ', nullValue: 'NULL' });
    expect(output).to.deep.equal(Buffer.from('a: \xff\x00\nNULL: NULL\n: b\n', 'latin1'));
  });

  it('are one line of JSON each', () => {
    const lines = formatRecords(records, { format: 'json', keySeparator: '\t', nullValue: '' }).toString().split('\n');
    expect(lines.pop()).to.equal('');
    expect(lines.map((line) => JSON.parse(line).key)).to.deep.equal(['a', null, '']);
  });
});

describe('a table for people', () => {
  it('aligns text to the left and numbers to the right, with a dash for what is not known', () => {
    const table = textTable(
      ['NAME', 'COUNT', 'NOTE'],
      [
        ['a', 5, ''],
        ['longer', 12_345, 'x'],
        ['b', undefined, undefined],
      ],
    );
    expect(table.split('\n')).to.deep.equal([
      'NAME    COUNT  NOTE',
      'a           5  -',
      'longer  12345  x',
      'b           -  -',
    ]);
  });

  it('is its headings where there is nothing', () => {
    expect(textTable(['A', 'B'], [])).to.equal('A  B');
  });
});
