import { spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { packageFile } from '../../runtime/package-file.ts';
import { channelFd } from '../channel.ts';

export interface ChildSettings {
  readonly bytesMax: number;
  /** The size of libuv's pool of threads. */
  readonly threads: number;
  /** The node's process id, which lets an operator see whose process this is. */
  readonly nodeId: number;
}

export type ChildEvent =
  /** The watchdog has seen that the child is not stuck. */
  | { readonly kind: 'life' }
  /** The child's main thread has been blocked for `ms` on behalf of `job`, which is -1 if no job caused the wait. */
  | { readonly kind: 'held'; readonly job: number; readonly ms: number }
  | { readonly kind: 'errorOutput'; readonly text: string }
  | { readonly kind: 'ended'; readonly cause: string };

export type ChildOrder = { readonly kind: 'cancel'; readonly job: number } | { readonly kind: 'kill' };

export interface ChildListener {
  /** Is called once with the socket of the child's channel, unless the child could not be started. */
  onChannel(socket: Socket): void;
  onEvent(event: ChildEvent): void;
}

/** Starts a SQL process, and returns the function that gives it orders. */
export type Spawn = (settings: ChildSettings, listener: ChildListener) => (order: ChildOrder) => void;

/**
 * The environment that a child inherits. It is empty, except that Yarn's Plug'n'Play needs NODE_OPTIONS to find the
 * packages.
 */
export const childEnvironment: NodeJS.ProcessEnv = process.versions.pnp
  ? { NODE_OPTIONS: process.env.NODE_OPTIONS }
  : {};

const flags = [
  // Optimizing all of PGlite's WebAssembly would cost seconds of processor time and hundreds of megabytes.
  '--liftoff-only',
  // Buffers count against the heap's limit, so a small heap would be collected in full after every few batches.
  '--initial-old-space-size=128',
];

/** These settings make glibc return freed memory. Otherwise it keeps that of each replaced instance of PGlite. */
const mallocSettings = { MALLOC_MMAP_THRESHOLD_: `${1024 * 1024}`, MALLOC_TRIM_THRESHOLD_: `${2 * 1024 * 1024}` };

/** Starts the SQL process as a child of the calling process. */
export const spawnChild: Spawn = ({ bytesMax, threads, nodeId }, { onChannel, onEvent }) => {
  const file = fileURLToPath(packageFile('dist/sql/child.js'));
  const child = spawn(process.execPath, [...flags, file, `${bytesMax}`, `${nodeId}`], {
    env: { ...childEnvironment, ...mallocSettings, UV_THREADPOOL_SIZE: `${threads}` },
    stdio: ['pipe', 'pipe', 'pipe', 'overlapped'],
  });
  // Writing fails only if the child has ended, which the event "close" reports.
  child.stdin?.on('error', () => {});
  if (child.stdout) {
    createInterface({ input: child.stdout }).on('line', (line) => {
      const [, job, ms] = /^(-?\d+) (\d+)$/.exec(line) ?? [];
      onEvent(job === undefined ? { kind: 'life' } : { kind: 'held', job: Number(job), ms: Number(ms) });
    });
  }
  child.stderr?.setEncoding('utf8').on('data', (text: string) => onEvent({ kind: 'errorOutput', text }));
  child.on('error', ({ message }) => onEvent({ kind: 'ended', cause: message }));
  child.on('close', (code, signal) => onEvent({ kind: 'ended', cause: signal ?? `exit code ${code}` }));
  if (child.pid !== undefined) onChannel(child.stdio[channelFd] as Socket);
  return (order) => void (order.kind === 'kill' ? child.kill('SIGKILL') : child.stdin?.write(`${order.job}\n`));
};
