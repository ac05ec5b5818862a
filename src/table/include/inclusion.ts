import { attempt } from '../../formats/codec.ts';
import { awaitRowSchemas, DocumentReader, shownJson } from '../../formats/documents/documents.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { itemsOf, JsonReader } from '../../formats/json/text.ts';
import { Filter } from '../../query/filter.ts';
import type { Hint } from '../../query/hints/field-check.ts';
import type { PlannedInclude } from '../../query/include-plan.ts';
import { parseQuery } from '../../query/query.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { paced } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import { Deadline } from '../consistency.ts';
import { PinnedRows } from '../execute/pinned-rows.ts';
import type { QueryResult } from '../execute/result.ts';
import type { PageMemory } from '../memory/page-memory.ts';
import { awaited, type Steps } from '../steps.ts';
import type { Table } from '../table.ts';
import { foreignValues, keyTextOf } from './foreign-keys.ts';
import type { Includes } from './includes.ts';
import { Mismatch } from './mismatch.ts';
import type { Here, Source } from './source.ts';

type Planned = PlannedInclude<Source>;

/** The related rows that are joined to one row of the result. */
export interface Included {
  /** A JSON object with a member for each include. */
  readonly json: string;
  /** Names the lists that were cut at their limit, such as `lines` and `lines.2.parts`. */
  readonly cut: readonly string[];
}

/** Says how far this node had read each table of a response. The request's own table comes first. */
export interface IncludedTables {
  readonly tables: readonly (Pick<Table, 'name' | 'topic'> & {
    readonly tableName: string;
    readonly positions: readonly number[];
  })[];
  /**
   * The age of the oldest data in the response, if any of its tables is being served from a snapshot because Kafka has
   * not answered since the start. Otherwise it is undefined.
   */
  readonly staleMs: number | undefined;
}

/**
 * Is told which related rows a request looks up in other tables. A live query uses this to run again when those rows
 * change.
 */
export interface ReadListener {
  /**
   * Is called before a related row is looked up by its key, so that a live query can watch that key. `text` is the key
   * as a client would write it.
   */
  key(source: Source, text: Buffer): void;
  /**
   * Is called before a join queries the table `source` for a list of related rows. It tells a live query which rows its
   * result depends on: those that match `equal`. That filter is the join condition alone, without the join's own
   * `where` filter.
   */
  children(source: Source, equal: Filter): void;
}

/**
 * Limits the related rows that all includes together may join to one row of the result. docs/INCLUDES.md quotes these
 * numbers.
 */
const entryLimits = { rows: 10_000, length: 16 * 1024 * 1024 } as const;
const defaultLimit = 100;
/**
 * Limits the bytes that one list of related rows fetches from other nodes. Whole stored values count, even if only some
 * fields are shown.
 */
const listBytesMax = 4 * entryLimits.length;
const plainQuery = parseQuery({});
const nestedMember = '$included';

/**
 * Finds the included rows for one response. Its steps throw `include_too_large`, or any error that a query can throw.
 */
export class Inclusion {
  readonly #includes: Includes;
  readonly #onRead: ReadListener | undefined;
  readonly #memory: PageMemory | undefined;
  readonly #pace: ReturnType<typeof paced>;
  readonly #deadline: Deadline;
  readonly #here: Here;
  /** The age of the oldest data that other nodes have sent. */
  #ageMs = 0;
  /**
   * The threshold for `isLate`: once less time than this is left until the deadline, the page takes no more entries.
   */
  readonly #reserveMs: number;
  /**
   * The positions of the included tables. They are taken before any row is read, so that the rows include every write
   * up to them.
   */
  readonly #positions: readonly (readonly number[])[];
  readonly #mismatches = new Map<Planned, Mismatch>();
  /** How many related rows have been joined so far to the result row that is being built. */
  #rows = 0;
  /** How many characters of JSON have been joined so far to the result row that is being built. */
  #length = 0;
  /** The paths of the lists of related rows that were cut off at their limit, in the result row that is being built. */
  #cut: string[] = [];

  constructor(
    includes: Includes,
    given?: Deadline,
    { onRead, memory }: { onRead?: ReadListener; memory?: PageMemory } = {},
  ) {
    const { clock, readTimeoutMs } = includes.own.table;
    const deadline = given ?? new Deadline(clock, readTimeoutMs);
    this.#includes = includes;
    this.#onRead = onRead;
    this.#memory = memory;
    this.#pace = paced(clock, includes.own.rights.user);
    this.#deadline = deadline;
    const note = (ageMs: number): void => {
      this.#ageMs = Math.max(this.#ageMs, ageMs);
    };
    this.#here = { level: 'local', deadline, age: { note } };
    this.#reserveMs = Math.max(0, deadline.leftMs - deadline.timeoutMs / 2);
    this.#positions = includes.sources.map((source) => source.table.readPositions);
  }

  /**
   * Whether the page should take no more rows, because joining their related rows is taking too long. The joins may use
   * half of the request's timeout. If less than that was left when they began, they may run until the request's
   * deadline.
   */
  get isLate(): boolean {
    return this.#deadline.leftMs < this.#reserveMs;
  }

  /** Returns the included rows for one value of the request's own table. */
  *of(key: Buffer, stored: StoredValue): Steps<Included> {
    const { own, plan } = this.#includes;
    this.#rows = 0;
    this.#length = 0;
    this.#cut = [];
    const json = yield* this.#members(plan, own, yield* documentOf(own, key, stored, plan), '');
    return { json, cut: this.#cut };
  }

  /**
   * Returns hints about the request's joins that can never find a row, for example because of a misspelled field. Call
   * it after all rows of the response have been joined.
   */
  *hints(): Steps<Hint[]> {
    const hints: Hint[] = [];
    // A request on a named view gets no hints. Hints are made from samples of the tables, and so could reveal rows and
    // fields that the view hides.
    if (this.#includes.own.view.hidesFields) return hints;
    for (const mismatch of this.#mismatches.values()) hints.push(...(yield* mismatch.hints(this.#deadline)));
    return hints;
  }

  /**
   * Returns the positions that the response reports for the queried table and for each joined table. Call it after the
   * last row of the response. The caller supplies those of the queried table as `ownPositions`, and must ensure that
   * its rows include every write before them.
   */
  end(ownPositions: readonly number[]): IncludedTables {
    const { own, sources } = this.#includes;
    // Throw if a joined table was closed or cleared while the response was being built. Some of its rows may then have
    // been reported as missing.
    for (const source of sources) source.checkWhole();
    let staleMs = own.table.replica.staleMsOf(this.#ageMs);
    const tables = [own, ...sources.filter((source) => source !== own)].map((source) => {
      const { name: tableName, topic, staleMs: ms } = source.table;
      if (ms !== undefined) staleMs = Math.max(ms, staleMs ?? 0);
      return {
        name: source.rights.name,
        tableName,
        topic,
        positions: source === own ? ownPositions : this.#positions[sources.indexOf(source)]!,
      };
    });
    return { tables, staleMs };
  }

  *#members(plan: readonly Planned[], from: Source, parent: Document | undefined, place: string): Steps<string> {
    let json = '';
    for (const include of plan) {
      const turn = this.#pace();
      if (turn !== undefined) yield* this.#awaitTurn(turn);
      const values = foreignValues(include.link, parent, include.source.types);
      const mismatch = getOrAdd(this.#mismatches, include, () => new Mismatch(include, from));
      mismatch.see(parent, values);
      const at = place + include.name;
      const rows = yield* include.link.by === 'key'
        ? this.#rowByKey(include, values, at)
        : this.#list(include, values, at);
      mismatch.hasFound ||= rows !== 'null' && rows !== '[]';
      json += `${json === '' ? '' : ','}"${include.name}":${rows}`;
    }
    return `{${json}}`;
  }

  *#rowByKey(include: Planned, values: readonly string[] | undefined, place: string): Steps<string> {
    const { source, link, where } = include;
    const { format } = source.table;
    const text = values && keyTextOf(link, values, format.names.key === 'json');
    if (text === undefined) return 'null';
    this.#onRead?.key(source, text);
    const entry = yield* source.entryOf(text, this.#here);
    if (entry === undefined) return 'null';
    const [key, stored] = entry;
    const document = yield* documentOf(source, key, stored, include.include, where);
    if (document === undefined) {
      return yield* this.#counted(withoutJson(include, stored, this.#includes.own.view.hidesFields));
    }
    const matches = where?.matchesInTurns(document, where.rowOf(format, key, stored)) ?? true;
    if (!(matches instanceof Promise ? yield* awaited(() => matches) : matches)) return 'null';
    return yield* this.#row(include, stored, document, place);
  }

  *#list(include: Planned, values: readonly string[] | undefined, place: string): Steps<string> {
    const { source, where, index, order = plainQuery.order, limit = defaultLimit } = include;
    // Builds the filter that finds the related rows: their join fields must equal the foreign key in `values`. If a
    // filter cannot hold one of these values, no row can match, and the list is empty.
    const equal = values && attempt(() => Filter.equal(include.link.childFields, values).typed(source.types));
    if (equal === undefined) return '[]';
    const filter = where === undefined ? equal : Filter.both(equal, where);
    this.#onRead?.children(source, equal);
    // The whole list comes from one run of the query, so that it shows one moment. A run drops the rows that stop
    // matching meanwhile, and may end with too few. The next run then asks for spare rows.
    for (let asked = limit; ; asked *= 2) {
      const pinned = new PinnedRows(source.table.working.account, this.#includes.own.rights.user);
      try {
        const query = { ...plainQuery, filter, order, limit: asked, index: index!.join() };
        const { entries, after } = yield* this.#whole(yield* source.resultOf(query, this.#here, pinned));
        const matches = entries.length + pinned.size;
        if (after === undefined || matches >= limit) {
          // Concatenate the rows, because `join` would copy all values once more.
          let rows = '';
          for (let i = 0; i < Math.min(matches, limit); i += 1) {
            const turn = this.#pace();
            if (turn !== undefined) yield* this.#awaitTurn(turn);
            const { 0: key, 1: stored } = entries[i] ?? pinned.take();
            const document =
              include.include.length === 0 ? undefined : yield* documentOf(source, key, stored, include.include);
            rows += (i === 0 ? '' : ',') + (yield* this.#row(include, stored, document, `${place}.${i}`));
          }
          if (after !== undefined || matches > limit) this.#cut.push(place);
          return `[${rows}]`;
        }
      } finally {
        pinned.release();
      }
      this.#checkTime();
    }
  }

  /**
   * Fetches the remaining pages of a list of related rows from a divided table. The rows of other nodes cannot be
   * pinned, so their bytes are checked against the limit as they arrive.
   */
  *#whole(first: QueryResult): Steps<QueryResult> {
    let result = first;
    while (result.more !== undefined) {
      this.#checkTime();
      if (result.entries.reduce((bytes, { 1: { latin1 } }) => bytes + latin1.length, 0) > listBytesMax) {
        const detail = `The rows of one list take more than ${listBytesMax} bytes in their divided table. Give it a lower "limit".`;
        throw new BitacoraError('include_too_large', detail);
      }
      const next = yield* awaited(result.more);
      result = { ...next, entries: [...result.entries, ...next.entries] };
    }
    return result;
  }

  *#row(include: Planned, stored: StoredValue, document: Document | undefined, place: string): Steps<string> {
    const { source, fields, include: inner } = include;
    const json = yield* this.#counted(shownJson(source.table.format.value, stored, fields).trim());
    if (inner.length === 0 || !json.startsWith('{')) return json;
    const own = itemsOf(json).filter((member) => new JsonReader(member).name() !== nestedMember);
    return `{${[...own, `"${nestedMember}":${yield* this.#members(inner, source, document, `${place}.`)}`].join()}}`;
  }

  *#counted(json: string): Steps<string> {
    const room = this.#memory?.add(json.length);
    if (room !== undefined) yield room;
    this.#rows += 1;
    this.#length += json.length;
    if (this.#rows <= entryLimits.rows && this.#length <= entryLimits.length) return json;
    const limit = this.#rows > entryLimits.rows ? `${entryLimits.rows} rows` : `${entryLimits.length} characters`;
    const detail = `The includes of one entry have more than ${limit}. Give them a lower "limit", or fewer "fields".`;
    throw new BitacoraError('include_too_large', detail);
  }

  *#awaitTurn(turn: Promise<void>): Steps<void> {
    this.#checkTime();
    yield turn;
  }

  #checkTime(): void {
    const { leftMs, timeoutMs } = this.#deadline;
    if (leftMs >= 0) return;
    const detail = `The includes did not end within ${timeoutMs} ms. Ask for fewer entries, or give each list an index that has the fields of "on" and then the first of "sort".`;
    throw new BitacoraError('query_too_slow', detail);
  }
}

/**
 * Returns the row as a document, after fetching the schemas that the links of `plan` and the filter need. Returns
 * undefined if the value is not JSON.
 */
function* documentOf(
  source: Source,
  key: Buffer,
  stored: StoredValue,
  plan: readonly Planned[],
  where?: Filter,
): Steps<Document | undefined> {
  const format = source.table.format.value;
  const readsKey =
    where?.fields.some(({ path }) => path.readsKey) ||
    plan.some(({ link }) => link.parentFields.some((path) => path.readsKey));
  for (;;) {
    const document = new DocumentReader(format).ofRow(key, stored);
    if (document === 'not JSON') return undefined;
    if (document !== 'lacking' && !(readsKey && document.key?.fault === 'lacking')) return document;
    yield () => awaitRowSchemas(format, key, stored);
  }
}

/**
 * Returns the JSON that stands for a related row whose value is not JSON.
 *
 * - Plain text becomes a string. Text has no fields, so it becomes `null` (no match) if the include has `where`, and
 *   `{}` if it has `fields`.
 * - Any other value becomes a `$decodeError` object, so that it is not mistaken for a missing row.
 *
 * `hidesReason` leaves out the decoder's message, which may quote data that a named view hides.
 */
function withoutJson(
  { source, where, fields }: Planned,
  { latin1, contentType }: StoredValue,
  hidesReason: boolean,
): string {
  const members = source.table.format.value.members(latin1, contentType);
  const { value, encoding, decodeError } = JSON.parse(`{${members}}`) as Record<string, unknown>;
  if (decodeError !== undefined || encoding !== undefined) {
    return JSON.stringify({
      $decodeError: hidesReason ? 'It cannot be decoded.' : (decodeError ?? 'It is neither JSON nor text.'),
    });
  }
  return where !== undefined ? 'null' : fields !== undefined ? '{}' : JSON.stringify(value);
}
