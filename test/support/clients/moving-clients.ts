import { setTimeout as sleep } from 'node:timers/promises';

/** A value is a count and the id of the topic that it was written to, so no two writes of a key are alike. */
export const countValue = (count: number, topicId: string): string => `${count} ${topicId}`;
export const countIn = (value: string): number => Number.parseInt(value, 10);

/** The version of a key as a client keeps it. It has no timestamp, so only the topic's id protects it. */
export interface Held {
  readonly partition: number;
  readonly offset: number;
  readonly topicId: string;
  readonly value: string;
}

interface Answer {
  readonly status: number;
  readonly topicId: string;
  readonly position: string;
  readonly body: Omit<Held, 'topicId'>;
}

const pauseMs = 10;

/**
 * Clients that go on while their table moves to another Kafka. Each key has a writer that counts with conditional
 * writes and a reader with a session, and one watch follows all keys. They speak HTTP as the manual describes it.
 */
export class MovingClients {
  /** The nodes to which requests go in turn. */
  urls: readonly string[];
  /** The values that each key was written with successfully, in their order. */
  readonly acknowledged = new Map<string, string[]>();
  readonly held = new Map<string, Held>();
  readonly watched = new Map<string, string>();
  /** How often a client was told that its topic is gone. */
  readonly refusals = { reads: 0, writes: 0, watches: 0 };
  /** The answers that no client may get. */
  readonly wrong: string[] = [];
  readonly #ending = new AbortController();
  readonly #running: Promise<unknown>;
  #turn = 0;

  constructor(keys: readonly string[], urls: readonly string[]) {
    this.urls = urls;
    const steps = [...keys.flatMap((key) => [this.#writer(key), this.#reader(key)]), this.#watcher()];
    this.#running = Promise.all(steps.map((step) => this.#repeat(step)));
  }

  async stop(): Promise<void> {
    this.#ending.abort();
    await this.#running;
  }

  async #repeat(step: () => Promise<void>): Promise<void> {
    for (; !this.#ending.signal.aborted; await sleep(pauseMs)) {
      await step().catch((error: Error) => {
        // `fetch` rejects with these if a node is away, or if the clients stop.
        if (!/^(fetch failed|terminated|This operation was aborted)$/.test(error.message)) this.wrong.push(`${error}`);
      });
    }
  }

  #fetch(path: string, init: RequestInit): Promise<Response> {
    this.#turn += 1;
    return fetch(`${this.urls[this.#turn % this.urls.length]}${path}`, init);
  }

  /** Sends a request. If it names a topic, the answer must be about that topic, or else be `refusal`. */
  async #ask(path: string, init: RequestInit, sentId?: string, refusal?: number): Promise<Answer> {
    const headers = { ...init.headers, ...(sentId !== undefined && { 'bitacora-topic-id': sentId }) };
    const response = await this.#fetch(path, { ...init, headers });
    const { status } = response;
    const topicId = response.headers.get('bitacora-topic-id') ?? '';
    const body = (await response.json()) as Answer['body'];
    const isRefused = status === refusal || status === 403 || status >= 500;
    if (sentId !== undefined && topicId !== sentId && !isRefused) {
      this.wrong.push(`${path} for topic ${sentId} got ${status} from topic ${topicId}: ${JSON.stringify(body)}`);
    }
    return { status, topicId, position: response.headers.get('bitacora-position') ?? '', body };
  }

  #writer(key: string): () => Promise<void> {
    const acknowledged: string[] = [];
    this.acknowledged.set(key, acknowledged);
    return async () => {
      const held = this.held.get(key);
      if (held === undefined) {
        const { status, topicId, body } = await this.#ask(`/rpc?key=${key}&consistency=linearizable`, {});
        if (status === 200) this.held.set(key, { ...body, topicId });
        return;
      }
      const value = countValue(countIn(held.value) + 1, held.topicId);
      const init = { method: 'PUT', body: value, headers: { 'if-match': `"${held.partition}-${held.offset}"` } };
      const { status, topicId, body } = await this.#ask(`/rpc?key=${key}`, init, held.topicId, 412);
      if (status === 200) {
        acknowledged.push(value);
        this.held.set(key, { ...body, topicId, value });
      }
      if (status !== 412) return;
      if (topicId !== held.topicId) this.refusals.writes += 1;
      this.held.delete(key);
    };
  }

  #reader(key: string): () => Promise<void> {
    let last: Answer | undefined;
    return async () => {
      const init = { headers: last === undefined ? {} : { 'bitacora-position': last.position } };
      const path = `/rpc?key=${key}&consistency=${last === undefined ? 'local' : 'session'}`;
      const answer = await this.#ask(path, init, last?.topicId, 409);
      if (answer.status === 409) {
        this.refusals.reads += 1;
        last = undefined;
      }
      if (answer.status !== 200) return;
      if (last !== undefined && countIn(answer.body.value) < countIn(last.body.value)) {
        this.wrong.push(`the session of ${key} went from ${last.body.value} back to ${answer.body.value}`);
      }
      last = answer;
    };
  }

  #watcher(): () => Promise<void> {
    let lastId: string | undefined;
    return async () => {
      const headers: Record<string, string> = lastId === undefined ? {} : { 'last-event-id': lastId };
      const response = await this.#fetch('/rpc/watch?prefix=count&initial=true', {
        headers,
        signal: this.#ending.signal,
      });
      if (response.status === 410) {
        this.refusals.watches += 1;
        this.watched.clear();
        lastId = undefined;
      }
      if (!response.ok) return response.body?.cancel();
      let rest = '';
      for await (const text of response.body!.pipeThrough(new TextDecoderStream())) {
        const lines = (rest + text).split('\n');
        rest = lines.pop()!;
        for (const line of lines) {
          const { event, id, key, value } = JSON.parse(line);
          lastId = id ?? lastId;
          if (event !== 'put') continue;
          const before = this.watched.get(key) ?? value;
          if (countIn(value) < countIn(before)) this.wrong.push(`the watch went from ${before} back to ${value}`);
          this.watched.set(key, value);
        }
      }
    };
  }
}
