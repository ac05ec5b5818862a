import { setTimeout as sleep } from 'node:timers/promises';
import { Backoff } from '../runtime/clock.ts';
import type { ValuesOf } from '../runtime/options/read-options.ts';
import { NodeError, type NodeRequest, type nodeFlags, openResponse } from './node-request.ts';

/** A connection that is silent for this long counts as lost. A node sends something every 15 s. */
const silenceMsMax = 45_000;
const retryFirstMs = 200;
const retryCapMs = 5_000;

export interface StreamEvents {
  /** Is called when the connection breaks. Failed attempts to reconnect do not call it again. */
  lost(): void | Promise<void>;
}

/**
 * Reads an endless response from a node. It reconnects when the connection breaks, but not if the first attempt fails.
 */
export class NodeStream {
  readonly #flags: ValuesOf<typeof nodeFlags>;
  readonly #stop: AbortSignal;
  readonly #events: StreamEvents;
  #hasConnected = false;

  constructor(flags: ValuesOf<typeof nodeFlags>, stop: AbortSignal, events: StreamEvents) {
    this.#flags = flags;
    this.#stop = stop;
    this.#events = events;
  }

  /**
   * Yields the response's lines that are JSON objects, until `stop` aborts. `request` is called to build the request
   * for each new connection. Before the first successful connection, any error is thrown. After it, only a permanent
   * `NodeError` is thrown, and other errors lead to a reconnect.
   */
  async *lines(request: () => NodeRequest): AsyncGenerator<string, void> {
    const stop = this.#stop;
    const backoff = new Backoff(retryFirstMs, retryCapMs);
    let isLost = false;
    while (!stop.aborted) {
      const attempt = new AbortController();
      const silence = setTimeout(() => attempt.abort(), silenceMsMax);
      try {
        const signal = AbortSignal.any([stop, attempt.signal]);
        const response = await openResponse(this.#flags, { ...request(), signal });
        this.#hasConnected = true;
        isLost = false;
        for await (const lines of linesOf(response)) {
          silence.refresh();
          backoff.reset();
          yield* lines.filter((line) => line.startsWith('{'));
        }
      } catch (error) {
        if (stop.aborted) return;
        if (!this.#hasConnected || (error instanceof NodeError && !error.isPassing)) throw error;
      } finally {
        clearTimeout(silence);
      }
      if (stop.aborted) return;
      if (!isLost) await this.#events.lost();
      isLost = true;
      await sleep(backoff.nextMs(), undefined, { signal: stop }).catch(() => undefined);
    }
  }
}

/** Yields the lines that each piece of a response's body completes. */
export async function* linesOf(response: Response): AsyncGenerator<string[], void> {
  let rest = '';
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    const lines = chunk.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    yield lines;
  }
}
