export interface BarGroup {
  readonly title: string;
  readonly bars: readonly Bar[];
}

export interface Bar {
  readonly name: string;
  readonly ratio: number;
  /** The ratio as a person reads it. */
  readonly label: string;
}

const width = 800;
const left = 190;
const right = 40;
const top = 52;
const bottom = 14;
const titleHeight = 24;
const rowHeight = 18;
const barHeight = 12;
/** Between the last bar of a group and the next title. */
const gap = 6;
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
export function barChart(groups: readonly BarGroup[]): string {
  const ticks = ticksFor(groups.flatMap(({ bars }) => bars.map(({ ratio }) => ratio)));
  const least = Math.log(ticks.at(0)!);
  const most = Math.log(ticks.at(-1)!);
  const start = left + labelWidth;
  const end = width - right - labelWidth;
  const xOf = (ratio: number): number => tenths(start + ((end - start) * (Math.log(ratio) - least)) / (most - least));
  const parts: string[] = [];
  let y = top;
  for (const { title, bars } of groups) {
    parts.push(text(title, { x: 16, y: y + 16, weight: 'bold' }));
    y += titleHeight;
    // The lines leave out the titles, which are read more easily so.
    const linesEnd = y + bars.length * rowHeight - (rowHeight - barHeight);
    for (const tick of ticks) {
      const kind = tick === 1 ? 'one' : 'line';
      parts.push(`<line class="${kind}" x1="${xOf(tick)}" y1="${y - 3}" x2="${xOf(tick)}" y2="${linesEnd + 3}"/>`);
    }
    for (const bar of bars) {
      parts.push(barSvg(bar, y, xOf));
      y += rowHeight;
    }
    y += gap;
  }
  const height = y + bottom;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" font-family="sans-serif" font-size="12">`,
    '<title>How many times as fast bitacora is as other programs</title>',
    `<style>${style}</style>`,
    `<rect class="page" x="0.5" y="0.5" width="${width - 1}" height="${height - 1}" rx="6"/>`,
    text('← the other is better', { x: xOf(1) - 10, y: 22, anchor: 'end', kind: 'quiet' }),
    text('bitacora is better →', { x: xOf(1) + 10, y: 22, kind: 'quiet' }),
    ...ticks.map((tick) => text(String(tick), { x: xOf(tick), y: top - 8, anchor: 'middle', kind: 'quiet' })),
    ...parts,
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

function barSvg({ name, ratio, label }: Bar, y: number, xOf: (ratio: number) => number): string {
  const one = xOf(1);
  const end = xOf(ratio);
  const isAbove = ratio >= 1;
  const baseline = y + barHeight - 2;
  return [
    text(name, { x: left, y: baseline, anchor: 'end' }),
    `<rect class="${isAbove ? 'above' : 'below'}" x="${Math.min(one, end)}" y="${y}" width="${tenths(Math.abs(end - one))}" height="${barHeight}"/>`,
    text(label, { x: isAbove ? end + 5 : end - 5, y: baseline, anchor: isAbove ? 'start' : 'end' }),
  ].join('\n');
}

interface TextPlace {
  readonly x: number;
  readonly y: number;
  readonly anchor?: 'start' | 'middle' | 'end';
  readonly weight?: 'bold';
  readonly kind?: 'quiet';
}

function text(content: string, { x, y, anchor = 'start', weight, kind }: TextPlace): string {
  const attributes = [
    `x="${tenths(x)}" y="${y}" text-anchor="${anchor}"`,
    ...(weight === undefined ? [] : [`font-weight="${weight}"`]),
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
