// Puts an HTTP server under the load of wrk.
import { ok } from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { runWell } from '../../test/support/conformance/program.ts';
import type { Load, LoadReport, Stage } from '../stage.ts';
import type { HttpRequest } from './http-request.ts';
import { requireProgram } from './peers.ts';

export const connections = 64;
const script = fileURLToPath(new URL('wrk.lua', import.meta.url));
const program = { name: 'wrk', file: 'wrk', variable: 'WRK', howToGet: 'apt-get install wrk' };
const patienceSeconds = 30;
/** A rate leaves out this time at the start, in which the connections open. */
const leadMs = 100;
const tlsLeadMs = 400;

export interface Wrk {
  readonly load: Load;
  /** Sends requests at a fixed rate for a second. Returns the time of each, from when it was due. */
  latenciesMs(perSecond: number): Promise<number[]>;
}

/** The requests must have equal lengths. A status of 400 or above fails a run, and so does a broken connection. */
export async function prepareWrk(
  stage: Stage,
  url: string,
  requests: readonly HttpRequest[],
  open = connections,
): Promise<Wrk> {
  const path = await requireProgram(stage, program);
  const texts = requests.map(textOf);
  ok(new Set(texts.map(({ length }) => length)).size === 1, 'the requests for wrk differ in length');
  const file = stage.file(randomUUID(), texts.join(''));
  const run = async (
    threads: number,
    seconds: number,
    settings: NodeJS.ProcessEnv,
    report: LoadReport = {},
  ): Promise<number[]> => {
    const env = {
      REQUEST_FILE: file,
      REQUEST_BYTES: String(texts[0]!.length),
      THREADS: String(threads),
      THREAD_REQUESTS: String(Math.floor(texts.length / threads)),
      ...settings,
    };
    const flags = ['-t', threads, '-c', open, '-d', seconds, '--timeout', patienceSeconds, '-s', script, url];
    const { stdout, stderr } = await runWell(path, flags.map(String), { env });
    const [summary, ...results] = stdout.split('\nresult ');
    if (results.length === 0 || /Non-2xx|Socket errors/.test(summary!)) {
      throw new Error(`wrk has met errors with requests such as this:\n${texts[0]}\n${summary}\n${stderr}`);
    }
    report.requests = Number(/(\d+) requests in/.exec(summary!)?.[1]);
    return results.map(Number);
  };
  const LEAD_MS = String(url.startsWith('https:') ? tlsLeadMs : leadMs);
  return {
    load: async (durationMs, report) =>
      (await run(1, patienceSeconds, { LEAD_MS, DURATION_MS: String(durationMs) }, report))[0]!,
    latenciesMs: (perSecond) => run(open, 1, { DURATION_MS: '1000', PERIOD_MS: String((1_000 * open) / perSecond) }),
  };
}

function textOf({ method, path, headers, body }: HttpRequest): string {
  const all = { Host: '127.0.0.1', ...headers, ...(body !== undefined && { 'Content-Length': body.length }) };
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
  return `${method} ${path} HTTP/1.1\r\n${lines.join('')}\r\n${body ?? ''}`;
}
