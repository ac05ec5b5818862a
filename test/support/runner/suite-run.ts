import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { type Counts, type FileReport, readReports, sumOf } from './file-reports.ts';

/** The lines of output that are shown for a suite that ended without a list of failures. */
const lastLinesShown = 40;

const isWindows = process.platform === 'win32';
/** The commands of suites are written for a POSIX shell. Git for Windows brings one. */
const shell = isWindows ? 'bash' : true;

export interface Suite {
  /** A shell command, to which the files are appended. */
  readonly command: string;
  /** A suite without files is no run of mocha, and counts as one test. */
  readonly files?: readonly string[];
  /** With `--since`, the suite runs only if one of its files has changed, or a path that begins with one of these. */
  readonly inputs?: readonly string[];
}

export interface Surroundings {
  readonly logFolder: string;
  readonly environment: NodeJS.ProcessEnv;
  /** Ends the running tests, and starts no others. The run then counts as failed. */
  readonly signal: AbortSignal;
  readonly print: (line: string) => void;
}

export interface Outcome extends Counts {
  /** Says what has failed, and why. It is empty if nothing has. */
  readonly failures: string;
  readonly wallSeconds: number;
}

/** One run of a suite, whose output goes to a file. */
export class SuiteRun {
  readonly name: string;
  readonly suite: Suite;
  readonly logPath: string;
  readonly #reportsPath: string;
  #process: ChildProcess | undefined;

  constructor(name: string, suite: Suite, logFolder: string) {
    this.name = name;
    this.suite = suite;
    this.logPath = join(logFolder, `${name}.log`);
    this.#reportsPath = join(logFolder, `${name}.jsonl`);
    rmSync(this.#reportsPath, { force: true });
  }

  get commandLine(): string {
    return [this.suite.command, ...(this.suite.files ?? [])].join(' ');
  }

  get isRunning(): boolean {
    return this.#process !== undefined;
  }

  /** Returns the reports of the files that have finished so far. */
  reports(): FileReport[] {
    return readReports(this.#reportsPath);
  }

  async run(environment: NodeJS.ProcessEnv): Promise<Outcome> {
    const startMs = performance.now();
    const log = openSync(this.logPath, 'w');
    const env = { ...environment, TEST_REPORTS: this.#reportsPath };
    // The suite gets a process group of its own, so that `stop` also ends the nodes that its tests have started.
    this.#process = spawn(this.commandLine, { shell, detached: !isWindows, env, stdio: ['ignore', log, log] });
    closeSync(log);
    const [code, signal] = (await once(this.#process, 'exit')) as [number | null, string | null];
    this.#process = undefined;
    return { ...this.#judge(code ?? signal), wallSeconds: (performance.now() - startMs) / 1_000 };
  }

  stop(): void {
    if (this.#process?.pid !== undefined) process.kill(isWindows ? this.#process.pid : -this.#process.pid, 'SIGKILL');
  }

  removeOutput(): void {
    for (const path of [this.logPath, this.#reportsPath]) rmSync(path, { force: true });
  }

  #judge(end: number | string | null): Omit<Outcome, 'wallSeconds'> {
    const reports = this.reports();
    const counts = this.suite.files === undefined ? { ...sumOf([]), passed: end === 0 ? 1 : 0 } : sumOf(reports);
    const isCutShort = this.suite.files !== undefined && !reports.at(-1)?.isLast;
    let fault: string | undefined;
    if (end !== 0 || counts.failed > 0) fault = `ended with ${end}`;
    else if (isCutShort) fault = 'ended before mocha had run all tests';
    else if (counts.passed + counts.skipped === 0) fault = 'ran no test';
    if (fault === undefined) return { ...counts, failures: '' };

    const output = stripVTControlCharacters(readFileSync(this.logPath, 'utf8')).trimEnd();
    // Mocha ends with a line such as "2 failing", and then describes each failure.
    const listAt = output.search(/^ +\d+ failing$/m);
    const lastLines = output.split('\n').slice(-lastLinesShown).join('\n');
    const failures = listAt >= 0 ? output.slice(listAt) : `The suite ${fault}. Its output ends with:\n${lastLines}`;
    return { ...counts, failed: Math.max(1, counts.failed), failures };
  }
}
