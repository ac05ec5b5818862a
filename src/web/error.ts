import type { ErrorCode as NodeErrorCode } from '../runtime/errors.ts';

/** The node's codes, and two of the client's own. */
export type ErrorCode = NodeErrorCode | 'unavailable' | 'response_unexpected';

export interface Problem {
  readonly code: ErrorCode;
  /** The HTTP status, or 0 without a response. */
  readonly status: number;
  readonly detail: string;
  /** The response has asked for a pause this long before the next attempt. */
  readonly retryAfterMs?: number | undefined;
}

/** Every error of the client, except for invalid arguments and a read that its caller has aborted. */
export class DatabaseError extends Error implements Problem {
  /** The minifier shortens the names of classes. */
  static override readonly name = 'DatabaseError';
  override readonly name = 'DatabaseError';
  readonly code: ErrorCode;
  readonly status: number;
  readonly detail: string;
  /** true: the write may take effect, now or later. false: nothing was written. */
  readonly mayBeWritten: boolean;
  readonly retryAfterMs?: number | undefined;

  constructor({ code, status, detail, retryAfterMs }: Problem, cause?: unknown) {
    super(`${code}: ${detail}`, cause === undefined ? {} : { cause });
    this.code = code;
    this.status = status;
    this.detail = detail;
    this.retryAfterMs = retryAfterMs;
    this.mayBeWritten = code === 'write_outcome_unknown' || code === 'condition_unconfirmed';
  }
}
