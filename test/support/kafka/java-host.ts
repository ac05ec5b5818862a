import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Ended } from '../conformance/program.ts';
import { briefJvmFlags, javaKafka } from './java.ts';

/** A class with a `main`, by name, or a source file that is compiled and run. */
export type JavaMain = { readonly main: string } | { readonly source: string };

interface Host {
  readonly process: ChildProcessWithoutNullStreams;
  readonly answers: AsyncIterator<string>;
  complaints: string;
}

const hostPath = fileURLToPath(new URL('JavaHost.java', import.meta.url));
const jvmFlags = ['-Xmx768m', ...briefJvmFlags, '-Dfile.encoding=UTF-8'];
const timeoutMs = 120_000;

let host: Promise<Host> | undefined;
let last: Promise<unknown> = Promise.resolve();

/** Runs a program as `tryJava` does; rejects with what it printed when it fails. */
export async function runJava(program: JavaMain, args: readonly string[] = [], stdin = ''): Promise<Ended> {
  const ended = await tryJava(program, args, stdin);
  if (ended.exitCode === 0) return ended;
  const name = 'main' in program ? program.main : program.source;
  throw new Error(`${name} ${args.join(' ')} ended with ${ended.exitCode}\n${ended.stdout}\n${ended.stderr}`);
}

/**
 * Runs a program with Kafka's jars, whatever its exit code. All runs of this process share one JVM, one after the
 * other: starting a JVM takes longer than most programs do. Rejects with `Unavailable` where there is no Java, or no
 * way to get the jars.
 */
export function tryJava(program: JavaMain, args: readonly string[] = [], stdin = ''): Promise<Ended> {
  const run = last.then(() => runNow(program, args, stdin));
  last = run.catch(() => undefined);
  return run;
}

async function runNow(program: JavaMain, args: readonly string[], stdin: string): Promise<Ended> {
  host ??= startHost();
  const started = await host.catch((error: unknown) => {
    host = undefined;
    throw error;
  });
  const { process, answers } = started;
  started.complaints = '';
  process.stdin.write(`${JSON.stringify({ ...program, args, stdin })}\n`);
  const late = setTimeout(() => process.kill('SIGKILL'), timeoutMs);
  const answer = await answers.next();
  clearTimeout(late);
  if (!answer.done) return JSON.parse(answer.value) as Ended;
  host = undefined;
  throw new Error(`${JSON.stringify(program)} did not end within ${timeoutMs} ms, or Java did\n${started.complaints}`);
}

async function startHost(): Promise<Host> {
  const { java, classPath } = await javaKafka();
  const process = spawn(java, [...jvmFlags, '-cp', classPath, hostPath]);
  const started: Host = {
    process,
    answers: createInterface({ input: process.stdout })[Symbol.asyncIterator](),
    complaints: '',
  };
  process.stderr.on('data', (chunk: Buffer) => {
    started.complaints += chunk.toString();
  });
  process.stdin.on('error', () => undefined);
  // It ends when its input does, which is when this process ends; it keeps nobody waiting until then.
  process.unref();
  for (const stream of [process.stdin, process.stdout, process.stderr]) {
    (stream as unknown as { unref(): void }).unref();
  }
  return started;
}
