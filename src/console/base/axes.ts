// The axes of all charts: round values, and round times with labels that fit.

import { edgesOf, stepsOf } from '../rows/timeline/time-counts.ts';
import { h } from './dom.ts';
import { type DisplayZone, dayMs } from './time.ts';

const tickSteps = stepsOf(
  '1s 2s 5s 10s 15s 30s 1m 2m 5m 10m 15m 30m 1h 2h 3h 6h 12h 1d 2d 4d 1w 2w 1mo 2mo 3mo 6mo 1y 2y 5y 10y 25y 50y 100y 250y 1000y',
);
/** A time axis has labels for each of these widths. console.css shows those for the widest one that fits. */
const widthsPx = [240, 360, 480, 720, 1080];
const dayFormat = new Intl.DateTimeFormat('en-US', { timeZone: 'UTC', month: 'short', day: 'numeric' });

/**
 * Returns rising ticks that enclose zero and the values. Their distance is 1, 2 or 5 times a power of ten.
 * @param gapsMax at least 2
 * @param isWhole whether the values count something, so that a tick at a fraction would mean nothing
 */
export function valueTicks(values: number[], gapsMax: number, isWhole = false) {
  const low = Math.min(0, ...values);
  const high = Math.max(0, ...values) || (low < 0 ? 0 : 1);
  const power = 10 ** Math.floor(Math.log10(Math.max(isWhole ? 1 : 0, (high - low) / gapsMax)));
  for (const step of [power, 2 * power, 5 * power, 10 * power, 20 * power]) {
    // The margin keeps a rounding error from adding a tick.
    const first = Math.floor(low / step + 1e-9);
    const length = Math.ceil(high / step - 1e-9) - first + 1;
    if (length <= gapsMax + 1) return Array.from({ length }, (_, at) => Number(((first + at) * step).toPrecision(9)));
  }
  return [low, high];
}

/** Formats a tick like 0.5, 20K or 1E-6. */
export function numberTick(value: number) {
  const isExtreme = value !== 0 && (Math.abs(value) < 0.001 || Math.abs(value) >= 1e15);
  return value.toLocaleString('en', { notation: isExtreme ? 'scientific' : 'compact', maximumSignificantDigits: 3 });
}

export function durationTick(ms: number) {
  return Math.abs(ms) < 1000 ? `${numberTick(ms)} ms` : `${numberTick(ms / 1000)} s`;
}

/** Draws the ticks with their lines. `y` converts a value to its distance from the top, in percent. */
export function valueAxis(ticks: number[], text: (value: number) => string = numberTick) {
  const top = Number(ticks.at(-1));
  const y = (value: number) => (100 * (top - value)) / (top - Number(ticks[0]));
  const lines = ticks.map((value) => h('div', { style: `top:${y(value)}%` }, h('span', value ? text(value) : 0)));
  return { y, view: h('div.scale', { 'aria-hidden': 'true' }, lines) };
}

/**
 * Returns as many round times of the zone as have room for their labels. `share` is a percentage of the width.
 * @param moments the sorted times of the points, or the edges of the bars
 */
export function timeTicks(moments: number[], zone: DisplayZone, widthPx: number) {
  const span = { from: Number(moments[0]), to: Number(moments.at(-1)) };
  const px = (ms: number) => (widthPx * ms) / (span.to - span.from);
  const isMidnight = (ms: number) => zone.wall(ms) % dayMs === 0;
  const leastMs = moments.every(isMidnight) ? dayMs : 0;
  const fitting = tickSteps.find(({ ms, unit }) => ms >= leastMs && px(ms) >= (unit === 's' ? 80 : 58));
  const step = fitting ?? tickSteps.at(-1)!;
  // A clock change can bring two ticks too close together.
  const ticks = edgesOf(span, step, zone).filter(
    (ms, at, all) => ms >= span.from && px(span.to - ms) > 12 && ms - (all[at - 1] ?? -Infinity) > 0.8 * step.ms,
  );
  // Within one day, the first label that has room on its left names that day.
  const dated = ticks.some(isMidnight) ? undefined : ticks.find((ms) => px(ms - span.from) > 16);
  return ticks.map((ms) => {
    const [date = '', time = ''] = zone.parts(ms);
    const day = dayFormat.format(zone.wall(ms));
    let text = `${ms === dated ? `${day} ` : ''}${step.unit === 's' ? time : time.slice(0, 5)}`;
    if (step.unit === 'y' || step.unit === 'mo') text = date.slice(0, step.unit === 'y' ? 4 : 7);
    else if (step.ms >= dayMs || isMidnight(ms)) text = day;
    return { share: (100 * px(ms - span.from)) / widthPx, text };
  });
}

/** Draws the times with their lines. The browser picks the labels by the chart's width, so nothing is measured. */
export function timeAxis(moments: number[], zone: DisplayZone) {
  const sets = widthsPx.map((widthPx) =>
    h(
      'div',
      timeTicks(moments, zone, widthPx).map(({ share, text }) =>
        h('div', { style: `left:${share}%` }, h('span', text)),
      ),
    ),
  );
  return h('div.ticks', { 'aria-hidden': 'true' }, sets);
}
