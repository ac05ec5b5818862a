import type { TypeRemedy } from '../query/hints/type-remedy.ts';

/** Identifies the kind of a notice. The codes are stable, and docs/SQL.md explains them. */
export type NoticeCode =
  | 'older_records_missing'
  | 'log_not_read'
  | 'log_incomplete'
  | 'open_transaction'
  | 'undecoded'
  | 'keyless_records'
  | 'values_missing'
  | 'values_unfit'
  | 'type_needed'
  | 'column_widened'
  | 'slow_numbers'
  | 'time_rounded'
  | 'suspect_name'
  | 'suspect_comparison'
  | 'suspect_order'
  | 'column_renamed'
  | 'too_many_fields'
  | 'columns_incomplete'
  | 'settings_guessed'
  | 'more_notices';

/** A text for people, with its remedy for programs. The remedy must reveal no more than the text. */
export interface Advice {
  readonly message: string;
  readonly remedy?: TypeRemedy | undefined;
}

/** A warning that comes with a result. It is plain data, so that it can be sent between processes. */
export interface Notice extends Advice {
  readonly code: NoticeCode;
  /** With `older_records_missing` and `values_unfit`, the table that lacks the records or has the values. */
  readonly table?: string;
}

export function notice(code: NoticeCode, message: string): Notice {
  return { code, message };
}

export function messagesOf(notices: readonly Notice[]): string[] {
  return notices.map(({ message }) => message);
}
