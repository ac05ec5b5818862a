import { readFileSync } from 'node:fs';
import { ArenaStore } from '../../../src/store/arena-store.ts';
import { keyHash } from '../../../src/store/key-hash.ts';
import { SnapshotFile } from '../../../src/store/snapshot/snapshot-file.ts';
import { SnapshotReader } from '../../../src/store/snapshot/snapshot-reader.ts';

/** Returns the file of a snapshot, followed by the texts of its models and its unpacked values, for a search. */
export async function readableBytesOf(path: string): Promise<Buffer> {
  const file = readFileSync(path);
  if (!path.endsWith('.snapshot')) return file;
  const snapshot = await SnapshotReader.open(path);
  try {
    const { models, seed, ordered } = snapshot.header;
    if (models === undefined) return file;
    const store = new ArenaStore({ tombstoneRetentionMs: 0, hash: keyHash(seed), ordered });
    await new SnapshotFile({ path, store, seed }).restore(snapshot, new AbortController().signal);
    const tokens = Buffer.from(models.flatMap((model) => model?.tokens ?? []).join('\n'), 'latin1');
    return Buffer.concat([file, tokens, ...[...store.entries(0)].map(([, { value }]) => value)]);
  } finally {
    await snapshot.close();
  }
}
