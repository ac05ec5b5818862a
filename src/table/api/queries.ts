import type { DeclaredFields } from '../../formats/declared.ts';
import { membersOf } from '../../formats/json/text.ts';
import type { Equality } from '../../query/equality.ts';
import { type Include, parseIncludes } from '../../query/include.ts';
import { type Query, queryAt, typedQuery } from '../../query/query.ts';
import { BitacoraError, orError } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { type Consistency, local, timed } from '../consistency.ts';
import { PinnedRows } from '../execute/pinned-rows.ts';
import type { SlowQuery } from '../execute/query-log.ts';
import type { QueryResult } from '../execute/result.ts';
import { type TimeFields, timeFieldsOf, timeFieldsOfView } from '../execute/typed-fields.ts';
import { Includes } from '../include/includes.ts';
import { Inclusion } from '../include/inclusion.ts';
import type { LiveResults } from '../live/live-results.ts';
import type { LiveRequest, Subscription } from '../live/shared-query.ts';
import { cutPage, hintsOf, type PageOptions, type QueryPage } from '../query-page.ts';
import { otherTopic } from '../read/consistent-reads.ts';
import { errorAsAnswer } from '../slices.ts';
import { atOnce, inSteps } from '../steps.ts';
import type { ViewedQuery } from '../view.ts';
import { ApiGroup } from './api-group.ts';

/** The most bytes of values that `pageAtOnce` handles. More would keep other requests waiting. */
const atOnceBytesMax = 128 * 1024;
/**
 * The time limit of `timeFieldsOfView`. Consoles ask for `/tables` every two seconds, and a view without an index may
 * have to read its whole table each time.
 */
const timeFieldsWithinMs = 250;

/** A stand-in for any result with one row. The hints for such a result do not depend on the filter's constant. */
const oneRow: QueryResult = {
  entries: [],
  after: undefined,
  count: 1,
  index: undefined,
  examined: 1,
  notJson: 0,
  undecodedField: undefined,
  positions: [],
};
const withHints = { explains: true };

/** Answers queries from the rows that the client may read. */
export class QueryApi extends ApiGroup {
  /** Returns the matches with their stored bytes. */
  async result(query: Query, consistency: Consistency): Promise<QueryResult> {
    this.rights.checkIsTable();
    const within = this.#readable(query);
    return this.running(() => this.table.queryLog.measure(within, false, () => this.table.query(within, consistency)));
  }

  /**
   * Runs the query like `result`, and returns the matches with their stored bytes. It adds hints that explain why the
   * result may be empty, incomplete, or not what was meant.
   */
  async explained(query: Query, asked: Consistency): Promise<QueryResult & Pick<QueryPage, 'hints'>> {
    const consistency = timed(asked, this.table);
    const result = await this.result(query, consistency);
    const options = { explains: true, deadline: consistency.deadline };
    return { ...result, hints: await inSteps(hintsOf(this.table, this.#readable(query), result, options)) };
  }

  /** Returns the matches with their values as JSON, and their included rows. */
  async page(query: Query, asked: Consistency, options: PageOptions): Promise<QueryPage> {
    const { table } = this;
    const within = this.#readable(query);
    const includes = this.#includes(query.texts.include);
    const run = async (): Promise<QueryPage> => {
      const consistency = timed(asked, table);
      const { deadline } = consistency;
      const pinned = within.view.hidesFields ? new PinnedRows(table.working.account, within.user) : undefined;
      try {
        const matching = table.query(pinned ? { ...within, pinned } : within, consistency);
        const [result] = await Promise.all([matching, includes?.reach(consistency)]);
        return await this.making(consistency, (memory) => {
          for (const entry of result.entries) memory.keptBytes += entry[0].length + entry[1].latin1.length;
          const inclusion = includes && new Inclusion(includes, deadline, { memory });
          return inSteps(cutPage(table, within, result, { ...options, deadline, pinned, memory }, inclusion));
        });
      } finally {
        pinned?.release();
      }
    };
    return this.running(() => table.queryLog.measure(within, false, run));
  }

  /**
   * Returns the declared fields of each schema that the page's rows use, without fields that are hidden from the
   * client. For a named view or an empty table, it uses the latest schema.
   */
  async declaredFields({ entries }: QueryPage): Promise<DeclaredFields[]> {
    const { format, rowCount } = this.table;
    const view = this.rights.readable;
    const schemas = new Set<DeclaredFields | undefined>();
    const pace = paced(this.table.clock);
    // Collect the schema that each row's stored bytes refer to. Skip the rows of a named view, which have been
    // converted to JSON and so refer to no schema.
    for (const { stored } of view.hidesFields ? [] : entries) {
      schemas.add(format.value.fieldsOf?.(Buffer.from(stored.latin1, 'latin1'), stored.contentType));
      await pace();
    }
    // The rows name no schema if the client reads a named view, or if the table is empty. Use the table's latest schema
    // then. But a client that is limited to key prefixes gets no schema for an empty table, because that would reveal
    // whether hidden rows exist.
    if (view.hidesFields || (!view.hidesRows && rowCount === 0)) schemas.add(await format.value.latestFields?.());
    return [...schemas].flatMap((fields) => (fields === undefined ? [] : [view.declared(fields)]));
  }

  /**
   * Answers a query at the consistency level `local` synchronously, if it needs little work and no waiting. Otherwise
   * returns undefined; call `page` then. It also returns undefined if the client may not read the table. `page` then
   * refuses the query, and logs the refusal.
   */
  pageAtOnce(query: Query, options: PageOptions): QueryPage | undefined {
    const { table } = this;
    if (!this.rights.mayRead) return undefined;
    const startMs = table.clock.monotonicMs();
    const within = this.#viewed(query);
    const result = within.view.isEmpty || table.kind.hasRecords ? undefined : table.queryAtOnce(within);
    let bytes = 0;
    for (const entry of result?.entries ?? []) bytes += entry[1].latin1.length;
    if (result === undefined || bytes > atOnceBytesMax) return undefined;
    const includes = this.#includes(query.texts.include, true);
    const page = atOnce(cutPage(table, within, result, options, includes && new Inclusion(includes)));
    if (page !== undefined) table.queryLog.note(within, false, startMs, page);
    return page;
  }

  /**
   * A faster form of `pageAtOnce` for an equality query with exactly one match and no hints. It calls `show` to copy
   * that row from the store. Returns false for any other result, or if `show` returns false. The caller must then use
   * `pageAtOnce`.
   */
  rowAtOnce(
    { like, point }: Equality,
    show: (row: EntryCursor, index: string, positions: readonly number[]) => boolean,
  ): boolean {
    const { table, rights } = this;
    if (rights.named !== undefined || !rights.mayRead) return false;
    if (!table.indexes?.all.length || table.kind.hasRecords) return false;
    const startMs = table.clock.monotonicMs();
    const within = this.#viewed(like);
    // Give up if the table's types have changed the filter, because they may give the constant another meaning.
    if (within.filter !== like.filter || within.view.hidesRows || !within.view.hasAllRows) return false;
    if (atOnce(hintsOf(table, within, oneRow, withHints))?.length !== 0) return false;
    const { row, index = '' } = table.probe(within, point) ?? {};
    if (row === undefined || row.valueBytes > atOnceBytesMax) return false;
    if (!show(row, index, table.replica.positions)) return false;
    table.queryLog.note(within, false, startMs, { index, examined: 1, count: undefined, after: undefined });
    return true;
  }

  /**
   * Subscribes the client to a query's result, which is sent again when it changes. The subscription counts against the
   * user's limits until it is closed.
   */
  async live(results: LiveResults, request: Omit<LiveRequest, 'query'> & { query: Query }): Promise<Subscription> {
    const query = this.#readable(request.query);
    const includes = this.#includes(query.texts.include);
    const release = this.rights.client?.hold?.('live');
    try {
      const { close, ...subscription } = await results.subscribe(this.rights, { ...request, query }, includes);
      const leave = (): void => {
        release?.();
        close();
      };
      return { ...subscription, close: leave };
    } catch (error) {
      release?.();
      throw error;
    }
  }

  /**
   * Returns the slowest recent queries of all clients, or undefined if this client is not an admin of the whole table.
   * A missing right is not logged.
   */
  get slowest(): readonly SlowQuery[] | undefined {
    return this.rights.allow('admin') ? this.table.queryLog.slowest : undefined;
  }

  /**
   * Returns the fields that queries compare as points in time, judged by a few rows that the client may read. If the
   * client may read none, that is not logged as denied access.
   */
  get timeFields(): TimeFields {
    return timeFieldsOf(this.table, this.rights.view('read'));
  }

  /**
   * Returns the fields of a named view that queries compare as times, judged by the view's first rows. Reading those
   * rows counts against the user's limit of concurrent queries. If they cannot be read in time, the result has at most
   * the record's timestamp, in a table of records.
   */
  async timeFieldsOfView(): Promise<TimeFields> {
    const { table } = this;
    const view = this.rights.readable;
    const consistency = timed(local, { clock: table.clock, readTimeoutMs: timeFieldsWithinMs });
    const found = await errorAsAnswer(() => this.running(() => timeFieldsOfView(table, view, consistency)));
    return found instanceof BitacoraError ? timeFieldsOf(table, view, []) : found;
  }

  /**
   * Returns the table's relations, which are its configured joins to other tables, as JSON. Returns undefined if there
   * is none to show. A relation is left out if the client may read nothing in the other table. Leaving it out writes no
   * refusal to the node's log.
   */
  get relations(): string | undefined {
    const listed = this.rights.named?.settings.relations;
    if (listed !== undefined) {
      if (listed.length === 0) return undefined;
      const includes = orError(() => this.#includes(JSON.stringify(listed), true)!);
      return JSON.stringify(
        shownOf(includes instanceof BitacoraError ? parseIncludes(JSON.stringify(listed)) : includes.plan),
      );
    }
    const { json } = this.table.relations;
    if (json === undefined || this.rights.client === undefined) return json;
    if (this.rights.view('read').isEmpty) return undefined;
    const usable = [...membersOf(json)].filter(([name]) => {
      const includes = orError(() => this.#includes(name, true));
      // Show the client each configured join (relation) that it can use. Also show a join that fails with
      // `parameter_invalid`, for example because it misnames a key field, so that the client can discover the mistake.
      // Showing such a join reveals nothing, because `parameter_invalid` comes only after all checks of rights.
      return !(includes instanceof BitacoraError) || includes.code === 'parameter_invalid';
    });
    return usable.length === 0 ? undefined : `{${usable.map(([name, each]) => `${JSON.stringify(name)}:${each}`)}}`;
  }

  /** Narrows the query to the rows that the client may read. */
  #readable(query: Query): ViewedQuery {
    const { kind, name } = this.table;
    if (query.texts.prefix?.length) kind.refuse?.('prefix', name);
    const within = this.#viewed(query);
    if (within.view.isEmpty) throw this.rights.refusal('read');
    const { user } = this.rights;
    return user === undefined ? within : { ...within, user };
  }

  /** Restricts the query to the client's view, and resolves its relative times against the current time. */
  #viewed(query: Query): ViewedQuery {
    const view = this.rights.readable;
    const { topicId } = this.table;
    if (topicId !== undefined && (query.after?.topicId ?? topicId) !== topicId) {
      throw otherTopic('The cursor "after"', 'Begin again without it.');
    }
    // A named view skips this check, because its error would list all kept fields, even hidden ones. `ask` refuses the
    // fields that the view lacks.
    if (!view.hidesFields) this.table.kind.checkQuery?.(query);
    return view.ask(queryAt(typedQuery(query, this.table.format.value.types), this.table.clock.nowMs()));
  }

  #includes(text: string | undefined, isQuiet = false): Includes | undefined {
    return text === undefined ? undefined : new Includes(text, this.rights, this.others, isQuiet);
  }
}

/** Returns the names and shown fields of a view's relations. Their tables, links and filters stay hidden. */
function shownOf(includes: readonly Include[]): object {
  const members = includes.map(({ name, fields, include = [] }) => [
    name,
    { fields: fields?.names, ...(include.length > 0 && { include: shownOf(include) }) },
  ]);
  return Object.fromEntries(members);
}
