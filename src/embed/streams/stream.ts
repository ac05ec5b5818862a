import { whenOpen } from '../openable.ts';
import type { Format, FormatOf } from '../value-formats.ts';
import { bytes, json } from '../value-formats.ts';
import type { AnyFormat, Fn, Plan, Source, Step, StreamRecord, TablePlan } from './plan.ts';
import { RunningStream, type RunStreamOptions } from './running-stream.ts';

/**
 * Begins the definition of a stream that reads a topic from its first record. Nothing is read until you call
 * `Topology.run`. The callbacks of a stream are called for one record at a time, and must be synchronous.
 */
export function stream<V = Buffer>(topic: string, value?: Format<V> | FormatOf<V>): Stream<V> {
  return new Stream({ topic, format: (value ?? bytes) as AnyFormat, steps: [] });
}

/** A stream that is being defined: the values of a topic, after the calls of `filter`, `map` and `flatMap` so far. */
export class Stream<V> {
  readonly #source: Source;

  constructor(source: Source) {
    this.#source = source;
  }

  /** Keeps the values for which `keep` returns a truthy value. */
  filter(keep: (value: V, record: StreamRecord) => unknown): Stream<V> {
    return this.#then<V>('filter', keep);
  }

  /** Replaces each value with the result of `change`. The new values are written as JSON, unless you name a format. */
  map<W>(change: (value: V, record: StreamRecord) => W, format?: Format<W> | FormatOf<W>): Stream<W> {
    return this.#then<W>('map', change, format ?? json<W>());
  }

  /** Like `map`, but one value becomes any number of values. */
  flatMap<W>(change: (value: V, record: StreamRecord) => Iterable<W>, format?: Format<W> | FormatOf<W>): Stream<W> {
    return this.#then<W>('flatMap', change, format ?? json<W>());
  }

  /**
   * Groups the values by the key that the callback returns. The values pass through an internal topic, which puts equal
   * keys into one partition.
   */
  groupBy(key: (value: V, record: StreamRecord) => string): Groups<V> {
    return new Groups(this.#source, key as Fn);
  }

  /** Writes the values to a topic, with the keys and times of their records. */
  to(topic: string): Topology {
    return new Topology({ source: this.#source, target: topic });
  }

  #then<W>(name: Step['name'], apply: (value: V, record: StreamRecord) => unknown, format?: Format<W> | FormatOf<W>) {
    const steps = [...this.#source.steps, { name, apply: apply as Fn }];
    return new Stream<W>({ ...this.#source, steps, ...(format && { changedFormat: format as AnyFormat }) });
  }
}

/** The values of a stream, grouped by key. */
export class Groups<V> {
  readonly #source: Source;
  readonly #keyOf: Fn;

  constructor(source: Source, keyOf: Fn) {
    this.#source = source;
    this.#keyOf = keyOf;
  }

  /**
   * Computes one result for each key. `fold` gets the previous result, or `initial`, and returns the next. Returning
   * undefined deletes the key.
   */
  reduce<R>(fold: (result: R, value: V, record: StreamRecord) => R | undefined, initial: R): Reduced<R> {
    const table = { keyOf: this.#keyOf, fold: fold as TablePlan['fold'], initial };
    return new Reduced<R>(
      (target, format) => new Topology({ source: this.#source, target, table: { ...table, format } }),
    );
  }

  /** Counts the values of each key. */
  count(): Reduced<number> {
    return this.reduce((count) => count + 1, 0);
  }
}

/**
 * A stream after `reduce` or `count`, with one result for each key. Call `toTable` to name the topic for the results.
 */
export class Reduced<R> {
  readonly #topology: (target: string, format: AnyFormat) => Topology;

  constructor(topology: (target: string, format: AnyFormat) => Topology) {
    this.#topology = topology;
  }

  /**
   * Keeps the results, as JSON by default, in a compacted topic, which is created if it does not exist. Nobody else may
   * write to it.
   */
  toTable(topic: string, value: Format<R> | FormatOf<R> = json<R>()): Topology {
    return this.#topology(topic, value as AnyFormat);
  }
}

/** A complete stream from one topic to another. Any number of processes can run it together. */
export class Topology {
  readonly #plan: Plan;

  constructor(plan: Plan) {
    this.#plan = plan;
  }

  /** The consumer group: `SOURCE-to-TARGET`. */
  get name(): string {
    return `${this.#plan.source.topic}-to-${this.#plan.target}`;
  }

  /**
   * Starts the stream. Resolves when this process has joined the stream's consumer group. Rejects if a topic is missing
   * or unusable.
   */
  async run(options: RunStreamOptions): Promise<RunningStream> {
    return whenOpen(new RunningStream(this.name, this.#plan, options));
  }
}
