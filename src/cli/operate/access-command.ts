import { appendFile, readFile } from 'node:fs/promises';
import { entryLine, grantForm, newToken, parseAccessFile } from '../../runtime/access.ts';
import { FatalError } from '../../runtime/errors.ts';
import { UsageError } from '../../runtime/options/read-options.ts';
import { decodeLoosely, encodeText, encodingOf } from '../../runtime/text-file.ts';
import { options } from '../../server/config/options.ts';
import { command } from '../command.ts';

const heading = '# name, SHA-256 of the token, and rights; see docs/ACCESS.md\n';

export const accessCommand = command({
  path: ['access', 'add'],
  summary: 'make a token for a client of a node, and print it',
  takes: 'NAME [RIGHT]...',
  flags: { accessFile: { ...options.accessFile, help: 'File to add the token to. It need not exist.' } },
  notes: [
    'The file gets the name, the hash of the token and the rights. Nobody can read the token from it, so this is the only time that you see it.',
    `A right is ${grantForm}. A token without rights can only see how the node is.`,
    'The users of an identity provider need no token from this command. Add lines for their claims to the file; see docs/ACCESS.md.',
    'Beside the rights, limit:requests=N, limit:queries=N and limit:live=N limit what the name may take of each node.',
  ],
  examples: [
    'bitacora access add ana admin --access-file access.txt',
    'bitacora access add shop read write:orders write:profiles/eu: --access-file access.txt',
  ],
  async run({ flags: { accessFile: path }, positionals: [name = '', ...rights] }, { output, note }) {
    if (path === undefined) throw new UsageError('name the file with --access-file or ACCESS_FILE');
    const token = newToken();
    let line: string;
    try {
      line = entryLine(name, token, rights);
    } catch (error) {
      throw new UsageError((error as Error).message);
    }
    try {
      const bytes = await readFile(path).catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENOENT') return undefined;
        throw error;
      });
      const before = bytes && decodeLoosely(bytes);
      parseAccessFile(before ?? '');
      const start = before === undefined ? heading : /(^|\n)$/.test(before) ? '' : '\n';
      await appendFile(path, encodeText(start + line, bytes ? encodingOf(bytes).encoding : 'utf-8'), { mode: 0o600 });
    } catch (error) {
      throw new FatalError(`${path}: ${(error as Error).message}`, { cause: error });
    }
    note(`"${name}" can use this token as soon as nodes have read ${path} again, which takes them a few seconds:`);
    await output.line(token);
  },
});
