// An archive holds PGlite's data files: one line of JSON that lists their paths and sizes, and then their contents.
// PGlite can load a tar file by itself, but copies each byte four times on the way.

import { MemoryFS, PGlite } from '@electric-sql/pglite';

/** A folder has no size. */
type Entry = readonly [path: string, bytes?: number];

/** These folders hold the databases `template1` and `template0`, to which nobody can connect here. */
const templates = /\/base\/[14]$/;

/** Returns the archive of a database. It lacks the changes since the last checkpoint. */
export function archiveOf({ Module: { FS } }: PGlite): Buffer {
  const entries: Entry[] = [];
  const contents: Uint8Array[] = [];
  const add = (path: string): void => {
    const content = FS.isDir(FS.stat(path).mode) ? undefined : FS.readFile(path);
    entries.push(content === undefined ? [path] : [path, content.length]);
    if (content !== undefined) contents.push(content);
    else if (!templates.test(path)) {
      for (const name of FS.readdir(path)) if (name !== '.' && name !== '..') add(`${path}/${name}`);
    }
  };
  add(PGlite.paths.PGDATA);
  return Buffer.concat([Buffer.from(`${JSON.stringify(entries)}\n`), ...contents]);
}

/** A file system for PGlite that begins with the files of an archive. It writes into the archive's own memory. */
export class ArchivedFiles extends MemoryFS {
  readonly #archive: Buffer;

  constructor(archive: Buffer) {
    super();
    this.#archive = archive;
  }

  override async initialSyncFs(): Promise<void> {
    const { FS } = this.pg!.Module;
    const archive = this.#archive;
    let start = archive.indexOf('\n') + 1;
    for (const [path, bytes] of JSON.parse(archive.toString('utf8', 0, start)) as Entry[]) {
      if (bytes === undefined) {
        FS.mkdirTree(path);
        continue;
      }
      const stream = FS.open(path, 'w');
      FS.write(stream, new Uint8Array(archive.buffer, archive.byteOffset + start, bytes), 0, bytes, 0, true);
      FS.close(stream);
      start += bytes;
    }
  }
}
