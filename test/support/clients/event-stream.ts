/** An event of `GET /rpc/watch`, in either format. */
export interface WatchEvent {
  readonly event: string;
  readonly id?: string;
  readonly key?: string;
  readonly value?: string;
  readonly reason?: string;
}

/** A watch over HTTP, read event by event. */
export class EventStream {
  readonly headers: Headers;
  readonly #reader: ReadableStreamDefaultReader<string>;
  readonly #end: string;
  #text = '';

  private constructor({ headers, body }: Response) {
    this.headers = headers;
    this.#reader = body!.pipeThrough(new TextDecoderStream()).getReader();
    this.#end = headers.get('Content-Type') === 'text/event-stream' ? '\n\n' : '\n';
  }

  static async open(
    { port }: { readonly port: number },
    query: string,
    headers: Record<string, string> = {},
  ): Promise<EventStream> {
    const response = await fetch(`http://127.0.0.1:${port}/rpc/watch?${query}`, { headers });
    if (response.status !== 200) throw new Error(`${response.status} ${await response.text()}`);
    return new EventStream(response);
  }

  /** The next event as it was sent; undefined at the end of the stream. */
  async nextText(): Promise<string | undefined> {
    for (;;) {
      const at = this.#text.indexOf(this.#end);
      if (at >= 0) {
        const text = this.#text.slice(0, at);
        this.#text = this.#text.slice(at + this.#end.length);
        return text;
      }
      const { value, done } = await this.#reader.read();
      if (done) return undefined;
      this.#text += value;
    }
  }

  /** The next event of a stream of JSON lines. */
  async next(): Promise<WatchEvent> {
    const text = await this.nextText();
    if (text === undefined) throw new Error('the stream has ended');
    return JSON.parse(text) as WatchEvent;
  }

  async close(): Promise<void> {
    await this.#reader.cancel();
  }
}
