import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import type { StoredValue } from '../../store/store.ts';
import { impossible, type Outcome, type OwnedWrite, type Transaction, type WriteGroup } from '../protocol/operation.ts';
import { topicIdOf } from '../topic-id.ts';
import type { OwnerParts } from './agreement.ts';
import { OperationCall } from './call.ts';
import { isOfOtherTopic, isVersion, writeOperation } from './operations.ts';

/** Whether a node of release 0.1.0 understands the call. */
export function suitsOldOwner({ operation, args }: OperationCall): boolean {
  return (
    operation === writeOperation && (args as WriteGroup).every(({ headers, keepsHeaders }) => !headers && !keepsHeaders)
  );
}

/**
 * Returns a call's arguments for an owner older than 0.6.0, which compares only the partition and the offset of
 * a version. This node compares the rest, and replaces a version of another topic with one that no key has. The record
 * at an offset never changes, so the result still holds when the owner runs the call.
 */
export async function argsForOlderOwner(
  { operation, args }: OperationCall,
  { store, replica, clock }: Pick<OwnerParts, 'store' | 'replica' | 'clock'>,
  read: OldOwner['read'],
): Promise<unknown> {
  const checked = async (write: Pick<OwnedWrite, 'key' | 'onlyIf'>): Promise<unknown> => {
    const version = write?.onlyIf;
    if (typeof version !== 'object') return write;
    const here = store.copies(write.key, clock.nowMs()).find((copy) => isVersion(copy, version));
    const isKnown = here !== undefined || version.recordTimestampMs === undefined;
    const record = isKnown ? here : await read(write.key);
    return isOfOtherTopic(version, topicIdOf(replica.topic), record) ? { ...write, onlyIf: impossible } : write;
  };
  return operation === writeOperation ? Promise.all((args as WriteGroup).map(checked)) : checked(args as OwnedWrite);
}

export interface OldOwner {
  /** Returns the key's value, by a linearizable read. */
  read(key: Buffer): Promise<StoredValue | undefined>;
  write(call: OperationCall): Promise<Outcome>;
  isLate(call: OperationCall): boolean;
}

/**
 * Runs an operation on this node, because the partition's owner has release 0.1.0 and cannot run it. That happens
 * during an upgrade with SHARD, while no upgraded node keeps the partition. The operation's writes go to the owner, on
 * the condition that their keys have not changed since they were read.
 *
 * A changed value normally keeps the Kafka headers of its previous record. Here it loses them, because release 0.1.0
 * cannot keep headers.
 */
export async function runForOldOwner(call: OperationCall, owner: OldOwner, topicId?: string): Promise<Outcome> {
  for (;;) {
    const values = await Promise.all(call.keys.map((key) => owner.read(key)));
    await call.prepare(values);
    const get = (key: Buffer): StoredValue | undefined => values[call.keys.findIndex((each) => each.equals(key))];
    const writes: OwnedWrite[] = [];
    const transaction: Transaction = {
      nowMs: Date.now(),
      topicId,
      droppedTo: [],
      get,
      last: (key) => {
        const found = get(key);
        return found && { ...found, isLive: true, isTombstone: false };
      },
      write: ({ key, value, expiresAtMs, contentType, headers }) => {
        if (headers !== undefined) throw cannot('write headers');
        const found = get(key);
        const onlyIf = found === undefined ? 'absent' : { partition: found.partition, offset: found.offset };
        writes.push({ key, value, expiresAtMs, contentType, onlyIf });
      },
    };
    const result = call.operation.run(transaction, call.args);
    // Refuse an operation on several keys unless it writes all of them. An owner of release 0.1.0 can check conditions
    // only on writes, so a key that is only read could change unnoticed.
    const isOnlyRead = (key: Buffer): boolean => !writes.some((write) => write.key.equals(key));
    if (call.keys.some((key) => !key.equals(call.keys[0]!)) && call.keys.some(isOnlyRead)) {
      throw cannot('run transactions');
    }
    if (writes.length === 0) return { result, records: [] };
    try {
      return {
        result,
        records: (await owner.write(new OperationCall(writeOperation, writes, call.deadlineMs))).records,
      };
    } catch (error) {
      if (!hasCode(error, 'condition_failed')) throw error;
    }
    if (owner.isLate(call)) {
      const detail = 'Other clients changed the key all the time. Nothing was written; try again.';
      throw new BitacoraError('overloaded', detail);
    }
  }
}

function cannot(what: string): BitacoraError {
  const detail = `Only nodes of release 0.1.0 keep the partition, and they cannot ${what}. Upgrade one of them.`;
  return new BitacoraError('partition_unavailable', detail);
}
