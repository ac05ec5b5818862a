import { BitacoraError } from '../../runtime/errors.ts';
import { KeyRun, keyStates } from '../../store/key-run.ts';
import { keyBytesMax } from '../../table/key-limits.ts';
import type { Asked, Reading } from '../../table/table.ts';
import { hashType, isHash } from './data/hash-record.ts';
import { asterisk, incomplete, Lines, other } from './lines.ts';
import type { ReplyWriter } from './reply-writer.ts';
import type { Version } from './resp.ts';
import type { Session } from './session.ts';

/** `parse` takes no further command once the commands have this many keys. The last command may exceed the limit. */
export const runKeysMax = 1_024;
/** The most bytes of values that are answered together. An MGET with more runs by itself, as other commands do. */
export const runBytesMax = 1024 * 1024;
const commandKeysMax = 4_096;
const { unknown, found, absent, unusual } = keyStates;
/** An addition to `keyStates`: a peer has sent the key's value. */
const elsewhere = 255;

/**
 * Parses the consecutive GETs and MGETs at the start of some input, so that their keys can be looked up together, as a
 * *run*. The run ends before any unusual command. That command is left to the general parser and runs by itself, which
 * is also how most errors are reported.
 */
export class ReadCommands {
  readonly keys = new KeyRun();
  count = 0;
  /** Whether parsing stopped at the end of the input, either between commands or inside a possible GET or MGET. */
  isOpen = false;
  /** For each command, the total bytes and the total keys of all commands up to and including that one. */
  readonly byteEnds = new Int32Array(runKeysMax);
  readonly keyEnds = new Int32Array(runKeysMax);
  /** Has 1 for each MGET, and 0 for each GET. */
  readonly areMany = new Uint8Array(runKeysMax);
  readonly #lines = new Lines();

  /** Parses commands from `bytes[start, end)` until they have `keysMax` keys. No key is longer than `lengthMax`. */
  parse(bytes: Buffer, start: number, end: number, keysMax = runKeysMax, lengthMax = keyBytesMax): void {
    const { keys } = this;
    keys.begin(bytes);
    this.count = 0;
    this.isOpen = false;
    for (let at = start, before = 0; before < keysMax; before = keys.count) {
      at = this.#command(bytes, at, end, lengthMax);
      if (at < 0) {
        keys.count = before;
        this.isOpen = at === incomplete;
        return;
      }
      this.byteEnds[this.count] = at - start;
      this.keyEnds[this.count++] = keys.count;
    }
  }

  /** Returns the index of a command's first key, which is also the number of keys before it. */
  firstKeyOf(command: number): number {
    return command === 0 ? 0 : this.keyEnds[command - 1]!;
  }

  /** Returns the number of bytes that the first `count` commands take. */
  bytesOf(count: number): number {
    return count === 0 ? 0 : this.byteEnds[count - 1]!;
  }

  /** Returns the index of the first command, from `from` on, that has a key in the state `unusual`, or else `count`. */
  usualEnd(from: number): number {
    const { states, count } = this.keys;
    const key = states.subarray(0, count).indexOf(unusual, this.firstKeyOf(from));
    let end = from;
    while (end < this.count && (key < 0 || this.keyEnds[end]! <= key)) end += 1;
    return end;
  }

  /**
   * Writes replies until it reaches a command that the look-up of `keys` has not settled, and returns how many it
   * wrote. Without the protocol's `version`, it also stops at a command with a missing value. `around` is called for
   * each command, and must either call `write` or return false to stop.
   */
  answer(
    replies: ReplyWriter,
    version: Version | undefined,
    around?: (command: number, write: () => void) => boolean,
  ): number {
    let valueBytes = 0;
    for (let command = 0; command < this.count; command += 1) {
      const bytes = this.#valueBytesOf(command, version !== undefined);
      if (bytes < 0 || (valueBytes + bytes > runBytesMax && (command > 0 || this.areMany[0] === 1))) return command;
      valueBytes += bytes;
      if (around === undefined) this.#write(command, replies, version!);
      else if (!this.#writeIn(around, command, replies, version!)) return command;
    }
    return this.count;
  }

  /**
   * Writes replies as `answer` does, but uses the peers' results in `asked` for keys of which memory has no record. If
   * a result is an error, the command gets the first such error as its reply. Returns how many replies it wrote.
   */
  answerWith(asked: Asked, replies: ReplyWriter, session: Pick<Session, 'version' | 'replyTo'>): number {
    const { states, references } = this.keys;
    let valueBytes = 0;
    for (let command = 0; command < this.count; command += 1) {
      let failure: BitacoraError | undefined;
      const isBatch = this.keyEnds[command]! - this.firstKeyOf(command) > 1;
      for (let i = this.firstKeyOf(command); i < this.keyEnds[command]!; i += 1) {
        // Prefer a peer's result to `absent` if memory has no record of the key. The table reports such a key as absent
        // when it can ask no peer now, but a result that has already arrived still counts.
        if (states[i] === absent && references[i] === 0 && asked[i] !== undefined) states[i] = unknown;
        const reading = states[i] === unknown ? asked[i] : undefined;
        if (reading instanceof BitacoraError) failure ??= reading;
        // Leave the command to the general read, which finds a node that has all its keys at one moment.
        else if (isBatch && reading?.mayBeTorn) return command;
        else if (reading !== undefined && !isHash(reading.found)) states[i] = reading.found ? elsewhere : absent;
      }
      const bytes = failure ? 0 : this.#valueBytesOf(command, true);
      // Stop at values that are too large. The command then runs by itself, which allows larger ones.
      if (bytes < 0 || valueBytes + bytes > runBytesMax || failure?.code === 'answer_too_large') return command;
      valueBytes += bytes;
      if (failure) replies.put(session.replyTo(failure), session.version);
      else this.#write(command, replies, session.version, asked);
    }
    return this.count;
  }

  /**
   * Writes a command's reply through `around`. This is a separate method, because a closure in the loop of `answer`
   * would allocate in every iteration, even in those that do not create the closure.
   */
  #writeIn(
    around: (command: number, write: () => void) => boolean,
    command: number,
    replies: ReplyWriter,
    version: Version,
  ): boolean {
    return around(command, () => this.#write(command, replies, version));
  }

  /** Returns the total size of a command's values, or -1 if the command cannot be answered from the look-up. */
  #valueBytesOf(command: number, mayLack: boolean): number {
    const { states, valueLengths, areTyped } = this.keys;
    let bytes = 0;
    for (let i = this.firstKeyOf(command); i < this.keyEnds[command]!; i += 1) {
      const isString = states[i] === found && !(areTyped[i] === 1 && this.keys.entry(i).isOfType(hashType));
      if (isString) bytes += valueLengths[i]!;
      else if (!mayLack || (states[i] !== absent && states[i] !== elsewhere)) return -1;
    }
    return bytes;
  }

  #write(command: number, replies: ReplyWriter, version: Version, asked?: Asked): void {
    const { keys } = this;
    const first = this.firstKeyOf(command);
    const end = this.keyEnds[command]!;
    if (this.areMany[command] === 1) replies.putText(`*${end - first}\r\n`);
    for (let i = first; i < end; i += 1) {
      if (keys.states[i] === found) replies.putValue(keys, i);
      else replies.put(keys.states[i] === elsewhere ? (asked![i] as Reading).found!.latin1 : null, version);
    }
  }

  /** Parses the command at `start`, and adds its keys to `keys`. Returns its end, or `other` or `incomplete`. */
  #command(bytes: Buffer, start: number, end: number, lengthMax: number): number {
    const lines = this.#lines;
    let at = lines.line(bytes, start, end, asterisk);
    const count = lines.number - 1;
    if (at >= 0 && (count < 1 || count > commandKeysMax)) return other;
    at = lines.argument(bytes, at, end, 'mget'.length);
    if (at < 0) return at;
    const isMany = lines.isWord(bytes, at, 'mget');
    if (!isMany && !(count === 1 && lines.isWord(bytes, at, 'get'))) return other;
    for (let i = 0; i < count; i += 1) {
      at = lines.argument(bytes, at, end, lengthMax);
      if (at < 0 || lines.number === 0) return at < 0 ? at : other;
      this.keys.add(at - 2 - lines.number, at - 2);
    }
    this.areMany[this.count] = Number(isMany);
    return at;
  }
}
