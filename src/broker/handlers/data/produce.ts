import { KafkaError, type KafkaErrorName } from '../../../kafka/protocol/errors.ts';
import { produceApi } from '../../../kafka/protocol/messages/produce.ts';
import { readHeader } from '../../../kafka/protocol/record-batch.ts';
import { WireError } from '../../../kafka/protocol/wire.ts';
import { paced } from '../../../runtime/turns.ts';
import type { Faults, PartError } from '../../server/faults.ts';
import { handler, type RequestContext } from '../../server/handler.ts';
import { type RecordError, RejectedRecords } from '../../storage/batch-validation.ts';
import type { PartitionLog } from '../../storage/partition-log.ts';
import type { Topics } from '../../topics/topics.ts';
import type { TransactionCoordinator } from '../../txn/coordinator.ts';
import { partitionOf } from './partition-of.ts';

interface Parts {
  readonly topics: Topics;
  readonly transactions: Pick<TransactionCoordinator, 'verify'>;
  readonly faults: Faults;
}

interface ProduceOptions extends Pick<RequestContext, 'version' | 'access'> {
  readonly transactionalId: string | null;
  readonly acks: number;
}

interface Appended {
  readonly index: number;
  readonly baseOffset: number;
  readonly logAppendTimeMs?: number;
  readonly logStartOffset?: number;
  readonly errorCode: number;
  readonly errorMessage?: string | null;
  readonly recordErrors?: ReadonlyArray<{ readonly batchIndex: number; readonly batchIndexErrorMessage: string }>;
}

/** Clients know TRANSACTION_ABORTABLE from this version on (KIP-890). */
const abortableFrom = 11;
const oneTurnPartitionsMax = 1_000;

/**
 * Handles Produce (key 0). The broker advertises versions 0 to 2 although it refuses them, because librdkafka would
 * otherwise silently turn compression off. A request with acks=0 gets no response, so the broker reports an error by
 * closing the connection.
 */
export function produce({ topics, transactions, faults }: Parts) {
  const append = async (
    topic: string,
    index: number,
    bytes: Buffer | null,
    { version, access, transactionalId, acks }: ProduceOptions,
  ): Promise<{ appended: Appended; log?: PartitionLog; end?: number }> => {
    try {
      if (acks < -1 || acks > 1) throw new KafkaError('INVALID_REQUIRED_ACKS', `acks must be -1, 0 or 1, not ${acks}.`);
      if (transactionalId !== null) access.check('transaction', transactionalId);
      access.check('topic', topic);
      const log = partitionOf(topics, topic, index);
      if (topics.find(topic)!.isInternal) {
        throw new KafkaError('INVALID_TOPIC_EXCEPTION', `${topic} belongs to the broker: clients cannot write to it.`);
      }
      if (bytes === null || bytes.length === 0) throw new KafkaError('INVALID_RECORD', 'The record batch is missing.');
      const { isTransactional, producerId, producerEpoch } = headerOf(bytes);
      await log.checkCompressedRecords(bytes);
      // There must be no `await` between this check and the append, or a marker could end the transaction in between.
      if (isTransactional) {
        const target = { topic, partition: index };
        const verdict =
          transactionalId === null
            ? 'INVALID_TXN_STATE'
            : transactions.verify(transactionalId, { producerId, producerEpoch }, target, version >= abortableFrom);
        if (verdict !== 'NONE') {
          throw new KafkaError(verdict, 'The partition was not added to an ongoing transaction of this producer.');
        }
      }
      const { baseOffset, lastOffset, logAppendTimeMs, logStartOffset } = log.append(bytes, {
        leaderEpoch: topics.leaderEpoch,
        origin: 'client',
      });
      return {
        appended: { index, baseOffset, logAppendTimeMs, logStartOffset, errorCode: 0 },
        log,
        end: lastOffset + 1,
      };
    } catch (error) {
      const records = error instanceof RejectedRecords ? error.records : [];
      return { appended: refused(index, faults.tell(error, `Appending to ${topic}-${index}`), records) };
    }
  };

  return handler(produceApi, {
    advertised: '0-11',
    async handle({ version, access }, { acks, transactionalId, topicData }) {
      const options = { version, access, transactionalId, acks };
      const all = [];
      const rest = paced();
      let count = 0;
      for (const { name, partitionData } of topicData) {
        const parts = [];
        for (const { index, records } of partitionData) {
          // Pause for other clients only if the request has very many partitions. A smaller request is appended without
          // a pause, so that a waiting fetch gets all its records in one response.
          if (++count > oneTurnPartitionsMax) await rest();
          parts.push(await append(name, index, records, options));
        }
        all.push({ name, parts });
      }
      const answered = await Promise.all(
        all.map(async ({ name, parts }) => ({
          name,
          partitionResponses: await Promise.all(
            parts.map(async ({ appended, log, end }) => {
              if (acks !== -1 || log === undefined) return appended;
              const { errorCode, errorMessage } = await faults.part(`Flushing ${name}-${appended.index}`, async () => {
                await log.flushed(end!);
                return {};
              });
              return errorCode === 0 ? appended : refused(appended.index, { errorCode, errorMessage: errorMessage! });
            }),
          ),
        })),
      );
      if (acks !== 0) return { responses: answered };
      const failed = answered
        .flatMap(({ partitionResponses }) => partitionResponses)
        .find((part) => part.errorCode !== 0);
      if (failed !== undefined) throw new WireError(`a write with acks=0 failed: ${failed.errorMessage}`);
      return undefined;
    },
  });
}

function headerOf(bytes: Buffer): ReturnType<typeof readHeader> {
  try {
    return readHeader(bytes);
  } catch (error) {
    // Check whether the batch has the old record format 0 or 1. All formats store their version at byte 16.
    const name: KafkaErrorName =
      bytes.length > 16 && bytes[16]! < 2 ? 'UNSUPPORTED_FOR_MESSAGE_FORMAT' : 'CORRUPT_MESSAGE';
    throw new KafkaError(name, (error as Error).message, { cause: error });
  }
}

const refused = (
  index: number,
  { errorCode, errorMessage }: PartError,
  records: readonly RecordError[] = [],
): Appended => ({
  index,
  baseOffset: -1,
  errorCode,
  errorMessage,
  recordErrors: records.map((each) => ({ batchIndex: each.index, batchIndexErrorMessage: each.message })),
});
