import { arrayOf, int8, int16, int32, int64, message, string, structs } from '../../kafka/protocol/schema.ts';
import { WireError, WireReader } from '../../kafka/protocol/wire.ts';
import { decodeState, encodeState } from '../state-log.ts';
import {
  noPartitions,
  type TransactionState,
  type TransactionStatus,
  transactionStatuses,
} from './transaction-state.ts';

/** A placeholder for the API key that `message` requires. These schemas describe records, which belong to no API. */
const noApiKey = -1;

/** The schema of a record's key in `__transaction_state`, as Kafka defines it. */
const logKey = message(
  'TransactionLogKey',
  noApiKey,
  { versions: '0', flexible: 'none' },
  {
    transactionalId: string('0'),
  },
);

/**
 * The schema of a record's value in `__transaction_state`, as Kafka defines it. The broker writes version 1, like Kafka
 * with `transaction.version` 1. It ignores the tagged fields that `transaction.version` 2 adds.
 */
const logValue = message(
  'TransactionLogValue',
  noApiKey,
  { versions: '0-1', flexible: '1+' },
  {
    producerId: int64('0+'),
    producerEpoch: int16('0+'),
    transactionTimeoutMs: int32('0+'),
    transactionStatus: int8('0+'),
    transactionPartitions: structs({
      topic: string('0+'),
      partitionIds: arrayOf(int32)('0+'),
    })('0+', { nullable: '0+' }),
    transactionLastUpdateTimestampMs: int64('0+'),
    transactionStartTimestampMs: int64('0+'),
  },
);

const keyVersion = 0;
const valueVersion = 1;

const statusNames = new Map<number, TransactionStatus>(
  Object.entries(transactionStatuses).map(([name, id]) => [id, name as TransactionStatus]),
);

export function transactionKey(transactionalId: string): Buffer {
  return encodeState(logKey, { transactionalId }, keyVersion);
}

export function transactionValue(state: TransactionState): Buffer {
  return encodeState(
    logValue,
    {
      producerId: state.producerId,
      producerEpoch: state.producerEpoch,
      transactionTimeoutMs: state.timeoutMs,
      transactionStatus: transactionStatuses[state.status],
      // As in Kafka, the list is null if no transaction has begun, and empty if the last one is complete.
      transactionPartitions:
        state.status === 'Empty'
          ? null
          : Array.from(state.partitions, ([topic, partitions]) => ({ topic, partitionIds: [...partitions] })),
      transactionLastUpdateTimestampMs: state.updatedMs,
      transactionStartTimestampMs: state.startedMs,
    },
    valueVersion,
  );
}

/**
 * Returns the transactional id, or undefined if the record is of an unknown kind. Throws a `WireError` if the key is
 * damaged.
 */
export function readTransactionKey(key: Buffer): string | undefined {
  const version = new WireReader(key).int16();
  return version === keyVersion ? logKey.decode(key.subarray(2), version).transactionalId : undefined;
}

/** Decodes the state of a transactional id from a record's value. Throws a `WireError` if the value is damaged. */
export function readTransactionValue(value: Buffer): TransactionState {
  const record = decodeState(logValue, value);
  const status = statusNames.get(record.transactionStatus);
  if (status === undefined) throw new WireError(`a transaction has unknown status ${record.transactionStatus}`);
  const partitions = record.transactionPartitions?.map(
    ({ topic, partitionIds }) => [topic, new Set(partitionIds)] as const,
  );
  return {
    status,
    producerId: record.producerId,
    producerEpoch: record.producerEpoch,
    previousProducerId: -1,
    lastProducerEpoch: -1,
    timeoutMs: record.transactionTimeoutMs,
    partitions: partitions === undefined ? noPartitions : new Map(partitions),
    startedMs: record.transactionStartTimestampMs,
    updatedMs: record.transactionLastUpdateTimestampMs,
  };
}
