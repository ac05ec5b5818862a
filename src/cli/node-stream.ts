import { setTimeout as sleep } from 'node:timers/promises';
import { Backoff } from '../runtime/clock.ts';
import type { ValuesOf } from '../runtime/options/read-options.ts';
import { NodeError, type NodeRequest, type nodeFlags, openResponse } from './node-request.ts';

/** A connection that is silent for this long counts as lost. A node sends something every 15 s. */
const silenceMsMax = 45_000;
const retryFirstMs = 200;
const retryCapMs = 5_000;

export interface StreamEvents {
  opened?(response: Response): void;
  /** Called once for each outage. */
  lost(): void | Promise<void>;
}

/** Reads an endless response from a node. It reconnects when the connection breaks, but not if the first attempt fails. */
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
   * Yields the lines that are JSON objects, until `stop` aborts. It calls `request` for each connection. It throws any error of the first attempt,
   * and later only a `NodeError` that is not temporary.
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
        [this.#hasConnected, isLost] = [true, false];
        this.#events.opened?.(response);
        let rest = '';
        for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
          silence.refresh();
          backoff.reset();
          const lines = chunk.split('\n');
          lines[0] = rest + lines[0];
          rest = lines.pop()!;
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
