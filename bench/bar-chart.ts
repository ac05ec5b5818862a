export interface Bar {
  readonly name: string;
  readonly peer: string;
  readonly ratio: number;
  /** The ratio as a person reads it. */
  readonly label: string;
}

const width = 960;
/** The names end here. */
const left = 440;
/** The peers have this much room at the right edge. */
const right = 150;
const top = 52;
const bottom = 14;
const rowHeight = 20;
const barHeight = 12;
/** Room for a label beside a bar. */
const labelWidth = 36;

/** For light and for dark pages. Colour-blind readers can tell the two colours of bars apart. */
const style = `
text { fill: #1f2328 }
.page { fill: #ffffff; stroke: #d1d9e0 }
.quiet { fill: #59636e }
.line { stroke: #d1d9e0 }
.one { stroke: #1f2328; stroke-width: 1.5 }
.above { fill: #0072b2 }
.below { fill: #d55e00 }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc }
  .page { fill: #0d1117; stroke: #3d444d }
  .quiet { fill: #9198a1 }
  .line { stroke: #3d444d }
  .one { stroke: #f0f6fc }
  .above { fill: #56b4e9 }
  .below { fill: #e69f00 }
}
`;

/**
 * Ratios as bars over a logarithmic axis. They begin at 1: to the right bitacora is better, to the left the other
 * program.
 */
export function barChart(bars: readonly Bar[]): string {
  const ticks = ticksFor(bars.map(({ ratio }) => ratio));
  const least = Math.log(ticks.at(0)!);
  const most = Math.log(ticks.at(-1)!);
  const start = left + labelWidth;
  const end = width - right - labelWidth;
  const xOf = (ratio: number): number => tenths(start + ((end - start) * (Math.log(ratio) - least)) / (most - least));
  const barsEnd = top + bars.length * rowHeight;
  const lines = ticks.map((tick) => {
    const kind = tick === 1 ? 'one' : 'line';
    return `<line class="${kind}" x1="${xOf(tick)}" y1="${top - 3}" x2="${xOf(tick)}" y2="${barsEnd - 3}"/>`;
  });
  const height = barsEnd + bottom;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" font-family="sans-serif" font-size="12">`,
    '<title>How many times as fast bitacora is as the fastest peer</title>',
    `<style>${style}</style>`,
    `<rect class="page" x="0.5" y="0.5" width="${width - 1}" height="${height - 1}" rx="6"/>`,
    text('← the peer is better', { x: xOf(1) - 10, y: 22, anchor: 'end', kind: 'quiet' }),
    text('bitacora is better →', { x: xOf(1) + 10, y: 22, kind: 'quiet' }),
    ...ticks.map((tick) => text(String(tick), { x: xOf(tick), y: top - 8, anchor: 'middle', kind: 'quiet' })),
    ...lines,
    ...bars.map((bar, i) => barSvg(bar, top + i * rowHeight, xOf)),
    '</svg>\n',
  ].join('\n');
}

/** Round numbers around all ratios and 1. */
export function ticksFor(ratios: readonly number[]): number[] {
  const least = Math.min(0.5, ...ratios);
  const most = Math.max(2, ...ratios);
  const powers = Array.from({ length: 13 }, (_, i) => i - 6);
  const all = powers.flatMap((power) => [1, 2, 5].map((digit) => Number(`${digit}e${power}`)));
  const first = all.findLastIndex((tick) => tick <= least);
  const last = all.findIndex((tick) => tick >= most);
  return all.slice(first, last + 1);
}

function barSvg({ name, peer, ratio, label }: Bar, y: number, xOf: (ratio: number) => number): string {
  const one = xOf(1);
  const end = xOf(ratio);
  const isAbove = ratio >= 1;
  const baseline = y + barHeight - 2;
  return [
    text(name, { x: left, y: baseline, anchor: 'end' }),
    `<rect class="${isAbove ? 'above' : 'below'}" x="${Math.min(one, end)}" y="${y}" width="${tenths(Math.abs(end - one))}" height="${barHeight}"/>`,
    text(label, { x: isAbove ? end + 5 : end - 5, y: baseline, anchor: isAbove ? 'start' : 'end' }),
    text(peer, { x: width - right, y: baseline, kind: 'quiet' }),
  ].join('\n');
}

interface TextPlace {
  readonly x: number;
  readonly y: number;
  readonly anchor?: 'start' | 'middle' | 'end';
  readonly kind?: 'quiet';
}

function text(content: string, { x, y, anchor = 'start', kind }: TextPlace): string {
  const attributes = [
    `x="${tenths(x)}" y="${y}" text-anchor="${anchor}"`,
    ...(kind === undefined ? [] : [`class="${kind}"`]),
  ];
  return `<text ${attributes.join(' ')}>${escaped(content)}</text>`;
}

function escaped(content: string): string {
  return content.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
}

function tenths(value: number): number {
  return Math.round(value * 10) / 10;
}
