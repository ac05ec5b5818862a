// Reads, writes and their duration over the last minutes, from /metrics.

import { durationTick, numberTick, valueAxis, valueTicks } from '../base/axes.ts';
import { digits, duration, h, show, svg } from '../base/dom.ts';

interface Sample {
  atMs: number;
  reads: number;
  writes: number;
  queries: number;
  memoryBytes: number;
  slow: Record<'reads' | 'writes', Map<number, number>>;
}

interface Point {
  atMs: number;
  value: number | undefined;
}

/** Formats a measured value, and a tick of the scale. */
type Unit = Record<'format' | 'tick', (value: number) => string>;

const windowMs = 5 * 60_000;
/** Matches the metric labels of reads over HTTP, Avro and Redis. */
export const readNames =
  /route="\/rpc(\/scan)?",method="(GET|HEAD)"|route="\/rpc\/(batch|query)"|message="(get|multiGet|scan|query|count|getValue)"|command="(h?(get|mget|strlen|exists|scan|keys)|h(getall|vals|len|randfield)|getrange|type|ttl|pttl|dbsize)"/;

/** The charts' data. It is kept while the user visits other pages. */
export class Traffic {
  samples: Sample[] = [];
  /** Each table's last write and query counters, by Prometheus label text. */
  ofTables: Record<'writes' | 'queries', Map<string, number>> = { writes: new Map(), queries: new Map() };
  /** Where the pointer is on a chart, from 0 to 1. */
  pointer: { title: string; at: number } | undefined;
}

/** @param text in Prometheus' format */
export function addSample(traffic: Traffic, text: string) {
  const last = traffic.samples.at(-1);
  const before = traffic.ofTables;
  const ofTables: Traffic['ofTables'] = { writes: new Map(), queries: new Map() };
  traffic.ofTables = ofTables;
  const sample: Sample = {
    atMs: Date.now(),
    reads: 0,
    writes: last?.writes ?? 0,
    queries: last?.queries ?? 0,
    memoryBytes: 0,
    slow: { reads: new Map(), writes: new Map() },
  };
  for (const [, name, labels = '', number] of text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
    const value = Number(number);
    if (name === 'process_resident_memory_bytes') sample.memoryBytes = value;
    else if (name === 'bitacora_log_appends_total' && labels.includes('"appended"')) ofTables.writes.set(labels, value);
    else if (name === 'bitacora_queries_total') ofTables.queries.set(labels, value);
    else if (/^bitacora_(http_requests|avro_calls|redis_commands)_total$/.test(name ?? '')) {
      if (readNames.test(labels)) sample.reads += value;
    } else if (name === 'bitacora_http_request_duration_seconds_bucket' && labels.includes('route="/rpc"')) {
      const buckets = sample.slow[readNames.test(labels) ? 'reads' : 'writes'];
      const bound = Number(/le="([^"]+)"/.exec(labels)?.[1]?.replace('+Inf', 'Infinity'));
      buckets.set(bound, (buckets.get(bound) ?? 0) + value);
    }
  }
  // Add only increases, because closing or swapping a table resets its counter.
  for (const kind of ['writes', 'queries'] as const) {
    for (const [labels, value] of ofTables[kind]) sample[kind] += Math.max(0, value - (before[kind].get(labels) ?? 0));
  }
  const requests = ({ slow }: Sample) => slow.writes.get(Infinity) ?? 0;
  // A counter that falls means that the node has restarted.
  if (last !== undefined && (sample.reads < last.reads || requests(sample) < requests(last))) traffic.samples = [];
  traffic.samples = [...traffic.samples.filter(({ atMs }) => atMs > sample.atMs - windowMs - 5_000), sample];
}

function points({ samples }: Traffic, measure: (before: Sample, after: Sample) => number | undefined): Point[] {
  return samples.slice(1).map((after, i) => {
    return { atMs: after.atMs, value: measure(samples[i]!, after) };
  });
}

const rate = (traffic: Traffic, kind: 'reads' | 'writes' | 'queries') =>
  points(traffic, (before, after) => ((after[kind] - before[kind]) * 1000) / Math.max(1, after.atMs - before.atMs));

/** Returns the p99 latency in ms. */
const percentile99 = (traffic: Traffic, kind: 'reads' | 'writes') =>
  points(traffic, ({ slow: { [kind]: before } }, { slow: { [kind]: after } }) => {
    const rows = [...after].map(([bound, value]) => ({ bound, below: value - (before.get(bound) ?? 0) }));
    rows.sort((a, b) => a.bound - b.bound);
    const wanted = (rows.at(-1)?.below ?? 0) * 0.99;
    if (wanted === 0) return undefined;
    const at = rows.findIndex(({ below }) => below >= wanted);
    const { bound: low, below: belowLow } = rows[at - 1] ?? { bound: 0, below: 0 };
    const { bound: high, below: belowHigh } = rows[at]!;
    if (high === Infinity) return low * 1000;
    return (low + ((high - low) * (wanted - belowLow)) / (belowHigh - belowLow)) * 1000;
  });

export function charts(traffic: Traffic) {
  const perSecond = {
    format: (value: number) => `${digits(value)}/s`,
    tick: (value: number) => `${numberTick(value)}/s`,
  };
  const time = { format: (ms: number) => (ms < 1000 ? `${digits(ms)} ms` : duration(ms)), tick: durationTick };
  return h(
    'div.charts',
    chart(traffic, 'Reads', rate(traffic, 'reads'), perSecond),
    chart(traffic, 'Read latency, p99', percentile99(traffic, 'reads'), time),
    chart(traffic, 'Writes', rate(traffic, 'writes'), perSecond),
    chart(traffic, 'Write latency, p99', percentile99(traffic, 'writes'), time),
    chart(traffic, 'Queries', rate(traffic, 'queries'), perSecond),
  );
}

function chart(traffic: Traffic, title: string, line: Point[], { format, tick }: Unit) {
  const { pointer } = traffic;
  const known = line.flatMap(({ value }) => (value === undefined ? [] : [value]));
  // Without values, the scale has only its lines.
  const scale = valueAxis(valueTicks(known, 2), known.length > 0 ? tick : () => '');
  const firstMs = line[0]?.atMs ?? 0;
  const lastMs = line.at(-1)?.atMs ?? 0;
  // The axis begins a whole number of minutes ago, as its label says.
  const spanMs = Math.min(windowMs, 60_000 * Math.max(1, Math.ceil((lastMs - firstMs) / 60_000)));
  const x = (atMs: number) => Math.max(0, 300 * (1 - (lastMs - atMs) / spanMs)).toFixed(1);
  const y = (value: number) => scale.y(value).toFixed(1);
  const pointedMs = pointer?.title === title ? lastMs - spanMs * (1 - pointer.at) : lastMs;
  const chosen = line.reduce(
    (best, point) => (distance(point, pointedMs) < distance(best, pointedMs) ? point : best),
    line[0],
  );
  const shown = chosen?.value === undefined ? '–' : format(chosen.value);
  const when = chosen === undefined || chosen.atMs === lastMs ? 'now' : `${duration(lastMs - chosen.atMs)} ago`;
  // Split the line at points without a value, to draw gaps there.
  const parts: string[][] = [[]];
  for (const { atMs, value } of line) {
    if (value === undefined) parts.push([]);
    else parts.at(-1)?.push(`${x(atMs)} ${y(value)}`);
  }
  const drawn = parts.filter((part) => part.length > 0);
  const path = drawn.map((part) => `M${part.join('L')}${part.length === 1 ? 'h.1' : ''}`).join('');
  const area = drawn.map((part) => `M${part[0]?.split(' ')[0]} 100L${part.join('L')}V100Z`).join('');
  const most = known.length === 0 ? 'no requests' : `at most ${format(Math.max(...known))}`;
  return h(
    'figure.chart',
    h('figcaption', title, h('strong', shown)),
    h(
      'div.plot',
      {
        onpointermove: ({ currentTarget, clientX }) => {
          const { left, width } = currentTarget.getBoundingClientRect();
          point(traffic, { title, at: (clientX - left) / width });
        },
        onpointerleave: () => point(traffic, undefined),
      },
      scale.view,
      svg(
        'svg',
        {
          viewBox: '0 0 300 100',
          preserveAspectRatio: 'none',
          role: 'img',
          'aria-label': `${title}: ${shown} ${when}, ${most}`,
        },
        svg('path', { class: 'area', d: area }),
        svg('path', { class: 'line', d: path }),
        chosen && when !== 'now' && svg('path', { class: 'line', d: `M${x(chosen.atMs)} 0V100` }),
      ),
    ),
    h('div.axis', h('span', `${duration(spanMs)} ago`), h('span', when)),
  );
}

function distance(point: Point | undefined, atMs: number) {
  return Math.abs((point?.atMs ?? 0) - atMs);
}

function point(traffic: Traffic, next: Traffic['pointer']) {
  traffic.pointer = next;
  const section = document.getElementById('traffic');
  if (section !== null) show(section, charts(traffic));
}
