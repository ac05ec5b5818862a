import { Duplex } from 'node:stream';

/** One end of a connection without a network, which takes whatever is written to it, as an operating system does. */
class ConnectionEnd extends Duplex {
  other!: ConnectionEnd;
  #hasEnded = false;

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    if (!this.other.destroyed) this.other.push(Buffer.from(chunk));
    done();
  }

  override _final(done: () => void): void {
    this.#sayEnd();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#sayEnd();
    done(error);
  }

  /** As `net.Socket` has it. */
  destroySoon(): void {
    this.end(() => this.destroy());
  }

  /** Does nothing, because a connection without a network is never idle for long. */
  setTimeout(): this {
    return this;
  }

  #sayEnd(): void {
    if (!this.#hasEnded && !this.other.destroyed) this.other.push(null);
    this.#hasEnded = true;
  }
}

/** Both ends of a connection. */
export function duplexPair(): [Duplex, Duplex] {
  const ends = [new ConnectionEnd(), new ConnectionEnd()] as const;
  ends[0].other = ends[1];
  ends[1].other = ends[0];
  return [...ends];
}
