// Mocha tells test/run.ts about each test file that it has finished, as a line of JSON in a file.
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { relative } from 'node:path';
import type { Runner, Suite } from 'mocha';
import { processorSeconds } from './processes.ts';

export interface Counts {
  passed: number;
  failed: number;
  skipped: number;
}

export interface FileReport extends Counts {
  readonly file: string;
  /** Includes the processes that the tests have started, and shared servers while the file ran. */
  readonly processorSeconds: number;
  readonly wallSeconds: number;
  /** Mocha has run all files. */
  readonly isLast: boolean;
}

export function sumOf(all: readonly Counts[]): Counts {
  const sum = (name: keyof Counts): number => all.reduce((total, counts) => total + counts[name], 0);
  return { passed: sum('passed'), failed: sum('failed'), skipped: sum('skipped') };
}

export function summary({ passed, failed, skipped }: Counts): string {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`;
}

/** Appends a `FileReport` to `path` after each test file, and after each failure, so that a kill cannot hide one. */
export function reportFiles(runner: Runner, path: string): void {
  let file = '(loading the files)';
  let counts = sumOf([]);
  let since = { processorSeconds: 0, wallSeconds: 0 };
  const turnTo = (next: string): void => {
    const now = { processorSeconds: processorSeconds(), wallSeconds: process.uptime() };
    const report: FileReport = {
      file,
      ...counts,
      processorSeconds: now.processorSeconds - since.processorSeconds,
      wallSeconds: now.wallSeconds - since.wallSeconds,
      isLast: next === '',
    };
    appendFileSync(path, `${JSON.stringify(report)}\n`);
    file = next;
    since = now;
    counts = sumOf([]);
  };
  runner.on('pass', () => counts.passed++);
  runner.on('fail', () => {
    counts.failed++;
    turnTo(file);
  });
  runner.on('pending', () => counts.skipped++);
  runner.on('suite', (suite: Suite) => {
    const next = suite.parent?.root && suite.file !== undefined ? relative('.', suite.file) : file;
    if (next !== file) turnTo(next);
  });
  runner.on('end', () => turnTo(''));
}

export function readReports(path: string): FileReport[] {
  // The last piece is empty, or a line that is still being written.
  const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : [];
  return lines.map((line) => JSON.parse(line) as FileReport);
}
