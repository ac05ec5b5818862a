import type { Socket } from 'node:net';
import type { KeyRun } from '../../store/key-run.ts';
import { ReadCommands } from './read-commands.ts';
import { ReplyWriter } from './reply-writer.ts';

export interface ThreadReadsOptions {
  readonly socket: Socket;
  /** Looks up the keys in memory. Keys that only the main thread can answer are left unanswered. */
  find(run: KeyRun): void;
  count(isMany: boolean): void;
}

const waitingBytesMax = 4 * 1024 * 1024;
/** The limit on keys that are looked up together. It is low, because any change of the store restarts all of them. */
const keysMax = 64;
/** The longest incomplete command that is kept until its rest arrives. It is parsed again with each new chunk. */
const begunBytesMax = 4 * 1024;
const commands = new ReadCommands();

/** Answers GET and MGET in a reader thread, if all their keys have values. All else is left to the main thread. */
export class ThreadReads {
  readonly #options: ThreadReadsOptions;
  readonly #replies: ReplyWriter;
  /** The bytes of an incomplete command, kept until the rest arrives. */
  #begun: Buffer | undefined;

  constructor(options: ThreadReadsOptions) {
    this.#options = options;
    this.#replies = new ReplyWriter(options.socket);
  }

  /**
   * Answers the reads at the start of the input. Returns the rest of the input, which the main thread must handle, or
   * undefined if nothing is left. If `mayRespond` is false, it answers nothing and returns the whole input.
   */
  respond(received: Buffer, mayRespond: boolean): Buffer | undefined {
    const { socket, find, count } = this.#options;
    const bytes = this.#begun === undefined ? received : Buffer.concat([this.#begun, received]);
    this.#begun = undefined;
    if (!mayRespond) return bytes;
    let at = 0;
    // Stop if too many replies are unsent. The main thread then gets the rest, and slows the client down.
    while (at < bytes.length && socket.writableLength <= waitingBytesMax) {
      commands.parse(bytes, at, bytes.length, keysMax);
      if (commands.count === 0 && commands.isOpen && bytes.length - at <= begunBytesMax) {
        this.#begun = Buffer.from(bytes.subarray(at));
        at = bytes.length;
      }
      if (commands.count > 0) find(commands.keys);
      // Pass no protocol version, because this thread does not know the client's. Commands with a missing value then go
      // to the main thread, since the version decides how such a value is written.
      const answered = commands.answer(this.#replies, undefined);
      if (answered === 0) break;
      for (let i = 0; i < answered; i += 1) count(commands.areMany[i] === 1);
      at += commands.bytesOf(answered);
    }
    commands.keys.end();
    this.#replies.send();
    return at === bytes.length ? undefined : bytes.subarray(at);
  }
}
