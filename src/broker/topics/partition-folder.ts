import { randomBytes } from 'node:crypto';
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { move } from '../../runtime/files.ts';
import { replaceFile } from '../storage/whole-file.ts';

const topicIdFile = 'partition.metadata';
const deletedPattern = /^.+-\d+\.[\da-f]{32}-delete$/;
/**
 * The most characters of a topic's name in the name of a folder that is moved aside. File systems allow 255 bytes,
 * including the suffix.
 */
const topicCharactersMax = 200;

export const partitionFolder = (topic: string, partition: number): string => `${topic}-${partition}`;

/**
 * Returns a unique name for a partition's folder that is moved out of the way, because its topic is deleted or it
 * belongs to another topic. Kafka also uses the suffix `-delete`.
 */
export function asideFolder(topic: string, partition: number, why: 'delete' | 'stray'): string {
  const unique = randomBytes(16).toString('hex');
  return `${partitionFolder(topic.slice(0, topicCharactersMax), partition)}.${unique}-${why}`;
}

/** Returns the names of the subfolders that are named like a partition, such as `orders-0`. */
export async function partitionFolders(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { withFileTypes: true });
  return entries.filter((entry) => entry.isDirectory() && /^.+-\d+$/.test(entry.name)).map(({ name }) => name);
}

/** Writes the topic id where Kafka's tools expect it (KIP-516). */
export function writeTopicId(folder: string, id: string): void {
  const text = `version: 0\ntopic_id: ${Buffer.from(id.replaceAll('-', ''), 'hex').toString('base64url')}\n`;
  replaceFile(join(folder, topicIdFile), text, { isSynced: true });
}

/**
 * Reads the topic id in a partition's folder. Returns `unreadable` if the id is missing or invalid, and undefined if
 * the folder does not exist.
 */
export async function topicIdIn(folder: string): Promise<string | 'unreadable' | undefined> {
  try {
    const text = await readFile(join(folder, topicIdFile), 'utf8');
    const id = /^topic_id: ([\w-]{22})$/m.exec(text)?.[1];
    if (id === undefined) return 'unreadable';
    const hex = Buffer.from(id, 'base64url').toString('hex');
    return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20)].join('-');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    const isThere = await stat(folder).then(
      () => true,
      () => false,
    );
    return isThere ? 'unreadable' : undefined;
  }
}

/**
 * Finishes topic deletions that a crash interrupted. Removes the folders of these topic ids, and all folders already
 * renamed for deletion.
 */
export async function removeDeletedFolders(folder: string, deletedIds: readonly string[]): Promise<void> {
  if (deletedIds.length > 0) {
    for (const name of await partitionFolders(folder)) {
      const path = join(folder, name);
      if (!deletedIds.includes((await topicIdIn(path)) ?? '')) continue;
      const [, topic = '', partition] = /^(.+)-(\d+)$/.exec(name)!;
      await move(path, join(folder, asideFolder(topic, Number(partition), 'delete')));
    }
  }
  for (const name of await readdir(folder)) {
    if (deletedPattern.test(name)) await rm(join(folder, name), { recursive: true, force: true });
  }
}
