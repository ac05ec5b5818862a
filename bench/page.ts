// Writes docs/BENCHMARKS.md and its picture from results.json, which holds every round of the published figures.
import { readFileSync, writeFileSync } from 'node:fs';
import { pageUrl, withGenerated } from '../tools/write-docs.ts';
import { type Bar, barChart } from './bar-chart.ts';
import type { Benchmark } from './benchmarks/all.ts';
import { amountOf, type Figure, inDigits, median, type Result, withFastestPeer } from './figures.ts';

/** The latest result of each benchmark, by its name. */
export type Results = Readonly<Record<string, Result>>;
type Listed = Pick<Benchmark, 'name' | 'isLarge'>;

const resultsUrl = new URL('results.json', import.meta.url);
const tableHead = ['| what | bitacora | fastest peer | its figure | ratio | benchmark |', '|---|--:|---|--:|--:|---|'];

export function readResults(): Results {
  return JSON.parse(readFileSync(resultsUrl, 'utf8'));
}

/** Replaces one benchmark's result in results.json, on the page and in the picture. */
export function publish(benchmarks: readonly Listed[], name: string, result: Result): void {
  writeFileSync(resultsUrl, asJson({ ...readResults(), [name]: result }));
  // The file has rounded numbers, and the page must follow from the file.
  const results = readResults();
  const page = pageUrl('docs/BENCHMARKS.md');
  writeFileSync(page, pageWith(readFileSync(page, 'utf8'), benchmarks, results));
  writeFileSync(pageUrl('docs/benchmarks.svg'), barChart(barsOf(benchmarks, results)));
}

/** Rounds the numbers, and puts each list of them on one line, as the formatter wants it. */
function asJson(results: Results): string {
  const rounded = (_: string, value: unknown) => (typeof value === 'number' ? Number(value.toPrecision(4)) : value);
  const text = JSON.stringify(results, rounded, 2);
  return `${text.replace(/\[[\d\s.,]+\]/g, (list) => `[${JSON.parse(list).join(', ')}]`)}\n`;
}

/** Fills the generated parts of the page. The part of a large benchmark stays as it is until that has a result. */
export function pageWith(page: string, benchmarks: readonly Listed[], results: Results): string {
  const usual = benchmarks.filter(({ isLarge }) => !isLarge).map(({ name }) => name);
  let text = withGenerated(page, 'Measured:', partOf(usual, results));
  const times = benchmarks.flatMap(({ name }) => (name in results ? timeRowsOf(name, results[name]!) : []));
  text = withGenerated(text, 'Processor time:', [...tableHead, ...times].join('\n'));
  for (const { name, isLarge } of benchmarks) {
    if (!(name in results)) continue;
    text = withGenerated(text, `All programs of ${name}:`, allProgramsOf(results[name]!));
    if (isLarge) text = withGenerated(text, `Measured by ${name}:`, partOf([name], results));
  }
  return text;
}

function partOf(names: readonly string[], results: Results): string {
  const measured = names.filter((name) => name in results);
  const missing = names.filter((name) => !(name in results));
  const table = [...tableHead, ...measured.flatMap((name) => rowsOf(name, results[name]!))].join('\n');
  return [
    ...(measured.length > 0 ? [table, captionOf(measured, results)] : []),
    ...(missing.length > 0 ? [`These benchmarks have no figures yet: ${inCode(missing)}.`] : []),
  ].join('\n\n');
}

export function rowsOf(name: string, { figures }: Result): string[] {
  return figures.map((figure) => `| ${[figure.what, ...cellsOf(figure), inCode([name])].join(' | ')} |`);
}

/** Returns a row with the processor time for a key, for each figure that has one. */
export function timeRowsOf(name: string, result: Result): string[] {
  const figures = result.figures.flatMap(({ what, processorUs: rounds }): Figure[] =>
    rounds === undefined ? [] : [{ what, unit: 'µs', rounds }],
  );
  return rowsOf(name, { ...result, figures });
}

function cellsOf(figure: Figure): string[] {
  const { rounds, unit } = figure;
  const ours = amountOf(rounds.bitacora, unit);
  const comparison = withFastestPeer(figure);
  if (comparison === undefined) {
    return [ours + rangeOf(rounds.bitacora, (value) => amountOf([value], unit)), '', '', ''];
  }
  const { peer, ratios } = comparison;
  return [ours, peer, amountOf(rounds[peer]!, unit), `**${inDigits(median(ratios))}**${rangeOf(ratios, inDigits)}`];
}

/** Returns a table with a column for each baseline and each peer, which has its figure and bitacora's ratio to it. */
export function allProgramsOf({ figures }: Result): string {
  const others = figures.flatMap(({ rounds, baselines }) => Object.keys({ ...baselines, ...rounds }));
  const programs = [...new Set(['bitacora', ...others])];
  const cellOf = (figure: Figure, program: string): string => {
    const values = figure.rounds[program] ?? figure.baselines?.[program];
    if (values === undefined) return '';
    const comparison = withFastestPeer({ ...figure, rounds: { bitacora: figure.rounds.bitacora, [program]: values } });
    return amountOf(values, figure.unit) + (comparison ? ` (**${median(comparison.ratios).toFixed(2)}**)` : '');
  };
  const rows = [
    ['what', ...programs],
    ['---', ...programs.map(() => '--:')],
    ...figures.map((figure) => [figure.what, ...programs.map((program) => cellOf(figure, program))]),
  ];
  return rows.map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

function rangeOf(values: readonly number[], format: (value: number) => string): string {
  return values.length > 1 ? ` (${format(Math.min(...values))} – ${format(Math.max(...values))})` : '';
}

/** Says where and when the figures were measured. If they stem from several builds or days, it names each. */
function captionOf(names: readonly string[], results: Results): string {
  const all = names.map((name) => results[name]!);
  const runOf = ({ date, build }: Result): string => `on ${date} with bitacora ${build}`;
  const runs = [...new Set(all.map(runOf))];
  const namesIn = (run: string): string => inCode(names.filter((name) => runOf(results[name]!) === run));
  const when = runs.map((run) => (runs.length === 1 ? run : `${run} for ${namesIn(run)}`)).join('; ');
  const programs = new Set(all.flatMap(({ versions }) => Object.entries(versions).map((pair) => pair.join(' '))));
  const machines = [...new Set(all.map(({ machine }) => machine))];
  const minutes = Math.ceil(all.reduce((sum, { seconds }) => sum + seconds, 0) / 60);
  return [
    `Measured ${when}, in ${minutes} ${minutes === 1 ? 'minute' : 'minutes'}.`,
    ...machines.map((machine) => {
      const own =
        machines.length === 1 ? '' : ` of ${inCode(names.filter((name) => results[name]!.machine === machine))}`;
      return `The machine${own} has ${machine}.`;
    }),
    `The other programs are ${[...programs].join(', ')}.`,
  ].join('\n');
}

function inCode(names: readonly string[]): string {
  return names.map((name) => `\`${name}\``).join(', ');
}

/** Returns a bar for each figure of the main table that has a peer. */
export function barsOf(benchmarks: readonly Listed[], results: Results): Bar[] {
  const figures = benchmarks.flatMap(({ name, isLarge }) => (isLarge ? [] : (results[name]?.figures ?? [])));
  return figures.flatMap((figure) => {
    const comparison = withFastestPeer(figure);
    if (comparison === undefined) return [];
    const ratio = median(comparison.ratios);
    return { name: figure.what.replaceAll('`', ''), peer: comparison.peer, ratio, label: inDigits(ratio) };
  });
}
