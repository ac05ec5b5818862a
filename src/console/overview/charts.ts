// Reads, writes and their duration over the last minutes, from /metrics.
import { digits, duration, h, show, svg } from '../base/dom.ts';

/**
 * @typedef {{ atMs: number, reads: number, writes: number, queries: number, memoryBytes: number, slow: Record<'reads' | 'writes', Map<number, number>> }} Sample
 * @typedef {{ atMs: number, value: number | undefined }} Point
 */

const windowMs = 5 * 60_000;
/** Matches the metric labels of reads over HTTP, Avro and Redis. */
export const readNames =
  /route="\/rpc(\/scan)?",method="(GET|HEAD)"|route="\/rpc\/(batch|query)"|message="(get|multiGet|scan|query|count|getValue)"|command="(h?(get|mget|strlen|exists|scan|keys)|h(getall|vals|len|randfield)|getrange|type|ttl|pttl|dbsize)"/;

/** The charts' data. It is kept while the user visits other pages. */
export class Traffic {
  /** @type {Sample[]} */
  samples = [];
  /** Each table's last write and query counters, by Prometheus label text. @type {Record<'writes' | 'queries', Map<string, number>>} */
  ofTables = { writes: new Map(), queries: new Map() };
  /** Where the pointer is on a chart, from 0 to 1. @type {{ title: string, at: number } | undefined} */
  pointer;
}

/** @param {Traffic} traffic @param {string} text in Prometheus' format */
export function addSample(traffic, text) {
  const last = traffic.samples.at(-1);
  const before = traffic.ofTables;
  const ofTables = { writes: new Map(), queries: new Map() };
  traffic.ofTables = ofTables;
  /** @type {Sample} */
  const sample = {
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
  for (const kind of /** @type {const} */ (['writes', 'queries'])) {
    for (const [labels, value] of ofTables[kind]) sample[kind] += Math.max(0, value - (before[kind].get(labels) ?? 0));
  }
  const requests = (/** @type {Sample} */ { slow }) => slow.writes.get(Infinity) ?? 0;
  // A counter that falls means that the node has restarted.
  if (last !== undefined && (sample.reads < last.reads || requests(sample) < requests(last))) traffic.samples = [];
  traffic.samples = [...traffic.samples.filter(({ atMs }) => atMs > sample.atMs - windowMs - 5_000), sample];
}

/** @param {Traffic} traffic @param {(before: Sample, after: Sample) => number | undefined} measure @returns {Point[]} */
function points({ samples }, measure) {
  return samples.slice(1).map((after, i) => {
    return { atMs: after.atMs, value: measure(/** @type {Sample} */ (samples[i]), after) };
  });
}

/** @param {Traffic} traffic @param {'reads' | 'writes' | 'queries'} kind */
const rate = (traffic, kind) =>
  points(traffic, (before, after) => ((after[kind] - before[kind]) * 1000) / Math.max(1, after.atMs - before.atMs));

/** Returns the p99 latency in ms. @param {Traffic} traffic @param {'reads' | 'writes'} kind */
const percentile99 = (traffic, kind) =>
  points(traffic, ({ slow: { [kind]: before } }, { slow: { [kind]: after } }) => {
    const rows = [...after].map(([bound, value]) => ({ bound, below: value - (before.get(bound) ?? 0) }));
    rows.sort((a, b) => a.bound - b.bound);
    const wanted = (rows.at(-1)?.below ?? 0) * 0.99;
    if (wanted === 0) return undefined;
    const at = rows.findIndex(({ below }) => below >= wanted);
    const { bound: low, below: belowLow } = rows[at - 1] ?? { bound: 0, below: 0 };
    const { bound: high, below: belowHigh } = /** @type {{ bound: number, below: number }} */ (rows[at]);
    if (high === Infinity) return low * 1000;
    return (low + ((high - low) * (wanted - belowLow)) / (belowHigh - belowLow)) * 1000;
  });

/** @param {Traffic} traffic */
export function charts(traffic) {
  const perSecond = (/** @type {number} */ value) => `${digits(value)}/s`;
  const time = (/** @type {number} */ ms) => (ms < 1000 ? `${digits(ms)} ms` : duration(ms));
  return h(
    'div.charts',
    chart(traffic, 'Reads', rate(traffic, 'reads'), perSecond),
    chart(traffic, 'Read latency, p99', percentile99(traffic, 'reads'), time),
    chart(traffic, 'Writes', rate(traffic, 'writes'), perSecond),
    chart(traffic, 'Write latency, p99', percentile99(traffic, 'writes'), time),
    chart(traffic, 'Queries', rate(traffic, 'queries'), perSecond),
  );
}

/** @param {Traffic} traffic @param {string} title @param {Point[]} line @param {(value: number) => string} format */
function chart(traffic, title, line, format) {
  const { pointer } = traffic;
  const known = line.flatMap(({ value }) => (value === undefined ? [] : [value]));
  const top = roundUp(Math.max(...known, 0));
  const firstMs = line[0]?.atMs ?? 0;
  const lastMs = line.at(-1)?.atMs ?? 0;
  const spanMs = Math.min(windowMs, Math.max(60_000, lastMs - firstMs));
  const x = (/** @type {number} */ atMs) => (300 * (1 - (lastMs - atMs) / spanMs)).toFixed(1);
  const y = (/** @type {number} */ value) => (60 - (56 * value) / top).toFixed(1);
  const pointedMs = pointer?.title === title ? lastMs - spanMs * (1 - pointer.at) : lastMs;
  const chosen = line.reduce(
    (best, point) => (distance(point, pointedMs) < distance(best, pointedMs) ? point : best),
    line[0],
  );
  const shown = chosen?.value === undefined ? '–' : format(chosen.value);
  const when = chosen === undefined || chosen.atMs === lastMs ? 'now' : `${duration(lastMs - chosen.atMs)} ago`;
  // Split the line at points without a value, to draw gaps there.
  /** @type {string[][]} */
  const parts = [[]];
  for (const { atMs, value } of line) {
    if (value === undefined) parts.push([]);
    else parts.at(-1)?.push(`${x(atMs)} ${y(value)}`);
  }
  const drawn = parts.filter((part) => part.length > 0);
  const path = drawn.map((part) => `M${part.join('L')}${part.length === 1 ? 'h.1' : ''}`).join('');
  const area = drawn.map((part) => `M${part[0]?.split(' ')[0]} 60L${part.join('L')}V60Z`).join('');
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
      svg(
        'svg',
        {
          viewBox: '0 0 300 61',
          preserveAspectRatio: 'none',
          role: 'img',
          'aria-label': `${title}: ${shown} ${when}, ${most}`,
        },
        svg('path', { class: 'grid', d: 'M0 4H300M0 32H300M0 60H300' }),
        svg('path', { class: 'area', d: area }),
        svg('path', { class: 'line', d: path }),
        chosen && when !== 'now' && svg('path', { class: 'line', d: `M${x(chosen.atMs)} 4V60` }),
      ),
      h('span.top', known.length > 0 && format(top)),
    ),
    h('div.axis', h('span', `${duration(spanMs)} ago`), h('span', when)),
  );
}

/** @param {Point | undefined} point @param {number} atMs */
function distance(point, atMs) {
  return Math.abs((point?.atMs ?? 0) - atMs);
}

/** @param {Traffic} traffic @param {Traffic['pointer']} next */
function point(traffic, next) {
  traffic.pointer = next;
  const section = document.getElementById('traffic');
  if (section !== null) show(section, charts(traffic));
}

/** Rounds up to 1, 2 or 5 times a power of ten, so that the scale seldom changes. @param {number} value */
export function roundUp(value) {
  if (value === 0) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return power * /** @type {number} */ ([1, 2, 5, 10].find((step) => step * power >= value * 0.999));
}
