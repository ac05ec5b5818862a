import { BitacoraError } from '../../runtime/errors.ts';
import type { StoredValue } from '../../store/store.ts';
import { isCount } from '../protocol/old-records.ts';
import type {
  ClientVersion,
  Condition,
  KeyWrite,
  Operation,
  OwnedWrite,
  Transaction,
  Version,
  WriteGroup,
} from '../protocol/operation.ts';
import { writeName } from '../protocol/operation.ts';
import { provesRecreation } from '../topic-id.ts';
import { bytesOfHeaders } from './write-checks.ts';

type Dated = Version & { readonly timestampMs: number };

const none: readonly Buffer[] = [];

/** Makes all writes, if all their conditions are true. */
export const writeOperation: Operation<WriteGroup, undefined> = {
  name: writeName,
  keys: (group) => ({ reads: none, writes: group.map(({ key }) => key) }),
  bytesOf: (group) => group.reduce((sum, write) => sum + bytesOfWrite(write), 0),
  isBlind: (group) => group.every(({ onlyIf, keepsHeaders }) => onlyIf === undefined && !keepsHeaders),
  onlyPuts: (group) => group.every(({ onlyIf, keepsHeaders, value }) => !onlyIf && !keepsHeaders && value !== null),
  keepsHeaders: (group) => group.some(({ keepsHeaders }) => keepsHeaders),
  // `accepts` validates arguments that come from another node. A trivial check is enough here, because forwarded writes
  // have their own message format, whose parser has already validated them.
  accepts: Array.isArray,
  run(transaction, group) {
    for (const write of group) requireCondition(transaction, write);
    for (const write of group) {
      const isChecked = isExpiry(write) && write.onlyIf !== undefined;
      transaction.write(isChecked ? { ...write, ends: transaction.last(write.key) } : write);
    }
  },
};

function bytesOfWrite({ key, value, contentType = '', author = '', headers }: KeyWrite): number {
  return key.length + (value?.length ?? 0) + contentType.length + author.length + bytesOfHeaders(headers);
}

export interface NewExpiry {
  readonly key: Buffer;
  /** The new time of expiry, or undefined if the value is never to expire. */
  readonly expiresAtMs: number | undefined;
  readonly onlyIf: Condition | undefined;
  readonly beatsMs?: number | undefined;
}

/** The operation that sets or removes the expiry time of a key's value. */
export const expireOperation: Operation<NewExpiry, undefined> = {
  name: 'expire',
  keys: ({ key }) => ({ reads: none, writes: [key] }),
  keepsHeaders: () => true,
  accepts: (args) => {
    const { key, expiresAtMs, onlyIf } = (args ?? {}) as NewExpiry;
    return Buffer.isBuffer(key) && isTime(expiresAtMs) && (onlyIf === undefined || isCondition(onlyIf));
  },
  run(transaction, { key, expiresAtMs, onlyIf }) {
    const found = presentValue(transaction, key, onlyIf);
    transaction.write({ key, value: found.value, contentType: found.contentType, expiresAtMs, keepsHeaders: true });
  },
};

/**
 * Returns the current value of a key that an operation is about to change. Throws `key_not_found` or
 * `condition_failed`.
 */
export function presentValue(transaction: Transaction, key: Buffer, onlyIf: Condition | undefined): StoredValue {
  const found = transaction.get(key);
  if (found === undefined) throw new BitacoraError('key_not_found', 'No value is stored under this key.');
  if (onlyIf !== undefined && !meets(found, onlyIf, transaction)) throw conditionFailed(found, onlyIf);
  return found;
}

/** Whether the value is valid as the `expiresAtMs` of a write. */
export function isTime(value: unknown): value is number | undefined {
  return value === undefined || isCount(value);
}

function isCondition(value: unknown): value is Condition {
  const { partition, offset } = (value ?? {}) as Partial<Version>;
  return value === 'absent' || value === 'present' || (isCount(partition) && isCount(offset));
}

/**
 * Whether the write is the tombstone of an expired value. Such a tombstone carries the time at which the value expired.
 */
export function isExpiry({ value, expiresAtMs }: KeyWrite): boolean {
  return value === null && expiresAtMs !== undefined;
}

function requireCondition(transaction: Transaction, write: OwnedWrite): void {
  const { key, onlyIf } = write;
  if (onlyIf === undefined) return;
  const last = transaction.last(key);
  const current = last?.isLive ? last : undefined;
  const isTrue = isExpiry(write)
    ? last?.isLive === false && isVersion(last, onlyIf)
    : meets(current, onlyIf, transaction);
  if (!isTrue) throw conditionFailed(current, onlyIf);
}

/** Whether the key's current version meets the condition. `current` is undefined if the key has no value. */
function meets(current: Dated | undefined, onlyIf: Condition, { topicId }: Transaction): boolean {
  if (onlyIf === 'absent') return current === undefined;
  if (current === undefined) return false;
  return onlyIf === 'present' || (isVersion(current, onlyIf) && !isOfOtherTopic(onlyIf, topicId, current));
}

/**
 * Whether a client's version is known to be from another topic than the one with `topicId`, or from a part of the topic
 * that Kafka has lost. `record` is any record of that topic.
 */
export function isOfOtherTopic(
  version: ClientVersion,
  topicId: string | undefined,
  record: Dated | undefined,
): boolean {
  if (provesRecreation(version.topicId, topicId)) return true;
  if (record === undefined || !isVersion(record, version)) return false;
  return (version.recordTimestampMs ?? record.timestampMs) !== record.timestampMs;
}

export function isVersion({ partition, offset }: Version, onlyIf: Condition): boolean {
  return typeof onlyIf === 'object' && onlyIf.partition === partition && onlyIf.offset === offset;
}

function conditionFailed(found: Version | undefined, onlyIf: Condition): BitacoraError {
  const current = found && { partition: found.partition, offset: found.offset };
  const what =
    current === undefined
      ? 'The key has no value now'
      : isVersion(current, onlyIf)
        ? 'The version is of another record at the same offset, as after the topic was replaced or has lost records'
        : `The key has another version now: offset ${current.offset} of partition ${current.partition}`;
  return new BitacoraError('condition_failed', `${what}, so nothing was written.`, { current });
}
