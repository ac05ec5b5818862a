// Prepares the loads that read and write single keys.
import { ok } from 'node:assert/strict';
import { randomBytes, randomUUID } from 'node:crypto';
import type { Load, Stage } from '../stage.ts';
import { type HttpRequest, send } from './http-request.ts';
import type { HttpStore } from './http-stores.ts';
import { keyAt, valueAt } from './keys.ts';
import { redisBenchmark } from './redis.ts';
import { connections, prepareWrk, type Wrk } from './wrk.ts';

const keys = 100 * connections;

const requestMakers = {
  put: (store: HttpStore, i: number) => store.put(keyAt(i), valueAt(i)),
  get: (store: HttpStore, i: number) => store.get(keyAt(i)),
  proxiedGet: (store: HttpStore, i: number) => withHeaders(store.get(keyAt(i)), proxyHeaders()),
  conditionalPut: (store: HttpStore, i: number) => withHeaders(store.put(keyAt(i), valueAt(i)), { 'If-Match': '*' }),
};

export type Work = keyof typeof requestMakers;

function withHeaders(request: HttpRequest, headers: Record<string, string>): HttpRequest {
  return { ...request, headers: { ...request.headers, ...headers } };
}

function proxyHeaders(): Record<string, string> {
  const hex = (bytes: number): string => randomBytes(bytes).toString('hex');
  return {
    traceparent: `00-${hex(16)}-${hex(8)}-01`,
    'X-Request-Id': randomUUID(),
    Via: `1.1 proxy-${hex(1)}`,
    Cookie: `session=${hex(16)}`,
  };
}

export function httpWork(stage: Stage, store: HttpStore, work: Work): Promise<Wrk> {
  const requests = Array.from({ length: stage.size(keys) }, (_, i) => requestMakers[work](store, i));
  return prepareWrk(stage, store.url, requests);
}

/** Returns a load of `SET` without a pipeline, on other keys than those of `httpWork`. */
export function setLoad(stage: Stage, port: number, flags: readonly string[] = []): Promise<Load> {
  const words = [...flags, 'SET', 'set__rand_int__', valueAt(0)];
  return redisBenchmark(stage, port, {
    words,
    keys: stage.size(keys),
    connections,
    pipeline: 1,
    roughPerSecond: 8_000,
  });
}

/** Gives each key a value that differs from the one that the loads write. */
export async function fill(stage: Stage, store: HttpStore): Promise<void> {
  const write = async (first: number): Promise<void> => {
    for (let i = first; i < stage.size(keys); i += connections) await send(store, store.put(keyAt(i), valueAt(keys)));
  };
  await Promise.all(Array.from({ length: connections }, (_, first) => write(first)));
}

/** Checks that a sample of the keys has the values that the loads write. */
export async function checkWritten(store: HttpStore): Promise<void> {
  // wrk only inspects its first request, and does not send it.
  for (let i = 1; i < connections; i += 1) {
    const answer = await send(store, requestMakers.proxiedGet(store, i));
    ok(answer.includes(store.encode?.(valueAt(i)) ?? valueAt(i)), `${keyAt(i)} has a wrong value: ${answer}`);
  }
}
