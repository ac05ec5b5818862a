import { isTracing, tracedCall } from '../../runtime/tracing.ts';
import { keyStates } from '../../store/key-run.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import type { Asked } from '../../table/table.ts';
import { findCommand } from './commands.ts';
import type { Prefixes } from './prefixes.ts';
import { ReadCommands, runBytesMax, runKeysMax } from './read-commands.ts';
import type { ReplyWriter } from './reply-writer.ts';
import type { RequestReader } from './request-reader.ts';
import type { Session } from './session.ts';

export interface ReadRunsOptions {
  readonly session: Pick<Session, 'version' | 'tracking' | 'countRequest' | 'replyTo'>;
  readonly reader: RequestReader;
  readonly replies: ReplyWriter;
  readonly prefixes: Prefixes | undefined;
  /** How often each command was sent, by its index. */
  readonly counts: Float64Array;
  /** Returns the table with the client's current rights, or undefined if the client has to be refused. */
  table(): TableApi | undefined;
  /** Whether the client's user has a limit on requests. */
  isLimited(): boolean;
}

const commands = new ReadCommands();
const served = [findCommand('get')!, findCommand('mget')!] as const;

/** Answers the consecutive GETs and MGETs of one connection together. */
export class ReadRuns {
  readonly #options: ReadRunsOptions;
  /** The limit on keys for the next look-up. It shrinks if commands were left unanswered, to waste fewer look-ups. */
  #keysMax = runKeysMax;
  /** Whether this class has already failed to answer the next command, which must therefore run by itself. */
  #isNextUnusual = false;

  constructor(options: ReadRunsOptions) {
    this.#options = options;
  }

  /**
   * Answers the reads at the start of the unparsed input, and returns whether it could answer any. If other nodes must
   * be asked, it returns a promise that never rejects. The connection must start no command until that promise
   * resolves.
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

  #find(table: TableApi): void {
    const { keys } = commands;
    table.reads.find(keys, 'bytes', keys.count > commands.count);
    const { prefixes } = this.#options;
    for (let i = 0; prefixes !== undefined && i < keys.count; i += 1) {
      if (prefixes.nameIn(keys.bytes, keys.starts[i], keys.ends[i])) keys.states[i] = keyStates.unusual;
    }
    // With `keep: rows`, leave missing keys to the general read, because such a key may be the text of a binary key.
    if (table.format.keep !== undefined) {
      for (let i = 0; i < keys.count; i += 1) {
        if (keys.states[i] !== keyStates.found) keys.states[i] = keyStates.unusual;
      }
    }
  }

  /** Adds the first `count` commands to the statistics, and removes them from the input. */
  #finish(count: number): void {
    const { reader, counts } = this.#options;
    for (let i = 0; i < count; i += 1) counts[served[commands.areMany[i]!]!.index]! += 1;
    reader.skip(commands.bytesOf(count));
  }

  #answerFrom(table: TableApi): boolean | Promise<void> {
    const { session, replies, isLimited } = this.#options;
    const { keys } = commands;
    this.#find(table);
    const isCounted = session.tracking !== undefined || isLimited();
    const answered = commands.answer(replies, session.version, isCounted || isTracing() ? this.#around : undefined);
    this.#finish(answered);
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
      // The user is over the request limit. The command then runs by itself, and reports that error.
      return false;
    }
    session.tracking?.begins(keysOf(command, command + 1));
    tracedCall(`redis ${served[commands.areMany[command]!]!.command.name}`, write);
    return true;
  };

  /** Asks the peers in one call for the unknown keys of the commands `[from, to)`, and then answers those commands. */
  async #ask(table: TableApi, from: number, to: number): Promise<void> {
    const { session, reader, replies } = this.#options;
    const [first, end] = [commands.firstKeyOf(from), commands.firstKeyOf(to)];
    const ask = (): Promise<Asked> => table.reads.askPeers(commands.keys, first, end, runBytesMax);
    // Ignore a failure of the whole call. The first command then runs by itself, and reports any error.
    const asked = await tracedCall(`redis ${served[commands.areMany[from]!]!.command.name}`, ask).catch(() => []);
    let answered = 0;
    try {
      // Parse and look up the commands again. Other connections have reused `commands` during the wait, and the
      // client's rights or table may have changed.
      reader.peekReads(commands, asked.length);
      const present = this.#options.table();
      if (present?.topic === table.topic) {
        this.#find(present);
        answered = commands.answerWith(asked, replies, session);
        this.#finish(answered);
      }
    } finally {
      this.#isNextUnusual = answered === 0;
      if (answered < to - from) this.#keysMax = Math.min(runKeysMax, 2 * commands.firstKeyOf(answered) + 1);
      commands.keys.end();
    }
  }
}

function keysOf(from: number, to: number): Buffer[] {
  const keys: Buffer[] = [];
  for (let i = commands.firstKeyOf(from); i < commands.firstKeyOf(to); i += 1) keys.push(commands.keys.keyAt(i));
  return keys;
}
