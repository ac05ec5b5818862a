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
  /**
   * The format in which the values are written after the last step. The stream's last `map` or `flatMap` sets it.
   * Without such a step, it is undefined, and the values keep their original bytes.
   */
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
  /**
   * Says how to group the stream's values by key, and reduce them to one result for each key in the topic `target`. If
   * it is absent, each value is written to `target` as a record of its own.
   */
  readonly table?: TablePlan;
}
