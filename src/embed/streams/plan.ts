import type { Format, FormatOf } from '../value-formats.ts';

/** The record that a value comes from. After `groupBy`, the key is the group's key. */
export interface StreamRecord {
  /** The key is null if the record has none. */
  readonly key: string | null;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
}

export type Fn = (value: unknown, record: StreamRecord) => unknown;

export interface Step {
  readonly name: 'filter' | 'map' | 'flatMap';
  readonly apply: Fn;
}

export type AnyFormat = Format<unknown> | FormatOf<unknown>;

export interface Source {
  readonly topic: string;
  readonly format: AnyFormat;
  readonly steps: readonly Step[];
  /** The format of the values after the last step, or undefined if no step has changed them. */
  readonly changedFormat?: AnyFormat;
}

export interface TablePlan {
  readonly keyOf: Fn;
  readonly fold: (result: unknown, value: unknown, record: StreamRecord) => unknown;
  readonly initial: unknown;
  readonly format: AnyFormat;
}

/** The complete description of a stream. */
export interface Plan {
  readonly source: Source;
  readonly target: string;
  /** Without a table, the values are written to the target as they are. */
  readonly table?: TablePlan;
}
