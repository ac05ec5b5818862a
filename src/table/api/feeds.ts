import type { DeclaredFields } from '../../formats/declared.ts';
import { Path } from '../../formats/documents/path.ts';
import { type TypeList, typeListOf } from '../../formats/documents/types/types.ts';
import { unkeptField } from '../../formats/kept/kept-fields.ts';
import { isValueField } from '../../query/undecoded.ts';
import { prefixesOf } from '../../runtime/access.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import { type Consistency, timed } from '../consistency.ts';
import { rowOf } from '../execute/search.ts';
import { DividedRows } from '../feed/divided-rows.ts';
import { contentTypeOf, FollowedRows, type IndexedRows } from '../feed/followed-rows.ts';
import { GatheredFeed } from '../feed/gathered-feed.ts';
import { LogFeed, type LogSelection } from '../feed/log-feed.ts';
import { RowDecoder } from '../feed/row-decoder.ts';
import { type Feed, RowFeed } from '../feed/row-feed.ts';
import type { LogLimits } from '../log/log-query.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { View } from '../view.ts';
import { ApiGroup } from './api-group.ts';

/**
 * The metadata of a table that a reader with its own copy of the rows, such as the SQL engine, needs besides the rows.
 */
export interface FeedFacts extends FeedState {
  readonly hasRecords: boolean;
  readonly types: TypeList;
  /** These fields have their type from the node's setting. They become columns only if a row has them. */
  readonly optionalFields?: readonly string[] | undefined;
  /**
   * Lists the members of a named view's rows. SQL makes a column for each, in this order, even if no row has the
   * member.
   */
  readonly members?: readonly string[] | undefined;
}

/** The facts that may change with each write. */
export interface FeedState {
  /**
   * The fields of the latest schema, which stand in for the rows of an empty table. They are undefined if the table has
   * rows, or if the client is limited to key prefixes or a named view.
   */
  readonly expectedFields: DeclaredFields | undefined;
  /** For a table of records, the time since which it has all records. */
  readonly completeSince: string | undefined;
  readonly isCutByAge: boolean;
  /** Lists the fields in which Debezium has sent a placeholder instead of a large, unchanged value. */
  readonly unavailable: readonly string[];
  /** The number of records that the table has left out because they have no key. It is 0 if the client may not know. */
  readonly keylessCount: number;
  /**
   * Lists the paths, such as `cancelled` or `address.zip`, that records of an older schema lack, and that the setting
   * `newestSchema` would fill. With that setting, it has only those whose subject the login may not read. It is empty
   * for a client that may see only some rows or fields.
   */
  readonly unfilledFields: readonly string[];
}

/**
 * Opens feeds, which send the rows that the client may read to a reader that keeps its own copy, such as the SQL
 * engine.
 */
export class FeedApi extends ApiGroup {
  /**
   * Waits until memory meets the consistency `asked`, and returns undefined if it does so already. Throws or rejects as
   * a query does.
   */
  reach(asked: Consistency): Promise<void> | undefined {
    if (this.hasReached(asked)) return undefined;
    const { table } = this;
    const consistency = timed(asked, table);
    if (!table.placement.isWhole) return table.reach(consistency);
    return table.scanHere(consistency, 'bytes').then(() => table.keys.whole(consistency.deadline));
  }

  /** Whether `reach` would not wait. Throws as `reach` does. */
  hasReached(asked: Consistency): boolean {
    const { table } = this;
    this.#view();
    this.rights.checkAny('read');
    if (!table.placement.isWhole) return false;
    const { replica, store, keys } = table;
    return asked.level === 'local' && replica.hasCaughtUp && store.isOrdered && !keys.haveSpellings;
  }

  /**
   * Returns the feed `earlier` if it is still usable, or else a new feed, which the caller has to close. Call `reach`
   * first.
   */
  open(earlier: Feed | undefined): Feed {
    const { table } = this;
    const view = this.#view();
    if (table.holders !== undefined) {
      if (table.replica.partitions === undefined) throw notCaughtUp('A statement would leave rows out.');
      return earlier?.serves(table, view) ? earlier : new GatheredFeed(table, table.holders, view, earlier);
    }
    // Throws unless the node has caught up and sorted its keys. The caller has waited for that, but a rebuild may have
    // begun since.
    table.keys.scan().check();
    return earlier?.serves(table, view) ? earlier : new RowFeed(table, view, this.rights.user);
  }

  /** Returns the rows of a divided table, for one statement that an index may answer. Call `reach` first. */
  dividedRows(): DividedRows {
    return new DividedRows(this.table, this.#view());
  }

  /**
   * Returns a feed of the records that the client may read in the log of a table of records. It ends when the signal
   * aborts. Throws as `logSource` does.
   */
  openLog(
    limits: LogLimits,
    selection: LogSelection,
    options: { ignoresSince: boolean; signal: AbortSignal },
  ): LogFeed {
    const source = this.logSource();
    if (options.ignoresSince) source.ageMsMax = undefined;
    return new LogFeed(limits, this.rights.name, source, selection, options.signal);
  }

  /**
   * Throws unless the client may read the table's log. It needs the right `history` to all records that it may read,
   * because it would otherwise get fewer rows from the log than from memory.
   */
  logSource() {
    const { table, rights } = this;
    const { name, client } = rights;
    const advice =
      "Give _timestamp a later lower bound, or choose 'memory' with BITACORA_SQL_RECORDS or, on the SQL port, with bitacora.records.";
    if (rights.named !== undefined || table.openLog === undefined) {
      const detail = `The statement needs records of "${name}" that memory lacks, and SQL reads only the log of a table, not of a view. ${advice}`;
      throw new BitacoraError('parameter_invalid', detail);
    }
    if (client !== undefined) {
      const history = prefixesOf(client.entry, 'history', name);
      const hasHistory = (keys: string): boolean => history.some((prefix) => keys.startsWith(prefix));
      if (!prefixesOf(client.entry, 'read', name).every(hasHistory)) {
        const { code, detail } = rights.refusal('history');
        throw new BitacoraError(code, `${detail} The statement needs records that memory lacks. ${advice}`);
      }
    }
    return { ...table.openLog(), ...rights.log, view: rights.readable };
  }

  async facts(): Promise<FeedFacts> {
    const { kind, format, optionalFields } = this.table;
    const view = this.#view();
    const types = Object.entries(typeListOf(format.value.types) ?? {});
    return {
      ...(await this.state()),
      hasRecords: kind.hasRecords ?? false,
      types: Object.fromEntries(types.filter(([field]) => view.shows(field))),
      optionalFields: optionalFields?.filter((field) => view.shows(field)),
      members: view.shownFields?.names
        .map(Path.of)
        .filter(isValueField)
        .map(({ parts }) => parts[0]!),
    };
  }

  async state(): Promise<FeedState> {
    const { format, rowCount } = this.table;
    if (this.#view().hidesRows) return this.#stateWith(undefined);
    await format.versions?.unfilled?.prepare();
    return this.#stateWith(rowCount > 0 ? undefined : await format.value.latestFields?.());
  }

  /** Returns undefined if the registry has to be asked; call `state` then. */
  stateAtOnce(): FeedState | undefined {
    const { format, rowCount } = this.table;
    const isKnown = this.#view().hidesRows || (rowCount > 0 && format.versions?.unfilled?.prepare() === undefined);
    return isKnown ? this.#stateWith(undefined) : undefined;
  }

  #stateWith(expectedFields: DeclaredFields | undefined): FeedState {
    const { format, completeSince, isCutByAge, replica } = this.table;
    const view = this.#view();
    const unfilled = view.hidesRows ? undefined : format.versions?.unfilled;
    return {
      expectedFields,
      completeSince,
      isCutByAge,
      unavailable: view.hidesRows ? [] : Object.keys(replica.unavailable.counts ?? {}),
      keylessCount: this.table.keylessCountFor(view),
      unfilledFields: unfilled?.paths.filter((path) => unkeptField(format.keep?.fields, [path]) === undefined) ?? [],
    };
  }

  /**
   * Returns the rows that the client may read. Throws for a named view that depends on the claims of the client's JWT.
   * The SQL engine shares one copy of the rows among all clients with equal rights, but such a view may show each of
   * them different rows.
   */
  #view(): View {
    if (!this.rights.named?.hasClaims) return this.rights.readable;
    const detail = `The view "${this.rights.name}" depends on the claims of a token, so SQL cannot read it. Use a query, or a view without claims.`;
    throw new BitacoraError('parameter_invalid', detail);
  }
}

/** Serves a reader in the node that looks up a few rows at a time, and has to see every value that is written. */
export class FollowApi extends ApiGroup {
  /** Call `FeedApi.reach` first. The caller has to close the result. */
  open(): FollowedRows {
    return new FollowedRows(this.table, this.rights.readable, this.rights.user);
  }

  /** Whether `rows` is open, and has the rows that this client may read. */
  isServedBy(rows: IndexedRows): boolean {
    return rows.serves(this.table, this.rights.readable);
  }

  /**
   * Whether an index shows that SQL sees all values of a field with a fixed type as queries do. Hidden rows and fields
   * affect only how long this takes. The caller must already follow the writes, because later ones may be missed.
   */
  async isClean(field: string, signal: AbortSignal): Promise<boolean> {
    const { indexes, format, clock } = this.table;
    const index = indexes?.all.find(({ isBuilt, fields }) => isBuilt && fields.includes(field));
    if (index === undefined) return false;
    const { clearings } = index;
    const decoder = new RowDecoder(format, this.rights.readable);
    const pace = paced(clock, this.rights.user);
    for (const ids of [[...indexes!.backlog.ids], index.doubtfulIds()]) {
      for (const id of ids) {
        if (this.#mayBeUnfit(id, field, decoder)) return false;
        await pace();
        if (signal.aborted || index.clearings !== clearings) return false;
      }
    }
    return true;
  }

  #mayBeUnfit(id: number, field: string, decoder: RowDecoder): boolean {
    const { store, format, clock } = this.table;
    const entry = rowOf(store.rows!, this.rights.readable, id, clock.nowMs());
    const decoded = entry && decoder.decode(entry, contentTypeOf(entry));
    if (!decoded) return false;
    if (!('form' in decoded) || decoded.form === 'partial' || decoded.document === undefined) return true;
    const { types } = format.value;
    const type = types!.get(field)!;
    return Path.of(field).some({ ...decoded.document, types }, (document, at) => type.differsInSql(document, at));
  }

  hasIndexOn(fields: readonly string[]): boolean {
    return this.table.indexes?.all.some((index) => index.fields.some((field) => fields.includes(field))) ?? false;
  }
}
