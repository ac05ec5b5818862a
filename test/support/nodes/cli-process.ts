import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { PassThrough, Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';

export const program = fileURLToPath(new URL('../../../dist/cli.js', import.meta.url));

/** A pipe delivers its input in pieces of this size. */
const pipeBytes = 65_536;

export interface CliResult {
  /** null when a signal ended it. */
  readonly code: number | null;
  readonly stdout: Buffer;
  readonly stderr: string;
}

function environmentOf(kafka: { brokerList: string }, own: Record<string, string>): NodeJS.ProcessEnv {
  const { PATH, HOME } = process.env;
  return { PATH, HOME, BROKER_LIST: kafka.brokerList, ...own };
}

/**
 * The built command line as a process of its own, for tests of signals, pipes and the built program. Other tests call
 * `runCli`.
 */
export class CliProcess {
  readonly child: ChildProcess;
  readonly #stdout: Buffer[] = [];
  readonly #stderr: Buffer[] = [];
  readonly #closed: Promise<unknown>;
  #onOutput: () => void = () => {};

  constructor(
    kafka: { brokerList: string },
    argv: readonly string[],
    environment: Record<string, string> = {},
    built: readonly string[] = [program],
  ) {
    const env = environmentOf(kafka, environment);
    this.child = spawn(process.execPath, [...built, ...argv], { env, stdio: ['pipe', 'pipe', 'pipe'] });
    this.child.stdout!.on('data', (chunk: Buffer) => {
      this.#stdout.push(chunk);
      this.#onOutput();
    });
    this.child.stderr!.on('data', (chunk: Buffer) => {
      this.#stderr.push(chunk);
      this.#onOutput();
    });
    // It may end before it has read its input.
    this.child.stdin!.on('error', () => undefined);
    this.#closed = once(this.child, 'close');
  }

  get stdout(): string {
    return Buffer.concat(this.#stdout).toString();
  }

  /** Resolves once either output holds `text`; rejects when the process ends before. */
  async shows(text: string): Promise<void> {
    let hasEnded = false;
    const ended = this.#closed.then(() => {
      hasEnded = true;
    });
    while (!this.stdout.includes(text) && !this.stderr.includes(text)) {
      if (hasEnded) throw new Error(`it ended without ${JSON.stringify(text)}:\n${this.stdout}\n${this.stderr}`);
      const more = new Promise<void>((resolve) => {
        this.#onOutput = resolve;
      });
      await Promise.race([more, ended]);
    }
  }

  /** Resolves when it has ended and all it printed has been read. */
  async result(): Promise<CliResult> {
    await this.#closed;
    return { code: this.child.exitCode, stdout: Buffer.concat(this.#stdout), stderr: this.stderr };
  }

  get stderr(): string {
    return Buffer.concat(this.#stderr).toString();
  }
}

/** The modules that run the commands of some version. */
export type CliModules = readonly [
  typeof import('../../../src/cli/commands.ts'),
  typeof import('../../../src/cli/dispatch.ts'),
  typeof import('../../../src/cli/print/output.ts'),
];

/**
 * Runs a command to its end in this process, which takes a small part of the time that a new process needs to start.
 */
export async function runCli(
  kafka: { brokerList: string },
  argv: readonly string[],
  input: string | Buffer = '',
  environment: Record<string, string> = {},
): Promise<CliResult> {
  return dispatchIn(await cliModules(), argv, environmentOf(kafka, environment), input);
}

/** The commands change kafkajs when they are loaded, so only files that call this function load them. */
export function cliModules(): Promise<CliModules> {
  return Promise.all([
    import('../../../src/cli/commands.ts'),
    import('../../../src/cli/dispatch.ts'),
    import('../../../src/cli/print/output.ts'),
  ]);
}

/** Connects a test to a command that runs until it is interrupted. */
interface Interaction {
  readonly signal?: AbortSignal;
  readonly onOutput?: (text: string) => void;
}

/** Does what src/cli.ts does, with buffers in place of the standard streams. */
export async function dispatchIn(
  [{ commands }, { dispatch }, { Output }]: CliModules,
  argv: readonly string[],
  environment: NodeJS.ProcessEnv,
  input: string | Buffer = '',
  { signal, onOutput }: Interaction = {},
): Promise<CliResult> {
  const chunks: Buffer[] = [];
  const stdout = new Writable({
    write(chunk: Buffer, _encoding, done) {
      chunks.push(Buffer.from(chunk));
      if (chunk.length > 0) onOutput?.(chunk.toString());
      done();
    },
  });
  const stdin = new PassThrough();
  const bytes = Buffer.from(input);
  for (let at = 0; at < bytes.length; at += pipeBytes) stdin.write(bytes.subarray(at, at + pipeBytes));
  let stderr = '';
  const output = new Output(stdout);
  const code = await dispatch(commands, argv, {
    environment,
    stdin: stdin.end(),
    output,
    note: (line) => {
      stderr += `${line}\n`;
    },
    interrupted: () => signal ?? new AbortController().signal,
  });
  await output.flush();
  return { code, stdout: Buffer.concat(chunks), stderr };
}

/** The standard output of a command that must succeed. */
export async function outputOf(
  kafka: { brokerList: string },
  argv: readonly string[],
  input: string | Buffer = '',
): Promise<string> {
  const { code, stdout, stderr } = await runCli(kafka, argv, input);
  if (code !== 0) throw new Error(`bitacora ${argv.join(' ')} ended with ${code}: ${stderr}`);
  return stdout.toString();
}

/** The one line on stderr of a command that must fail with exit code 1 and print nothing else. */
export async function failureOf(
  kafka: { brokerList: string },
  argv: readonly string[],
  input: string | Buffer = '',
): Promise<string> {
  const { code, stdout, stderr } = await runCli(kafka, argv, input);
  const lines = stderr.trimEnd().split('\n');
  if (code !== 1 || lines.length !== 1 || stdout.length > 0) {
    throw new Error(`bitacora ${argv.join(' ')} ended with ${code}:\n${stdout}\n${stderr}`);
  }
  return lines[0]!;
}
