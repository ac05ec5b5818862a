import { randomBytes, randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { FatalError } from '../../runtime/errors.ts';
import { move, syncFolder } from '../../runtime/files.ts';
import { type EntityQuotas, entityTypes, quotaKeys } from '../quotas/quota-table.ts';
import { writeSynced } from '../storage/whole-file.ts';
import { isTopicName } from './topic-name.ts';

/** The content of `metadata.json`: the broker's state that is not in the logs of its partitions. */
export interface Metadata {
  /** The cluster id: 22 characters of base64url, as in Kafka. */
  readonly clusterId: string;
  /**
   * The number of times that a broker has started with these files. This number is the leader epoch of every partition
   * until the next start (KIP-101). A new epoch lets clients notice if a restart has lost unflushed records.
   */
  readonly epoch: number;
  /** The first producer id that is not reserved. Lower ids may be in use. */
  readonly nextProducerId: number;
  readonly topics: readonly TopicMetadata[];
  readonly quotas: readonly EntityQuotas[];
  /** Deleted topics that may still have files. */
  readonly deletedIds: readonly string[];
}

export interface TopicMetadata {
  readonly name: string;
  readonly id: string;
  readonly partitions: number;
  readonly configs: Readonly<Record<string, string>>;
}

/**
 * The version of the file format. It was raised to 2 for quotas, so that an older broker refuses a file with quotas
 * instead of silently dropping them.
 */
const format = 2;
const formatWithoutQuotas = 1;
const fileName = 'metadata.json';
const uuidPattern = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

export function newMetadata(): Metadata {
  const clusterId = randomBytes(16).toString('base64url');
  return { clusterId, epoch: 0, nextProducerId: 0, topics: [], quotas: [], deletedIds: [] };
}

export const newTopicId = (): string => randomUUID();

/**
 * Reads the folder's metadata file. Returns undefined if the file does not exist. Throws a `FatalError` if it is
 * unreadable or damaged.
 */
export async function readMetadata(folder: string): Promise<Metadata | undefined> {
  const path = join(folder, fileName);
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new FatalError(`cannot read ${path}: ${(error as Error).message}`, { cause: error });
  }
  try {
    return checked(JSON.parse(text));
  } catch (error) {
    throw new FatalError(
      `${path} is damaged (${(error as Error).message}): restore it from a backup, or use another data folder`,
      { cause: error },
    );
  }
}

/**
 * Replaces the metadata file atomically and forces it to the disk. A crash leaves either the old file or the new one.
 */
export async function writeMetadata(folder: string, metadata: Metadata): Promise<void> {
  const path = join(folder, fileName);
  const next = `${path}.new`;
  await writeSynced(next, `${JSON.stringify({ format, ...metadata }, undefined, 2)}\n`);
  await move(next, path);
  await syncFolder(dirname(path));
}

function checked(value: unknown): Metadata {
  const expect = (condition: boolean, complaint: string): void => {
    if (!condition) throw new TypeError(complaint);
  };
  const isCount = (number: unknown): boolean => Number.isSafeInteger(number) && (number as number) >= 0;
  expect(typeof value === 'object' && value !== null, 'not an object');
  const read = value as Omit<Metadata, 'deletedIds'> & Partial<Metadata> & { format: unknown };
  // Older files have no `deletedIds`.
  const { format: found, clusterId, epoch, nextProducerId, topics, quotas, deletedIds = [] } = read;
  expect(found === format || found === formatWithoutQuotas, `unknown format ${String(found)}; expected ${format}`);
  expect(typeof clusterId === 'string' && /^[\w-]{22}$/.test(clusterId), 'no cluster id');
  expect(isCount(epoch) && isCount(nextProducerId) && Array.isArray(topics), 'a field is missing');
  const names = new Set<string>();
  for (const { name, id, partitions, configs } of topics) {
    expect(typeof name === 'string' && isTopicName(name) && !names.has(name), 'a topic has an invalid name');
    names.add(name);
    expect(uuidPattern.test(String(id)), `topic ${name} has no id`);
    expect(isCount(partitions) && partitions > 0, `topic ${name} has no partitions`);
    expect(typeof configs === 'object' && configs !== null, `topic ${name} has no settings`);
    expect(
      Object.values(configs).every((text) => typeof text === 'string'),
      `a setting of topic ${name} is not a string`,
    );
  }
  const areIds = Array.isArray(deletedIds) && deletedIds.every((id) => uuidPattern.test(String(id)));
  expect(areIds, 'a deleted topic has no id');
  if (found === formatWithoutQuotas) return { clusterId, epoch, nextProducerId, topics, quotas: [], deletedIds };
  expect(Array.isArray(quotas) && quotas.every(isQuota), 'a quota is invalid');
  return { clusterId, epoch, nextProducerId, topics, quotas, deletedIds };
}

function isQuota(value: unknown): boolean {
  const { entity, values } = Object(value) as { entity: unknown; values: unknown };
  const parts = Object.entries(Object(entity));
  const rates = Object.entries(Object(values));
  return (
    parts.length > 0 &&
    rates.length > 0 &&
    parts.every(([type, name]) => isOneOf(entityTypes, type) && (name === null || typeof name === 'string')) &&
    rates.every(([key, rate]) => isOneOf(quotaKeys, key) && typeof rate === 'number' && rate > 0)
  );
}

const isOneOf = (known: readonly string[], text: string): boolean => known.includes(text);
