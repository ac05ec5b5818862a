import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable, Writable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import { expect } from 'chai';
import { keyCommands } from '../../../../src/cli/data/key-commands.ts';
import { watchCommand } from '../../../../src/cli/data/watch-command.ts';
import { dispatch } from '../../../../src/cli/dispatch.ts';
import type { Findings } from '../../../../src/cli/operate/findings.ts';
import { problemsText } from '../../../../src/cli/operate/status-report.ts';
import { formatRecords, Output, textTable } from '../../../../src/cli/print/output.ts';

const key = 'a\tb';
const value = '\u001b[2J\u009b1m\u202e\nput\tforged\t1';
const entry = JSON.stringify({ key, value });
const inPipe = 'a\\tb\t\\u001b[2J\\u009b1m\u202e\\nput\tforged\t1\n';
const onTerminal = inPipe.replace('\u202e', '\\u202e');

/** Collects what is written, and calls `onWrite` after each chunk. */
function sink(isTTY: boolean, onWrite = (): void => {}): { output: Output; text(): string } {
  const chunks: Buffer[] = [];
  const stream = new Writable({
    write(chunk: Buffer, _encoding, done) {
      chunks.push(chunk);
      onWrite();
      done();
    },
  });
  return { output: new Output(Object.assign(stream, { isTTY })), text: () => Buffer.concat(chunks).toString() };
}

describe('control characters from a node', function () {
  this.timeout(30_000);
  let server: Server;

  before(async () => {
    server = createServer(({ url = '' }, response) => {
      if (url.startsWith('/rpc/scan')) response.end(`{"entries":[${entry}]}`);
      else if (url.startsWith('/rpc/watch')) response.write(`{"event":"put","id":"1",${entry.slice(1)}\n`);
      else if (url.includes('table=')) response.writeHead(404).end(JSON.stringify({ code: 'no', detail: value }));
      else response.end(entry.replace(',', ',\r\n\t'));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
  });

  after(() => {
    server.close();
    server.closeAllConnections();
  });

  async function run(isTerminal: boolean, ...argv: string[]): Promise<{ stdout: string; notes: string[] }> {
    const printed = new AbortController();
    const { output, text } = sink(isTerminal, () => printed.abort());
    const notes: string[] = [];
    await dispatch([...keyCommands, watchCommand], argv, {
      environment: { BITACORA_URL: `127.0.0.1:${(server.address() as AddressInfo).port}` },
      stdin: Readable.from([]),
      output,
      note: (line) => void notes.push(line),
      interrupted: () => printed.signal,
    });
    return { stdout: text(), notes };
  }

  it('are escaped by get on a terminal, which keeps the lines of a value, and are raw in a pipe', async () => {
    expect((await run(true, 'get', 'k')).stdout).to.equal('\\u001b[2J\\u009b1m\\u202e\nput\tforged\t1\n');
    expect((await run(false, 'get', 'k')).stdout).to.equal(value);
  });

  it('forge no line and no column of scan, unless it is raw', async () => {
    expect((await run(true, 'scan', '--values')).stdout).to.equal(onTerminal);
    expect((await run(false, 'scan', '--values')).stdout).to.equal(inPipe);
    expect((await run(false, 'scan', '--values', '--raw')).stdout).to.equal(`${key}\t${value}\n`);
  });

  it('forge no line of watch, unless it is raw', async () => {
    const [event = '', rest] = (await run(true, 'watch')).stdout.split(/\t(.*)/s);
    expect([stripVTControlCharacters(event), rest]).to.deep.equal(['put', onTerminal]);
    expect((await run(false, 'watch')).stdout).to.equal(`put\t${inPipe}`);
    expect((await run(false, 'watch', '--raw')).stdout).to.equal(`put\t${key}\t${value}\n`);
  });

  it('leave JSON one line with the same meaning', async () => {
    for (const argv of [['get', 'k'], ['scan'], ['watch']]) {
      const { stdout } = await run(true, ...argv, '--json');
      expect(stdout).to.match(/^[ -~]+\n$/);
      expect(JSON.parse(stdout)).to.include({ key, value });
    }
  });

  it('are escaped in an error', async () => {
    const { notes } = await run(false, 'get', 'k', '--table', 't');
    expect(notes).to.deep.equal(['bitacora: \\u001b[2J\\u009b1m\\u202e\\nput\\tforged\\t1']);
  });
});

describe('control characters from Kafka', () => {
  const record = { topic: 't', partition: 0, offset: 1, timestampMs: 2, headers: new Map() };
  const records = [{ ...record, key: Buffer.from(key), value: Buffer.from(value) }];
  const options = { format: 'key-value', keySeparator: '\t', nullValue: '' } as const;

  it('are escaped by consume on a terminal only', () => {
    expect(formatRecords(records, options, true).toString()).to.equal(onTerminal);
    expect(formatRecords(records, options, false).toString()).to.equal(`${key}\t${value}\n`);
    const binary = [{ ...record, key: null, value: Buffer.from([0x61, 0x9b, 0x1b]) }];
    expect(formatRecords(binary, options, true).toString()).to.equal('\ta\\x9b\\u001b\n');
  });

  it('are escaped in the JSON of records', () => {
    const json = formatRecords(records, { ...options, format: 'json' }).toString();
    expect(json).to.match(/^[ -~]+\n$/);
    expect(JSON.parse(json)).to.include({ key, value });
  });

  it('forge no row of a table', () => {
    expect(textTable(['GROUP', 'N'], [['a\n\u001b', 1]])).to.equal('GROUP      N\na\\n\\u001b  1');
  });

  it('forge no line of a report', () => {
    const problems = [{ problem: 'It said: a\n → b', advice: 'Wait.\0' }];
    expect(problemsText({} as Findings, problems)).to.equal(' ✗ It said: a\\n → b\n → Wait.\\u0000');
  });

  it('are escaped in any other text, and in JSON', async () => {
    const { output, text } = sink(false);
    await output.line('a\u001b\nb\r');
    await output.json(['\u009b']);
    expect(text()).to.equal('a\\u001b\nb\\r\n[\n  "\\u009b"\n]\n');
  });
});
