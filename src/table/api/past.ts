import { invalid } from '../../formats/documents/path.ts';
import type { Filter } from '../../query/filter.ts';
import {
  type ChangeKind,
  type CutJson,
  type DiffSummary,
  producersNote,
  type UndoSummary,
  type WritesOverTime,
  writeCountOf,
  writingActions,
} from '../../query/past.ts';
import { parseQuery, queryAt, typedQuery } from '../../query/query.ts';
import type { AuditLine } from '../../runtime/audit/audit-line.ts';
import { BitacoraError, invalidParameters } from '../../runtime/errors.ts';
import { endMsOf, hasExpired } from '../../store/expiry.ts';
import { local } from '../consistency.ts';
import type { Key } from '../keys/row.ts';
import { isWithin } from '../keys/row.ts';
import { type LogClient, type LogLimits, outOfMemory } from '../log/limits.ts';
import { RowDifferences } from '../past/changes.ts';
import type { Moment } from '../past/cut.ts';
import { NamedFields } from '../past/named-fields.ts';
import { type OutputClient, PastOutbox } from '../past/outbox.ts';
import { Past, type PastParts, type Selection } from '../past/read-past.ts';
import type { PastRecord } from '../past/rows.ts';
import { liveAt } from '../past/states.ts';
import { contradictionOf, cutJson, type PositionText, summaryOf } from '../past/summary.ts';
import type { Rights } from '../rights.ts';
import { checkWrittenKey } from '../write/written-key.ts';
import { ApiGroup } from './api-group.ts';
import { FieldUndo } from './undo/field-undo.ts';
import { RowUndo } from './undo/row-undo.ts';
import { bytesOf, type Step, stepBytesOf } from './undo/undo.ts';
import { UndoCounts } from './undo/undo-counts.ts';

export type { Moment, PastRecord };

export interface DiffRequest extends Selection {
  /** A filter in JSON, which a row must match before or after. */
  readonly where?: string | undefined;
  /** The names of the fields that count. By default, rows count whole. */
  readonly fields?: readonly string[] | undefined;
  /** The kinds of changes that count. */
  readonly only?: readonly ChangeKind[] | undefined;
  /** The most rows to list of each kind of change, and in an undo for each action. */
  readonly limit: number;
  /** The most bars of the histogram. */
  readonly bars: number;
  readonly positionText: PositionText;
}

export interface UndoRequest extends DiffRequest {
  /** Without this, the undo is only planned. */
  readonly writes: boolean;
  readonly deletesAdded: boolean;
  /** The `earlierRecords` of the plan that the user has seen. */
  readonly ifRecords?: number | undefined;
}

export type ChangedRow = Pick<Step, 'change'> & Partial<Step>;

export interface PastListener extends OutputClient, LogClient {
  /** Is called once, before the whole log is read. */
  onWrites(writes: WritesOverTime): Promise<void>;
  onRow(row: ChangedRow): Promise<void>;
}

export interface PastValue {
  readonly record: PastRecord;
  readonly asOf: CutJson;
  /** Says that timestamps contradict the time. */
  readonly warning: string | undefined;
}

/**
 * Reads what a table was, and puts it back. See docs/adr/0057-undo.md. All methods need the right `history`. They
 * reject as queries over the log do, and with `past_too_large`.
 */
export class PastApi extends ApiGroup {
  readonly #limits: LogLimits;
  readonly #auditLine: AuditLine | undefined;

  constructor(rights: Rights, limits: LogLimits, auditLine?: AuditLine) {
    super(rights);
    this.#auditLine = auditLine;
    this.#limits = limits;
    rights.checkIsTable();
    rights.checkAny('history');
    this.table.kind.refuse?.('history', this.table.name);
  }

  /** Returns a row's value at a moment. Rejects with `key_not_found` if it had none, and with `past_unknown`. */
  get(key: Key, asOf: Moment, positionText: PositionText, signal: AbortSignal): Promise<PastValue> {
    const { rights, table } = this;
    return this.#run({ signal }, async (parts) => {
      const [found] = (await table.keys.rowsToRead([key], parts.view, local)).rows;
      if (!isWithin(parts.view, found!)) throw rights.refusal('history');
      checkWrittenKey(found!.key, table.format);
      const past = await Past.open(parts, { since: asOf, until: asOf }, ['asOf']);
      await past.rows.add(found!.key);
      const { before } = await past.trace();
      const [row] = past.rows.all.values();
      const { record, isDoubtful } = before.of(row!);
      const cut = cutJson(past.since, positionText);
      const warning = contradictionOf('asOf', cut);
      const { momentMs } = past.since;
      const isAged = record !== undefined && hasExpired(endMsOf(record, table.store.maxAgeMs), momentMs);
      const value = isAged ? undefined : liveAt(record, momentMs);
      if (value !== undefined && !isDoubtful) return { record: value, asOf: cut, warning };
      const sentences = (...all: (string | undefined)[]): string => all.filter(Boolean).join(' ');
      if (isDoubtful) {
        const detail = `Kafka has removed records that may have decided the key's value at ${cut.position}.`;
        throw new BitacoraError('past_unknown', sentences(detail, warning));
      }
      const detail =
        record === undefined
          ? `The log has no record of the key before ${cut.time ?? cut.position}. If the topic is a copy, the original may have lost one.`
          : `The key had no value at ${cut.time ?? cut.position}.`;
      throw new BitacoraError('key_not_found', sentences(detail, warning));
    });
  }

  diff(request: DiffRequest, listener: PastListener): Promise<DiffSummary> {
    const changes = this.#changesFor(request, false);
    const isListed = listing(request, this.#auditLine);
    return this.#run(listener, async (parts) => {
      const { past, states } = await this.#trace({ ...parts, follower: changes.narrowing.named }, request, listener);
      parts.outbox.post(async () => {
        for await (const change of changes.of(past, states)) {
          listener.signal.throwIfAborted();
          if (isListed(change.kind)) await listener.onRow({ change });
        }
      });
      await parts.outbox.finish();
      return summaryOf(past, states.before, changes, request.positionText);
    });
  }

  /**
   * Plans an undo, or writes it. It also needs the right `write`. Rejects with `moment_unclear` if timestamps
   * contradict a time, and with `position_gone` if `ifRecords` no longer holds.
   */
  undo(request: UndoRequest, listener: PastListener): Promise<UndoSummary> {
    const { rights, table } = this;
    const { since, until, writes, deletesAdded, ifRecords, positionText } = request;
    rights.checkAny('write');
    table.writes.admission.begin();
    if (table.store.maxAgeMs !== undefined) {
      throw invalid(
        'The table has "maxAge", and an undo would make old values new. Run it at a node without "maxAge".',
      );
    }
    if (writes && [since, until].some((moment) => moment === undefined || 'timeMs' in moment)) {
      throw invalidParameters(
        ['since', 'until'],
        'An undo writes only between two positions. Send the "since" and "until" of its plan.',
      );
    }
    if (writes && deletesAdded && ifRecords === undefined) {
      throw invalid('To delete added rows, send the "earlierRecords" of the plan as "ifRecords".');
    }
    if (deletesAdded && request.fields !== undefined) {
      throw invalidParameters(
        ['fields', 'only'],
        'An undo by field deletes no rows. Run a second undo, without "fields", in which "only" is added.',
      );
    }
    const changes = this.#changesFor(request, true);
    const { named } = changes.narrowing;
    const counts = new UndoCounts(table, changes, request);
    const auditLine = this.#auditLine;
    const isListed = listing(request, auditLine);
    /** Counts a step, and resolves with whether the client gets its row. */
    const count = async (step: Step): Promise<boolean> => {
      await counts.add(step);
      // Rows that are unconfirmed only as a precaution must not crowd out those that may have lost a write.
      const isPrecaution = step.action === 'unconfirmed' && step.writtenTo !== undefined;
      return isListed(`${step.action} ${step.change.kind} ${isPrecaution}`);
    };
    return this.#run({ ...listener, writes }, async (parts) => {
      const { outbox } = parts;
      const { past, states } = await this.#trace({ ...parts, follower: named }, request, listener);
      checkPlannable(past, request);
      const undo = named ? new FieldUndo(rights, past, named) : new RowUndo(rights, past, deletesAdded);
      const hadOwners = table.hasOwners;
      const eachStep = async (take: (step: Step) => Promise<unknown>): Promise<void> => {
        for await (const change of changes.of(past, states)) {
          listener.signal.throwIfAborted();
          await take(undo.withMove(await undo.stepFor(change)));
        }
      };
      if (writes) {
        const steps: Step[] = [];
        const report = async (step: Step, send: () => Promise<void>): Promise<void> => {
          if (!(await count(step))) return;
          outbox.post(send, stepBytesOf(step));
          await past.reader.holdMemory();
        };
        await eachStep(async (whole) => {
          const step = withoutFields(whole);
          if (writingActions.includes(step.action)) steps.push({ ...step, fields: undefined, move: undefined });
          else {
            await report(step, async () => listener.onRow({ ...step, change: await changes.withFields(step.change) }));
          }
        });
        if (auditLine !== undefined) auditLine.undo = undo;
        auditLine?.announce();
        if (steps.length > 0) await table.writes.beginOwners(bytesOf(steps[0]!.change.row.key), listener.signal);
        for await (const outcome of undo.write(steps)) {
          const step = undo.withMove(outcome);
          await report(step, () => listener.onRow(step));
        }
      } else outbox.post(() => eachStep(async (step) => (await count(step)) && listener.onRow(step)));
      await outbox.finish();
      const summary = { ...summaryOf(past, states.before, changes, positionText), ...counts.summary };
      const writeCount = writeCountOf(summary);
      const { written } = undo;
      const hasWritten = written.until.some((end, partition) => end > written.since[partition]!);
      const range = {
        ...written,
        since: positionText(written.since),
        until: positionText(written.until),
        author: rights.author,
      };
      return {
        ...summary,
        notes: [...summary.notes, ...counts.notes, ...(named && !writes && writeCount > 0 ? [producersNote] : [])],
        earlierRecords: past.earlierRecords,
        addsOwners: !hadOwners && (writeCount > 0 || hasWritten),
        written: hasWritten ? range : undefined,
      };
    });
  }

  #changesFor(request: DiffRequest, isForUndo: boolean): RowDifferences {
    const { where, fields, only } = request;
    const filter = this.#filterOf(where, isForUndo ? 'An undo' : undefined);
    const named = fields && new NamedFields(this.table, fields, request, isForUndo);
    return new RowDifferences(this.table.format, { filter, named, only });
  }

  /** `fixedFor` names the user of a filter that must not have `$now`. */
  #filterOf(where: string | undefined, fixedFor?: string): Filter | undefined {
    const { kind, format, clock } = this.table;
    if (where === undefined) return undefined;
    const query = parseQuery({ where });
    kind.checkQuery?.(query);
    if (fixedFor !== undefined) query.filter.fixedFor(fixedFor);
    return queryAt(typedQuery(query, format.value.types), clock.nowMs()).filter;
  }

  async #trace(parts: PastParts, request: DiffRequest, listener: PastListener) {
    const past = await Past.open(parts, request);
    const histogram = await past.select();
    const writes = histogram.result(request.bars, past.since.timeMs !== undefined && past.since.timeMs > 0);
    parts.outbox.post(() => listener.onWrites(writes));
    return { past, states: await past.trace() };
  }

  #run<T>(
    listener: OutputClient & LogClient & { writes?: boolean },
    work: (parts: PastParts) => Promise<T>,
  ): Promise<T> {
    const { cancel, writes } = listener;
    const { rights, table } = this;
    const limits = this.#limits;
    const { checkRights = () => {} } = rights.log;
    const view = rights.view('history');
    const run = async (memory: PastParts['memory']): Promise<T> => {
      const ended = new AbortController();
      const signal = AbortSignal.any([listener.signal, ended.signal]);
      const giveWay = (): void => cancel?.(writes ? reportLost() : outOfMemory());
      const outbox = new PastOutbox(listener, limits.options.clock, () => memory.stepAside(giveWay));
      const onProgress = outbox.postProgress;
      try {
        return await work({ table, limits, memory, view, checkRights, outbox, listener: { signal, onProgress } });
      } catch (error) {
        // The client gets the error after the earlier output, which may list written rows.
        await outbox.finish().catch(() => {});
        throw error;
      } finally {
        // A piece that was to be fetched ahead may still wait for its turn.
        ended.abort();
      }
    };
    // An undo does not give way while it writes, because it would be left half done.
    return this.running(() => limits.run({ user: rights.user, cancel: writes ? undefined : cancel }, run));
  }
}

function reportLost(): BitacoraError {
  const detail =
    "The undo has made its writes, but its report was read slowly while the node's working memory was full. Run the undo again to see whether rows are left.";
  return new BitacoraError('too_many_log_queries', detail);
}

/** Returns a function that is true for the first rows of each sort, and counts those for the audit log. */
function listing({ limit }: DiffRequest, auditLine: AuditLine | undefined): (sort: string) => boolean {
  const counts = new Map<string, number>();
  return (sort) => {
    const count = counts.get(sort) ?? 0;
    counts.set(sort, count + 1);
    if (auditLine !== undefined && count < limit) auditLine.rows += 1;
    return count < limit;
  };
}

/** The memory of the rows does not include their changed fields, so a step that waits gives them up. */
function withoutFields(step: Step): Step {
  return { ...step, change: { ...step.change, fields: [] } };
}

function checkPlannable({ since, until, earlierRecords }: Past, { ifRecords, positionText }: UndoRequest): void {
  const contradiction =
    contradictionOf('since', cutJson(since, positionText)) ?? contradictionOf('until', cutJson(until, positionText));
  if (contradiction !== undefined) {
    throw new BitacoraError(
      'moment_unclear',
      `${contradiction} Look at the diff from each, and give the undo a position.`,
    );
  }
  if (ifRecords !== undefined && ifRecords !== earlierRecords) {
    const detail =
      'Kafka has removed earlier records since the plan was made, so changed rows may now look added. Nothing was written. Make a new plan.';
    throw new BitacoraError('position_gone', detail);
  }
}
