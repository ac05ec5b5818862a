import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { PassThrough, Readable } from 'node:stream';
import { expect } from 'chai';
import { dispatch } from '../../../../src/cli/dispatch.ts';
import { accessCommand } from '../../../../src/cli/operate/access-command.ts';
import { Output } from '../../../../src/cli/print/output.ts';
import { hashOf, parseAccessFile } from '../../../../src/runtime/access.ts';
import { AccessFile } from '../../../support/nodes/access-file.ts';
import { isPosix } from '../../../support/posix.ts';

describe('access add', () => {
  let file: AccessFile;
  beforeEach(() => {
    file = new AccessFile({});
  });
  afterEach(() => file.remove());

  async function add(path: string | undefined, ...argv: readonly string[]) {
    const stream = new PassThrough({ encoding: 'utf8' });
    const notes: string[] = [];
    const code = await dispatch([accessCommand], ['access', 'add', ...argv], {
      environment: { ACCESS_FILE: path },
      stdin: Readable.from([]),
      output: new Output(stream),
      note: (line) => void notes.push(line),
      interrupted: () => new AbortController().signal,
    });
    return { code, token: String(stream.read() ?? '').trimEnd(), notes: notes.join('\n') };
  }

  it('prints a token, and writes its hash and rights to a file that only its owner can read', async () => {
    const path = `${file.path}.new`;
    const { code, token } = await add(path, 'shop', 'read', 'write:orders/eu:');
    expect(code).to.equal(0);
    const entry = parseAccessFile(readFileSync(path, 'utf8')).get(hashOf(token));
    expect(entry).to.deep.include({ name: 'shop' });
    expect(entry!.grants).to.have.length(2);
    if (isPosix) expect(statSync(path).mode & 0o777).to.equal(0o600);
    expect(readFileSync(path, 'utf8')).not.to.include(token);
  });

  it('keeps what is in the file, also without a line break at its end', async () => {
    file.write(`# mine\nana ${hashOf('t')} admin`);
    const { token } = await add(file.path, 'guest');
    const text = readFileSync(file.path, 'utf8');
    expect(text).to.match(/^# mine\nana .* admin\nguest sha256:\w+\n$/);
    expect([...parseAccessFile(text).keys()]).to.deep.equal([hashOf('t'), hashOf(token)]);
  });

  it('appends UTF-16 to a file in UTF-16', async () => {
    writeFileSync(file.path, `\ufeffana ${hashOf('t')} admin\r\n`, 'utf16le');
    const { token } = await add(file.path, 'guest');
    expect([...parseAccessFile(readFileSync(file.path, 'utf16le')).keys()]).to.deep.equal([hashOf('t'), hashOf(token)]);
  });

  it('changes nothing if something is wrong', async () => {
    file.write('ana\n');
    expect(await add(file.path, 'shop', 'read')).to.include({ code: 1, token: '' });
    expect((await add(file.path, 'shop', 'raed')).notes).to.include('"raed" is not a right');
    expect((await add(undefined, 'shop')).notes).to.include('--access-file');
    expect(readFileSync(file.path, 'utf8')).to.equal('ana\n');
  });
});
