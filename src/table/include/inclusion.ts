import { attempt } from '../../formats/codec.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { itemsOf, JsonReader } from '../../formats/json/text.ts';
import { awaitSchema, DocumentReader, shownJson } from '../../formats/query/documents.ts';
import { Filter } from '../../formats/query/filter.ts';
import type { Hint } from '../../formats/query/hints/field-check.ts';
import type { PlannedInclude } from '../../formats/query/include-plan.ts';
import type { Place } from '../../formats/query/order.ts';
import { parseQuery } from '../../formats/query/query.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { paced } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import { Deadline } from '../consistency.ts';
import { awaited, type Steps } from '../steps.ts';
import type { Table } from '../table.ts';
import { foreignValues, keyTextOf } from './foreign-keys.ts';
import type { Includes } from './includes.ts';
import { Mismatch } from './mismatch.ts';
import type { Source } from './source.ts';

type Planned = PlannedInclude<Source>;

/** The included rows of one entry. */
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
  /** The highest `Table.staleMs` among the tables. */
  readonly staleMs: number | undefined;
}

/** Receives notice of the reads that includes make. */
export interface ReadListener {
  /** Is called before the read of the row that `?key=` would find for this text. */
  key(source: Source, text: Buffer): void;
  /** Is called before the read of a list. `equal` is the filter that `on` gives, without the include's `where`. */
  children(source: Source, equal: Filter): void;
  /** Is called after a read, for each value that goes into the response. */
  found(source: Source, stored: StoredValue): void;
}

/** These limits apply to all includes of one entry together. docs/INCLUDES.md states them. */
const entryLimits = { rows: 10_000, length: 16 * 1024 * 1024 } as const;
const defaultLimit = 100;
const plainQuery = parseQuery({});
const nestedMember = '$included';

/** Finds the included rows for one response. Its steps throw `include_too_large`, or any error that a query can throw. */
export class Inclusion {
  readonly #includes: Includes;
  readonly #onRead: ReadListener | undefined;
  readonly #pace: ReturnType<typeof paced>;
  readonly #deadline: Deadline;
  /** The threshold for `isLate`: once less time than this is left until the deadline, the page takes no more entries. */
  readonly #reserveMs: number;
  /** The positions of the included tables. They are taken before any row is read, so that the rows include every write up to them. */
  readonly #positions: readonly (readonly number[])[];
  readonly #mismatches = new Map<Planned, Mismatch>();
  /** The number of rows included in the current entry so far. */
  #rows = 0;
  /** The characters of JSON included in the current entry so far. */
  #length = 0;
  /** The paths of the current entry's included lists that were cut off at their limit. */
  #cut: string[] = [];

  constructor(includes: Includes, given?: Deadline, onRead?: ReadListener) {
    const { clock, readTimeoutMs } = includes.own.table;
    const deadline = given ?? new Deadline(clock, readTimeoutMs);
    this.#includes = includes;
    this.#onRead = onRead;
    this.#pace = paced(clock);
    this.#deadline = deadline;
    this.#reserveMs = Math.max(0, deadline.leftMs - deadline.timeoutMs / 2);
    this.#positions = includes.sources.map((source) => [...source.table.replica.positions]);
  }

  /** Whether the includes have used half of the request's timeout, or its deadline has passed. */
  get isLate(): boolean {
    return this.#deadline.leftMs < this.#reserveMs;
  }

  /** Returns the included rows for one value of the request's own table. */
  *of(stored: StoredValue): Steps<Included> {
    const { own, plan } = this.#includes;
    this.#rows = 0;
    this.#length = 0;
    this.#cut = [];
    const json = yield* this.#members(plan, own, yield* documentOf(own, stored), '');
    return { json, cut: this.#cut };
  }

  /** Returns hints about includes that cannot match. Call it after the last entry. */
  *hints(): Steps<Hint[]> {
    const hints: Hint[] = [];
    // A named view gets no hints, because their samples have rows and fields outside of it.
    if (this.#includes.own.view.named !== undefined) return hints;
    for (const mismatch of this.#mismatches.values()) hints.push(...(yield* mismatch.hints(this.#deadline)));
    return hints;
  }

  /**
   * Returns the positions of all tables, for the response. Call it after the last entry. `ownPositions` are those of the request's own table, and the entries
   * must include every write before them.
   */
  end(ownPositions: readonly number[]): IncludedTables {
    const { own, sources } = this.#includes;
    // A table that was closed meanwhile may have lost rows.
    for (const source of sources) source.checkWhole();
    let staleMs: number | undefined;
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
    const entry = yield* source.entryOf(text, this.#deadline);
    if (entry === undefined) return 'null';
    const [key, stored] = entry;
    const document = yield* documentOf(source, stored);
    if (document === undefined)
      return this.#counted(source, stored, withoutJson(include, stored, this.#includes.own.view.named !== undefined));
    const matches = where?.matchesInTurns(document, where.rowOf(format, key, stored)) ?? true;
    if (!(matches instanceof Promise ? yield* awaited(() => matches) : matches)) return 'null';
    return yield* this.#row(include, stored, document, place);
  }

  *#list(include: Planned, values: readonly string[] | undefined, place: string): Steps<string> {
    const { source, where, index, order = plainQuery.order, limit = defaultLimit } = include;
    // If a value is not allowed in a filter, no child can equal it.
    const equal = values && attempt(() => Filter.equal(include.link.childFields, values).typed(source.types));
    if (equal === undefined) return '[]';
    const filter = where === undefined ? equal : Filter.both(equal, where);
    this.#onRead?.children(source, equal);
    const rows: string[] = [];
    /** The keys that were listed already. A row whose sort fields change may appear on two pages. */
    let seen: Set<string> | undefined;
    let after: Place | undefined;
    // One page may not fill the list, because a page also ends at a size limit, and loses rows that change while it is made.
    do {
      const query = { ...plainQuery, filter, order, limit: limit - rows.length, after, index: index!.join() };
      const page = yield* source.resultOf(query, this.#deadline);
      ({ after } = page);
      if (after !== undefined && rows.length + page.entries.length < limit) seen ??= new Set();
      for (const [key, stored] of page.entries) {
        if (seen !== undefined && seen.size === seen.add(key.toString('latin1')).size) continue;
        const turn = this.#pace();
        if (turn !== undefined) yield* this.#awaitTurn(turn);
        const document = include.include.length === 0 ? undefined : yield* documentOf(source, stored);
        rows.push(yield* this.#row(include, stored, document, `${place}.${rows.length}`));
      }
      if (after !== undefined) this.#checkTime();
    } while (after !== undefined && rows.length < limit);
    if (after !== undefined) this.#cut.push(place);
    return `[${rows.join()}]`;
  }

  *#row(include: Planned, stored: StoredValue, document: Document | undefined, place: string): Steps<string> {
    const { source, fields, include: inner } = include;
    const json = this.#counted(source, stored, shownJson(source.table.format.value, stored, fields).trim());
    if (inner.length === 0 || !json.startsWith('{')) return json;
    const own = itemsOf(json).filter((member) => new JsonReader(member).name() !== nestedMember);
    return `{${[...own, `"${nestedMember}":${yield* this.#members(inner, source, document, `${place}.`)}`].join()}}`;
  }

  #counted(source: Source, stored: StoredValue, json: string): string {
    this.#onRead?.found(source, stored);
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

/** Returns the value as a document, after fetching its schema if necessary. Returns undefined if the value is not JSON. */
function* documentOf(source: Source, stored: StoredValue): Steps<Document | undefined> {
  const format = source.table.format.value;
  const document = new DocumentReader(format).of(stored);
  if (document !== 'lacking') return document === 'not JSON' ? undefined : document;
  yield () => awaitSchema(format, stored);
  return yield* documentOf(source, stored);
}

/**
 * Returns the JSON to include for a row whose value is not JSON. Plain text gives `null` with `where`, `{}` with `fields`, and otherwise a string. Any
 * other value gives `$decodeError`, so that it is not mistaken for a missing row. A named view sets `hidesReason`, because the decoder's error may
 * quote the row.
 */
function withoutJson(
  { source, where, fields }: Planned,
  { latin1, contentType }: StoredValue,
  hidesReason: boolean,
): string {
  const members = source.table.format.value.members(latin1, contentType);
  const { value, encoding, decodeError } = JSON.parse(`{${members}}`) as Record<string, unknown>;
  if (decodeError !== undefined || encoding !== undefined)
    return JSON.stringify({
      $decodeError: hidesReason ? 'It cannot be decoded.' : (decodeError ?? 'It is neither JSON nor text.'),
    });
  return where !== undefined ? 'null' : fields !== undefined ? '{}' : JSON.stringify(value);
}
