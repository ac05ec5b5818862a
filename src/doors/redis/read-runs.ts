import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { isTracing, tracedCall } from '../../runtime/tracing.ts';
import { keyStates } from '../../store/key-run.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import type { Readings } from '../../table/table.ts';
import { local } from './command.ts';
import { findCommand } from './commands.ts';
import { isHash, wrongType } from './data/hash-record.ts';
import { ReadCommands, runBytesMax, runKeysMax } from './read-commands.ts';
import type { ReplyWriter } from './reply-writer.ts';
import type { RequestReader } from './request-reader.ts';
import type { Reply } from './resp.ts';
import type { Session } from './session.ts';

export interface ReadRunsOptions {
  readonly session: Pick<Session, 'version' | 'tracking' | 'countRequest' | 'replyTo'>;
  readonly reader: RequestReader;
  readonly replies: ReplyWriter;
  /** How often each command was sent, by its index. */
  readonly counts: Float64Array;
  /** Returns the table with the client's present rights, or undefined if the general way has to refuse the client. */
  table(): TableApi | undefined;
  /** Whether the client's user has a limit on requests. */
  isLimited(): boolean;
}

const commands = new ReadCommands();
const served = [findCommand('get')!, findCommand('mget')!] as const;

/** Answers the consecutive GETs and MGETs of one connection together. */
export class ReadRuns {
  readonly #options: ReadRunsOptions;
  /** The size of the next run. It shrinks when a run ends early, so that little is looked up in vain. */
  #keysMax = runKeysMax;
  /** Whether the next command has been tried, and must take the general way. */
  #isNextUnusual = false;

  constructor(options: ReadRunsOptions) {
    this.#options = options;
  }

  /**
   * Answers the reads at the start of the unparsed input, and returns whether there were any that it could answer.
   * Returns a promise if other nodes must be asked, which never rejects. The connection must start nothing meanwhile.
   */
  answer(): boolean | Promise<void> {
    if (this.#isNextUnusual) {
      this.#isNextUnusual = false;
      return false;
    }
    try {
      this.#options.reader.peekReads(commands, this.#keysMax);
      const table = commands.count === 0 ? undefined : this.#options.table();
      return table !== undefined && this.#answerFrom(table);
    } finally {
      commands.keys.end();
    }
  }

  #answerFrom(table: TableApi): boolean | Promise<void> {
    const { session, reader, replies, counts, isLimited } = this.#options;
    const { keys, areMany } = commands;
    table.reads.find(keys);
    // In a table that keeps only rows, a key without a value may be the text of another key.
    if (table.format.keep !== undefined) {
      for (let i = 0; i < keys.count; i += 1) {
        if (keys.states[i] !== keyStates.found) keys.states[i] = keyStates.unusual;
      }
    }
    const isCounted = session.tracking !== undefined || isLimited();
    const answered = commands.answer(replies, session.version, isCounted || isTracing() ? this.#around : undefined);
    for (let i = 0; i < answered; i += 1) counts[served[areMany[i]!]!.index]! += 1;
    reader.skip(commands.bytesOf(answered));
    const first = commands.firstKeyOf(answered);
    const isUnknown =
      answered < commands.count && keys.states.subarray(first, commands.keyEnds[answered]).includes(keyStates.unknown);
    const end = isUnknown && !isCounted ? commands.usualEnd(answered) : answered;
    this.#keysMax = Math.min(runKeysMax, 2 * (end === commands.count ? this.#keysMax : commands.firstKeyOf(end)) + 1);
    return end > answered ? this.#ask(table, answered, end) : answered > 0;
  }

  /** Counts, tracks and traces one command. */
  readonly #around = (command: number, write: () => void): boolean => {
    const { session } = this.#options;
    try {
      session.countRequest();
    } catch {
      // The general way meets the same limit, and reports it.
      return false;
    }
    session.tracking?.begins(keysOf(command, command + 1));
    tracedCall(`redis ${served[commands.areMany[command]!]!.command.name}`, write);
    return true;
  };

  /** Reads the keys of the commands from `from` to `to` in one call, so that their misses go to the peers together. */
  async #ask(table: TableApi, from: number, to: number): Promise<void> {
    const { session, reader, replies, counts } = this.#options;
    const asked = Array.from({ length: to - from }, (_, i) => ({
      served: served[commands.areMany[from + i]!]!,
      bytes: commands.bytesOf(from + i + 1) - commands.bytesOf(from + i),
      keys: commands.firstKeyOf(from + i + 1) - commands.firstKeyOf(from + i),
    }));
    const read = (): Promise<Readings> => table.reads.readMany(keysOf(from, to), local, runBytesMax);
    const readings = await tracedCall(`redis ${asked[0]!.served.command.name}`, read).catch(() => []);
    let at = 0;
    for (const each of asked) {
      const own = readings.slice(at, at + each.keys);
      // The general way reports an error of the whole call, and has room for larger values.
      if (own.length === 0 || own.some((reading) => hasCode(reading, 'answer_too_large'))) break;
      const failure = own.find((reading) => reading instanceof BitacoraError);
      replies.put(failure ? session.replyTo(failure) : replyOf(own, each.served === served[1]), session.version);
      counts[each.served.index]! += 1;
      reader.skip(each.bytes);
      at += each.keys;
    }
    this.#isNextUnusual = at === 0;
    if (at < readings.length || at === 0) this.#keysMax = Math.min(runKeysMax, 2 * at + 1);
  }
}

function keysOf(from: number, to: number): Buffer[] {
  const keys: Buffer[] = [];
  for (let i = commands.firstKeyOf(from); i < commands.firstKeyOf(to); i += 1) keys.push(commands.keys.keyAt(i));
  return keys;
}

function replyOf(readings: Readings, isMany: boolean): Reply {
  const values = readings.map((reading): Reply => {
    const found = reading instanceof BitacoraError ? undefined : reading.found;
    if (isHash(found)) return isMany ? null : wrongType;
    return found?.latin1 ?? null;
  });
  return isMany ? values : values[0]!;
}
