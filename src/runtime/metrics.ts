import { monitorEventLoopDelay } from 'node:perf_hooks';
import type { Counter, Gauge, Metric, Registry } from 'prom-client';
import { droppedLogLines } from './log-output.ts';
import { onDemand, packageOnDemand } from './on-demand.ts';

const prometheus = packageOnDemand<typeof import('prom-client')>('prom-client');

type Sample = { readonly labels: Record<string, string>; readonly value: number };

/**
 * The current value of a metric. It is a number if there are no labels, an object by label value if there is one label,
 * or a list of samples with their labels.
 */
export type Samples = number | Readonly<Record<string, number>> | Sample[];

/** The definition of a gauge or counter. The name ends in its unit, or in `_total` for a counter. */
type Definition = [name: string, help: string, read: () => Samples, ...labelNames: string[]];

export interface HistogramOptions {
  readonly name: string;
  readonly help: string;
  /** The upper bound of each bucket, in ascending order. */
  readonly bounds: readonly number[];
  /**
   * Returns a sample for each set of labels, with the number of observations, the number in each bucket, and their sum.
   */
  read: () => readonly (Sample & { readonly buckets: readonly number[]; readonly seconds: number })[];
}

/**
 * The Prometheus registry. Modules count in plain numbers, which cost nothing on a hot path, and register a function
 * that reads them when Prometheus scrapes.
 */
export class Metrics {
  /** While this is true, the gauges and counters that were registered through this object have no samples. */
  isHidden = false;
  /** Returns the registry, which is created at the first scrape. */
  readonly #registry: () => Registry;
  readonly #unregistered: ((registry: Registry) => unknown)[];
  /**
   * For each metric's name, the functions that read its samples, each with the `Metrics` object through which it was
   * registered. A metric can have several such functions with different labels, for example one for each table.
   */
  readonly #reads: Map<string, Map<() => readonly Sample[], Metrics>>;
  readonly #labels: Readonly<Record<string, string>>;
  readonly #included: (() => Promise<string>)[] = [];

  /** With `process`, the metrics of the Node.js process are included. */
  constructor({ process }: { process: boolean } = { process: true }, shared?: Metrics, labels = {}) {
    this.#registry = shared === undefined ? onDemand(() => newRegistry(process)) : shared.#registry;
    this.#unregistered = shared === undefined ? [] : shared.#unregistered;
    this.#reads = shared === undefined ? new Map() : shared.#reads;
    this.#labels = labels;
    if (!process) return;
    for (const each of processorTimes) this.counter(...each);
    this.gauge(...eventLoopDelay());
    this.counter(
      'bitacora_dropped_log_lines_total',
      'Log lines that were dropped because the standard output was full or failed.',
      droppedLogLines,
    );
  }

  /**
   * Returns a `Metrics` that shares this registry and adds `labels` to its samples. Several components, such as tables,
   * can then register the same metric.
   */
  labelled(labels: Readonly<Record<string, string>>): Metrics {
    return new Metrics({ process: false }, this, labels);
  }

  /**
   * Removes the gauges and counters that were registered through this object. Call it when their component, such as a
   * table, has closed.
   */
  remove(): void {
    for (const reads of this.#reads.values()) for (const [read, owner] of reads) if (owner === this) reads.delete(read);
  }

  readonly gauge = (...definition: Definition): void => this.#register('Gauge', definition);

  readonly counter = (...definition: Definition): void => this.#register('Counter', definition);

  histogram({ name, help, bounds, read }: HistogramOptions): void {
    const series = () =>
      read().flatMap(({ labels, value, buckets, seconds }) => {
        let below = 0;
        const counts = buckets.map((count, i) => {
          below += count;
          return { metricName: `${name}_bucket`, labels: { ...labels, le: String(bounds[i]) }, value: below };
        });
        const all = { metricName: `${name}_bucket`, labels: { ...labels, le: '+Inf' }, value };
        const sum = { metricName: `${name}_sum`, labels, value: seconds };
        return [...counts, all, sum, { metricName: `${name}_count`, labels, value }];
      });
    // prom-client's own histogram is not used, because its counting costs a microsecond for each request.
    const metric = {
      name,
      help,
      type: 'histogram',
      get: async () => ({ name, help, type: 'histogram', values: series() }),
    };
    this.#unregistered.push((registry) => registry.registerMetric(metric as unknown as Metric));
  }

  get contentType(): string {
    return this.#registry().contentType;
  }

  /** Adds the text of another registry, such as that of a worker thread. */
  include(text: () => Promise<string>): void {
    this.#included.push(text);
  }

  /** All metrics in Prometheus' text format. */
  async text(): Promise<string> {
    const registry = this.#registry();
    for (const register of this.#unregistered.splice(0)) register(registry);
    const parts = await Promise.all([registry.metrics(), ...this.#included.map((text) => text())]);
    return parts.join('');
  }

  #register(kind: 'Gauge' | 'Counter', [name, help, read, ...labelNames]: Definition): void {
    const ownLabels = this.#labels;
    const readLabelled = (): readonly Sample[] => {
      const list = this.isHidden ? [] : listOf(read(), labelNames[0]!);
      return list.map(({ labels, value }) => ({ labels: { ...ownLabels, ...labels }, value }));
    };
    const reads = this.#reads.get(name);
    if (reads !== undefined && Object.keys(ownLabels).length > 0) return void reads.set(readLabelled, this);
    if (reads !== undefined) throw new Error(`the metric ${name} has already been registered`);
    const all = new Map<() => readonly Sample[], Metrics>([[readLabelled, this]]);
    this.#reads.set(name, all);
    const definition = {
      name,
      help,
      labelNames: [...Object.keys(ownLabels), ...labelNames],
      collect(this: Gauge | Counter): void {
        this.reset();
        for (const { labels, value } of [...all.keys()].flatMap((each) => each())) this.inc(labels, value);
      },
    };
    this.#unregistered.push((registry) => new (prometheus()[kind])({ ...definition, registers: [registry] }));
  }
}

function listOf(samples: Samples, labelName: string): readonly Sample[] {
  if (typeof samples === 'number') return [{ labels: {}, value: samples }];
  if (Array.isArray(samples)) return samples;
  return Object.entries(samples).map(([label, value]) => ({ labels: { [labelName]: label }, value }));
}

/** The metrics of processor time. prom-client's own would count only from the first scrape. */
const processorTimes: readonly Definition[] = [
  processorTime('process_cpu_user_seconds_total', 'user'),
  processorTime('process_cpu_system_seconds_total', 'system'),
  processorTime('process_cpu_seconds_total', 'user', 'system'),
];

function processorTime(name: string, ...kinds: (keyof NodeJS.CpuUsage)[]): Definition {
  const read = (): number => kinds.reduce((sum, kind) => sum + process.cpuUsage()[kind], 0) / 1e6;
  return [name, `Total ${kinds.join(' and ')} CPU time spent in seconds.`, read];
}

function newRegistry(hasProcess: boolean): Registry {
  const registry = new (prometheus().Registry)();
  if (!hasProcess) return registry;
  prometheus().collectDefaultMetrics({ register: registry });
  for (const [name] of processorTimes) registry.removeSingleMetric(name);
  // prom-client's lag metrics include their timer's 10 ms, which hides short stalls. `eventLoopDelay` measures the lag
  // without that time.
  for (const what of ['min', 'max', 'mean', 'stddev', 'p50', 'p90', 'p99']) {
    registry.removeSingleMetric(`nodejs_eventloop_lag_${what}_seconds`);
  }
  return registry;
}

/** The interval of the timer that measures the event loop's delay. Shorter stalls may go unnoticed. */
const delayResolutionMs = 5;
const nanosecondsPerSecond = 1e9;

/**
 * How long work waits because something else blocks the event loop. `monitorEventLoopDelay` includes the interval of
 * its timer, which is subtracted here, so an idle process is at 0. Each scrape starts a new measurement.
 */
function eventLoopDelay(): Definition {
  const histogram = monitorEventLoopDelay({ resolution: delayResolutionMs });
  histogram.enable();
  const help =
    'How long timers were late because the event loop was blocked, since the last scrape. Quantile 1 is the longest delay.';
  const read = (): Samples => {
    const samples = ['0.5', '0.99', '1'].map((quantile) => {
      const seconds = histogram.percentile(Number(quantile) * 100) / nanosecondsPerSecond;
      return { labels: { quantile }, value: Math.max(0, seconds - delayResolutionMs / 1_000) };
    });
    histogram.reset();
    return samples;
  };
  return ['bitacora_event_loop_delay_seconds', help, read, 'quantile'];
}
