// Writes the figures of the manual and their picture from results.json, which holds every round of them.
import { readFileSync, writeFileSync } from 'node:fs';
import { pageUrl, withGenerated } from '../tools/write-docs.ts';
import { type Bar, barChart } from './bar-chart.ts';
import type { Benchmark } from './benchmarks/all.ts';
import { amountOf, type Figure, inDigits, median, type Result, withFastestPeer } from './figures.ts';
import { headlines } from './headlines.ts';

/** The latest result of each benchmark, by its name. */
export type Results = Readonly<Record<string, Result>>;
type Listed = Pick<Benchmark, 'name' | 'isLarge'>;

const resultsUrl = new URL('results.json', import.meta.url);
const tableHead = ['| what | bitacora | fastest peer | its figure | ratio | benchmark |', '|---|--:|---|--:|--:|---|'];

export function readResults(): Results {
  return JSON.parse(readFileSync(resultsUrl, 'utf8'));
}

/** Replaces one benchmark's result in results.json, on the pages and in the picture. */
export function publish(benchmarks: readonly Listed[], name: string, result: Result): void {
  writeFileSync(resultsUrl, asJson({ ...readResults(), [name]: result }));
  // The file has rounded numbers, and the page must follow from the file.
  for (const [path, text] of Object.entries(filesOf(benchmarks, readResults()))) writeFileSync(pageUrl(path), text);
}

/** Returns the text of each file that shows figures, by its path. */
export function filesOf(benchmarks: readonly Listed[], results: Results): Record<string, string> {
  const textOf = (path: string): string => readFileSync(pageUrl(path), 'utf8');
  const figures = headlinesOf(results);
  const table = [
    '| what | bitacora | peer | its figure | ratio |',
    '|---|--:|---|--:|--:|',
    ...figures.map((figure) => `| ${[figure.what, ...cellsOf(figure)].join(' | ')} |`),
  ].join('\n');
  const caption = captionOf([...new Set(headlines.map(({ benchmark }) => benchmark))], results);
  const all = 'docs/contributors/BENCHMARKS.md';
  return {
    'README.md': withGenerated(textOf('README.md'), 'Ten figures:', table),
    'docs/BENCHMARKS.md': withGenerated(textOf('docs/BENCHMARKS.md'), 'Ten figures:', `${table}\n\n${caption}`),
    'docs/benchmarks.svg': barChart(figures.map(barOf)),
    [all]: pageWith(textOf(all), benchmarks, results),
  };
}

function headlinesOf(results: Results): Figure[] {
  return headlines.map(({ benchmark, what, title }) => {
    const figure = results[benchmark]?.figures.find((each) => each.what === what);
    if (figure === undefined) throw new Error(`${benchmark} has no figure "${what}": correct bench/headlines.ts`);
    return { ...figure, what: title };
  });
}

/** Rounds the numbers, and puts each list of them on one line. */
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

/** Says with what the figures were measured. If they stem from several versions or machines, it names each. */
function captionOf(names: readonly string[], results: Results): string {
  const setupOf = (name: string): string =>
    `bitacora ${results[name]!.build.split(' ')[0]} on ${results[name]!.machine}`;
  const setups = [...new Set(names.map(setupOf))];
  const programs = new Set(
    names.flatMap((name) => Object.entries(results[name]!.versions).map((pair) => pair.join(' '))),
  );
  return [
    ...setups.map((setup) => {
      const own = setups.length === 1 ? '' : `: ${inCode(names.filter((name) => setupOf(name) === setup))}`;
      return `Measured with ${setup}${own}.`;
    }),
    `The other programs are ${[...programs].join(', ')}.`,
  ].join('\n');
}

function inCode(names: readonly string[]): string {
  return names.map((name) => `\`${name}\``).join(', ');
}

function barOf(figure: Figure): Bar {
  const { peer, ratios } = withFastestPeer(figure)!;
  const ratio = median(ratios);
  return { name: figure.what.replaceAll('`', ''), peer, ratio, label: inDigits(ratio) };
}
