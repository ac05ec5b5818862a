import { KafkaError, kafkaErrors } from '../../kafka/protocol/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { DamagedSegmentError } from '../storage/damage.ts';

export interface PartError {
  readonly errorCode: number;
  readonly errorMessage: string;
}

/**
 * Turns exceptions into error codes for clients. Anything but a `KafkaError` is unexpected: it is logged, counted, and
 * reported as UNKNOWN_SERVER_ERROR.
 */
export class Faults {
  readonly #logger: Logger;
  readonly #onDamage: ((damage: DamagedSegmentError) => void) | undefined;
  readonly #damagedPaths = new Set<string>();
  #count = 0;

  /** `onDamage` is called once for each damaged file. */
  constructor(logger: Logger, onDamage?: (damage: DamagedSegmentError) => void) {
    this.#onDamage = onDamage;
    this.#logger = logger;
  }

  get count(): number {
    return this.#count;
  }

  tell(error: unknown, during: string): PartError {
    if (error instanceof DamagedSegmentError && !this.#damagedPaths.has(error.path)) {
      this.#damagedPaths.add(error.path);
      this.#logger.error(error.message);
      this.#onDamage?.(error);
    }
    if (error instanceof KafkaError) return { errorCode: error.code, errorMessage: error.message };
    this.#count += 1;
    this.#logger.error({ err: error }, `${during} failed`);
    return {
      errorCode: kafkaErrors.UNKNOWN_SERVER_ERROR.code,
      errorMessage: 'The server experienced an unexpected error.',
    };
  }

  /**
   * Runs `act` for one part of a request. Returns its result with errorCode 0, or the code and message of the error
   * that it threw.
   */
  async part<T extends object>(
    during: string,
    act: () => Promise<T> | T,
  ): Promise<(T & { errorCode: 0; errorMessage: null }) | PartError> {
    try {
      return { ...(await act()), errorCode: 0, errorMessage: null };
    } catch (error) {
      return this.tell(error, during);
    }
  }
}
