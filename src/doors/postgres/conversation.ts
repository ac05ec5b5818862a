import type { Clock } from '../../runtime/clock.ts';
import { paced } from '../../runtime/turns.ts';
import { dataRows, type RowList } from '../../sql/encoded-rows.ts';
import type { Parsed } from '../../sql/service.ts';
import type { SqlError } from '../../sql/sql-error.ts';
import { areSameColumns, type ResultColumn, type Settings } from '../../sql/statement.ts';
import type { Channel } from './channel.ts';
import { CopyOut } from './copy-out.ts';
import { Descriptions, pooledName } from './descriptions.ts';
import {
  changedResult,
  failure,
  isBinaryAt,
  type MessageFields,
  message,
  parameterDescription,
  report,
  rowDescription,
  violation,
} from './messages.ts';
import type { RowPortions } from './rows.ts';
import { type Copy, type Portal, type Prepared, Session, type SessionOptions } from './session.ts';
import { millisecondsOf, reportedOf } from './settings.ts';

const readyFor = (status: string): Buffer => message('Z', Buffer.from(status));
const readyMessages = { I: readyFor('I'), T: readyFor('T'), E: readyFor('E') };
const parseComplete = message('1');
const bindComplete = message('2');
const selectComplete = Array.from({ length: 101 }, (_, rowCount) => message('C', `SELECT ${rowCount}`));

/** Answers the messages of a client that has logged in, one at a time. */
export class Conversation {
  readonly session: Session;
  readonly #channel: Channel;
  readonly #clock: Clock;
  /** The values of the settings that were last reported to the client. */
  readonly #reported = new Map<string, string>();
  #reportedSettings: Settings | undefined;
  /** The statement of the last Parse, until the next ReadyForQuery. */
  #justParsed: Prepared | undefined;
  /** Counts the ends of transactions. After each one, a pooler may give the connection to another client. */
  #turn = 0;
  /** Cancels the running message. Messages share one controller until it has aborted, because a new one is slow. */
  #running = new AbortController();

  constructor(channel: Channel, clock: Clock, options: Omit<SessionOptions, 'notify'>) {
    this.#channel = channel;
    this.#clock = clock;
    const notify: SessionOptions['notify'] = (severity, state, text) => {
      const least = this.session.transaction.values.given.client_min_messages?.toUpperCase();
      const isWanted = least !== 'ERROR' && (least !== 'WARNING' || severity === least);
      if (isWanted) channel.put(report(severity, { state, message: text }));
    };
    this.session = new Session({ ...options, notify });
  }

  /** Makes the running statement, if there is one, fail with this error. */
  cancel(reason: SqlError): void {
    this.#running.abort(reason);
  }

  /**
   * Sends ReadyForQuery, which lets the client send its next statement. Before that, it commits an implicit transaction
   * and reports changed settings.
   */
  ready(): void {
    const { transaction } = this.session;
    if (transaction.status === 'I') {
      this.session.end('commit');
      this.#turn += 1;
    }
    const { given } = transaction.values;
    for (const [name, value] of given === this.#reportedSettings ? [] : reportedOf(given)) {
      if (this.#reported.get(name) !== value) this.#channel.put(message('S', name, value));
      this.#reported.set(name, value);
    }
    this.#reportedSettings = given;
    this.#justParsed = undefined;
    this.#channel.put(readyMessages[transaction.status]);
    this.#channel.flushAfterRound();
  }

  /** Answers Query, Parse, Bind, Describe, Execute or Close. It returns no promise if it has nothing to wait for. */
  answer(kind: string, fields: MessageFields): Promise<void> | void {
    if (kind === 'Q') return this.#query(fields.text());
    if (kind === 'P') return this.#timed((signal) => this.#parse(fields, signal));
    if (kind === 'B') return this.#bind(fields);
    if (kind === 'E') {
      const portal = this.session.portal(fields.text());
      const count = fields.int32();
      return this.#timed((signal) => this.#execute(portal, count > 0 ? count : Number.POSITIVE_INFINITY, signal));
    }
    const target = fields.letter();
    const name = fields.text();
    if (target !== 'S' && target !== 'P') throw violation('Describe and Close take a statement or a portal.');
    if (kind === 'D') {
      return this.#timed((signal) =>
        target === 'S'
          ? this.#describeStatement(this.session.statement(name), signal)
          : this.#describePortal(this.session.portal(name), signal),
      );
    }
    if (target === 'S') this.session.closeStatement(name);
    else this.session.closePortal(name);
    this.#channel.put(message('3'));
  }

  #timed<T>(work: (signal: AbortSignal) => Promise<T> | T): Promise<T> | T {
    if (this.#running.signal.aborted) this.#running = new AbortController();
    const running = this.#running;
    const timeout = this.session.transaction.own('statement_timeout');
    if (timeout === '0') return work(running.signal);
    const timeOut = (): void => running.abort(failure('57014', 'canceling statement due to statement timeout'));
    const stopTimer = this.#clock.after(millisecondsOf(timeout), timeOut);
    // `work` may throw at once, and a timer that is left behind would cancel a later statement.
    return (async () => work(running.signal))().finally(stopTimer);
  }

  async #query(text: string): Promise<void> {
    const { session } = this;
    session.closeStatement('');
    const statements = await this.#timed((signal) => session.split(text, signal));
    if (statements.length === 0) this.#channel.put(message('I'));
    session.isInText = statements.length > 1;
    // The node may answer all statements of a text without waiting for anything.
    const pace = session.isInText ? paced() : undefined;
    try {
      for (const parsed of statements) await this.#timed((signal) => this.#simple(parsed, signal, pace?.()));
    } finally {
      session.isInText = false;
      session.closePortal('');
    }
  }

  async #simple(parsed: Parsed, signal: AbortSignal, turn: Promise<void> | undefined): Promise<void> {
    const { session } = this;
    if (turn !== undefined) await turn;
    session.checkUsable(parsed);
    const binary = parsed.kind === 'fetch' && session.portal(parsed.name).cursor?.isBinary ? [true] : [];
    const prepared = { parsed, bytes: parsed.text.length, parameterTypes: [] };
    const portal = session.bind('', { prepared, parameters: [], binary });
    if (await session.open(portal, signal)) await this.#describePortal(portal, signal);
    await this.#execute(portal, Number.POSITIVE_INFINITY, signal);
  }

  async #parse(fields: MessageFields, signal: AbortSignal): Promise<void> {
    const { session } = this;
    const name = fields.text();
    const text = fields.text();
    const parameterTypes = fields.list(() => fields.int32() >>> 0);
    if (name === '') session.closeStatement(name);
    const [parsed, second] = await session.split(text, signal);
    if (second !== undefined) throw failure('42601', 'cannot insert multiple commands into a prepared statement');
    session.checkUsable(parsed);
    const prepared: Prepared = { parsed, bytes: fields.size, parameterTypes };
    // Validate only a named statement now. An unnamed one is nearly always executed right after this message, and the
    // execution reports the same errors.
    if (name !== '') prepared.told = await session.describe(prepared, signal);
    if (parsed?.kind === 'query' && pooledName.test(name)) {
      prepared.descriptions = session.pooledDescriptions(name, parsed.text);
      prepared.descriptions.add(prepared.told);
    }
    session.keep(name, prepared);
    this.#justParsed = prepared;
    this.#channel.put(parseComplete);
  }

  #bind(fields: MessageFields): void {
    const name = fields.text();
    const prepared = this.session.statement(fields.text());
    const formats = fields.formats();
    this.session.checkUsable(prepared.parsed);
    const parameters = fields.list((index) => {
      const length = fields.int32();
      if (length === -1) return null;
      // A binary value is copied, so that it does not keep the whole message in memory.
      return isBinaryAt(formats, index) ? new Uint8Array(fields.bytes(length)) : fields.sizedText(length);
    });
    if (formats.length > 1 && formats.length !== parameters.length) {
      throw violation(`bind message has ${formats.length} parameter formats but ${parameters.length} parameters`);
    }
    const portal = this.session.bind(name, { prepared, parameters, binary: fields.formats() });
    if (prepared.descriptions?.haveDiffered && prepared.describedInTurn !== this.#turn) portal.mayBeMisread = true;
    this.#channel.put(bindComplete);
  }

  async #describeStatement(prepared: Prepared, signal: AbortSignal): Promise<void> {
    this.session.checkUsable(prepared.parsed);
    const { told, parsed } = prepared;
    // A pooler shares one statement among its clients. If one of them prepares it again, only the Describe arrives.
    if (told === undefined || parsed?.kind === 'fetch' || prepared !== this.#justParsed) {
      prepared.told = await this.session.describe(prepared, signal);
    }
    if (parsed?.kind === 'query') {
      prepared.descriptions ??= new Descriptions();
      prepared.descriptions.add(prepared.told);
    }
    prepared.isDescribed = true;
    prepared.describedInTurn = this.#turn;
    this.#channel.put(parameterDescription(prepared.parameterTypes));
    this.#channel.put(rowDescription(prepared.told, []));
  }

  #describePortal(portal: Portal, signal: AbortSignal): Promise<void> | void {
    const { prepared } = portal;
    this.session.checkUsable(prepared.parsed);
    const rows = this.session.open(portal, signal);
    if (rows instanceof Promise) return rows.then(() => this.#describePortal(portal, signal));
    const columns = rows?.columns;
    // A table's column types can widen as rows arrive. A client that has sent Describe for the prepared statement
    // relies on the old types, so a change is an error. A client that sends Describe only for each portal gets the new
    // types. PostgreSQL is stricter, and returns an error to both kinds of client.
    if (prepared.isDescribed) checkColumns(prepared, columns);
    else prepared.told = columns;
    prepared.descriptions?.add(columns);
    portal.isDescribed = true;
    this.#channel.put(rowDescription(columns, portal.binary));
  }

  #execute(portal: Portal, count: number, signal: AbortSignal): Promise<void> | void {
    const { session } = this;
    const channel = this.#channel;
    const { parsed } = portal.prepared;
    if (parsed === undefined) return channel.put(message('I'));
    session.checkUsable(parsed);
    const rows = session.open(portal, signal);
    if (rows instanceof Promise) return rows.then(() => this.#execute(portal, count, signal));
    if (rows === undefined) {
      if (portal.isDone) throw failure('55000', 'The portal has run already.');
      portal.isDone = true;
      const tag = parsed.kind === 'copy' ? this.#copy(parsed, portal, signal) : session.perform(parsed, portal, signal);
      return tag.then((text) => channel.put(message('C', text)));
    }
    if (!portal.isDescribed) checkColumns(portal.prepared, rows.columns);
    if (!portal.isDescribed && portal.mayBeMisread) {
      const hint = 'A column has widened. Prepare the statement again. If you use PgBouncer, restart it.';
      throw failure('0A000', changedResult, hint);
    }
    if (portal.binary.length > 1 && portal.binary.length !== rows.columns.length) {
      throw violation(
        `bind message has ${portal.binary.length} result formats but query has ${rows.columns.length} columns`,
      );
    }
    const rest = count === Number.POSITIVE_INFINITY ? rows.takeRest(signal) : undefined;
    if (rest === undefined) return this.#sendBatches(portal, rows, count, signal);
    channel.put(encoded(rest, rows, portal));
    channel.put(completionOf(parsed, rest.length));
    if (!channel.hasRoom) return channel.room();
  }

  async #sendBatches(portal: Portal, rows: RowPortions, count: number, signal: AbortSignal): Promise<void> {
    const channel = this.#channel;
    let sent = 0;
    while (sent < count) {
      const batch = await rows.takeAsIs(count - sent, signal);
      if (batch.length === 0) return channel.put(completionOf(portal.prepared.parsed!, sent));
      sent += batch.length;
      channel.put(encoded(batch, rows, portal));
      if (!channel.hasRoom) await channel.room();
    }
    channel.put(message('s'));
  }

  /** Sends all rows of a COPY, whatever count an Execute message has. Returns the command tag. */
  async #copy(copy: Copy, portal: Portal, signal: AbortSignal): Promise<string> {
    const channel = this.#channel;
    const rows = await this.session.openCopy(copy, portal, signal);
    const out = new CopyOut(copy.form, rows.columns);
    channel.put(out.start());
    for (;;) {
      const batch = await rows.take(Number.POSITIVE_INFINITY, signal);
      if (batch.length === 0) break;
      channel.put(out.rows(batch));
      await channel.room();
    }
    channel.put(out.end());
    return `COPY ${rows.position}`;
  }
}

function encoded(batch: RowList, { columns }: RowPortions, { binary }: Portal): Uint8Array {
  return Array.isArray(batch) ? dataRows(batch, columns, binary) : batch.bytes;
}

function completionOf(parsed: Parsed, rowCount: number): Buffer {
  if (parsed.kind === 'show') return message('C', 'SHOW');
  if (parsed.kind === 'query' && parsed.isExplain) return message('C', 'EXPLAIN');
  if (parsed.kind === 'fetch') return message('C', `FETCH ${rowCount}`);
  return selectComplete[rowCount] ?? message('C', `SELECT ${rowCount}`);
}

/**
 * Throws if the columns differ from the ones last described to the client. For a decimal column, the scale is compared
 * but not the precision.
 */
function checkColumns({ told }: Prepared, columns: readonly ResultColumn[] = []): void {
  if (told === undefined || told === columns || areSameColumns(told, columns)) return;
  throw failure(
    '0A000',
    changedResult,
    'The columns of a table have changed with its rows. Prepare the statement again.',
  );
}
