import { type KafkaErrorName, kafkaErrors } from '../../../kafka/protocol/errors.ts';

/**
 * Returns the error's numeric code. For request versions below `knownFrom`, PRODUCER_FENCED becomes
 * INVALID_PRODUCER_EPOCH (KIP-588).
 */
export function fencedErrorCode(error: KafkaErrorName, version: number, knownFrom: number): number {
  const known = error === 'PRODUCER_FENCED' && version < knownFrom ? 'INVALID_PRODUCER_EPOCH' : error;
  return kafkaErrors[known].code;
}
