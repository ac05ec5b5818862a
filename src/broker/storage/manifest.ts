import { readFile } from 'node:fs/promises';
import { crc32c } from '../../runtime/crc32c.ts';
import { moveSync } from '../../runtime/files.ts';
import type { IndexChecksums, SegmentFacts } from './segment.ts';
import { writeSynced } from './whole-file.ts';

/** The name of the manifest. This file is specific to this broker, and Kafka ignores it. */
export const manifestFile = 'bitacora-manifest';

/**
 * Saved facts about a log, so that a start need not read the log. Recovery compares them with the files before it
 * trusts them.
 */
export interface Manifest {
  readonly logStartOffset: number;
  /** Everything before this offset has been compacted. */
  readonly cleanOffset: number;
  /** The segments that were forced to the disk and have not changed since. */
  readonly segments: readonly (SegmentFacts & { readonly checksums: IndexChecksums })[];
}

const formatVersion = 1;

/** Returns the text of the manifest file: a line with a checksum, then the line of JSON that the checksum covers. */
export function manifestText(manifest: Manifest): string {
  const body = JSON.stringify({ formatVersion, ...manifest });
  return `${crc32c(body)}\n${body}\n`;
}

/** Reads the manifest file. Returns undefined if it is missing, damaged, or of an unknown version. */
export async function readManifest(path: string): Promise<Manifest | undefined> {
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
  const [sum, body = ''] = text.split('\n');
  if (Number(sum) !== crc32c(body) || body === '') return undefined;
  const parsed = JSON.parse(body) as Manifest & { formatVersion: number };
  return parsed.formatVersion === formatVersion ? parsed : undefined;
}

/**
 * Writes a new manifest, forces it to the disk, and renames it over the old one. Starts over if the result of `textOf`
 * has changed during the write.
 */
export async function replaceManifest(path: string, textOf: () => string): Promise<void> {
  for (;;) {
    const text = textOf();
    await writeSynced(`${path}.new.tmp`, text);
    if (text !== textOf()) continue;
    moveSync(`${path}.new.tmp`, path);
    return;
  }
}
