import { deepStrictEqual } from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { fileURLToPath } from 'node:url';
import type { Client } from '../../src/client/client.ts';
import { ask } from '../../test/support/clients/http-client.ts';
import { runWell } from '../../test/support/conformance/program.ts';
import { bearer } from '../../test/support/fakes/issuer.ts';
import type { NodeProcess } from '../../test/support/nodes/node-process.ts';
import type { Stage } from '../stage.ts';
import { scattered } from './keys.ts';

export const program = fileURLToPath(new URL('../../dist/cli.js', import.meta.url));
export const commandTimeoutMs = 1_800_000;
const checkedRows = 1_000;
/** The agent closes an idle connection before the node does, so that no request meets a closing one. */
const agent = new Agent({ keepAlive: true, timeout: 1_000 });

/** Sends JSON to a node, and returns the JSON of a successful response. */
export async function post<Answer>(node: NodeProcess, path: string, body: object): Promise<Answer> {
  const headers = { 'content-type': 'application/json', ...(node.token !== undefined && bearer(node.token)) };
  const { status, text } = await ask(node, 'POST', path, { headers, body: JSON.stringify(body), agent });
  if (status !== 200) throw new Error(`${path} has answered ${status}: ${text}`);
  return JSON.parse(text);
}

/** Connects the built client, as the package exports it, for as long as the benchmark runs. */
export async function connectClient(
  stage: Stage,
  first: NodeProcess,
  others: readonly NodeProcess[] = [],
): Promise<Client> {
  const { connect }: typeof import('../../src/client/client.ts') = await import(
    import.meta.resolve('bitacora-db/client')
  );
  const { token } = first;
  const nodes = [first, ...others].map(({ avroPort }) => `127.0.0.1:${avroPort}`);
  const client = await connect({ nodes, ...(token !== undefined && { token }) });
  stage.defer(() => client.close());
  return client;
}

/** A node is ready before it has sorted its keys. A scan waits for that. */
export async function whenSorted(node: NodeProcess): Promise<void> {
  await post(node, '/rpc/query', { limit: 1 });
}

export function whenIndexed(node: NodeProcess, indexCount: number): Promise<void> {
  return node.until(async () => {
    const [table] = (await node.tables()) as readonly { indexes?: { state: string }[] }[];
    return table?.indexes?.filter(({ state }) => state === 'ready').length === indexCount;
  });
}

/** Checks that the node's table has this many rows, and compares a sample of them with `recordAt`. */
export async function checkTable(
  node: NodeProcess,
  rows: number,
  recordAt: (index: number) => [string, string],
): Promise<void> {
  deepStrictEqual((await node.tables())[0]?.keys, rows);
  const sample = scattered(checkedRows, rows).map(recordAt);
  const { values } = await post<{ values: { value?: string }[] }>(node, '/rpc/batch', {
    keys: sample.map(([key]) => key),
  });
  deepStrictEqual(
    values.map(({ value }) => value),
    sample.map(([, value]) => value),
  );
}

/** Runs a command of `dist/cli.js` as a process. `nodeFlags` are for Node.js. */
export function command(words: readonly string[], nodeFlags: readonly string[] = []) {
  return runWell(process.execPath, [...nodeFlags, program, ...words], { timeoutMs: commandTimeoutMs });
}

export function linesOf(text: string): string[] {
  return text.split('\n').slice(0, -1);
}

export function residentBytesOf(pid: number): number {
  return 1_024 * Number(/^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]);
}
