// Runs queries over the log, and keeps what they have found. The console loads this folder only when it reads the log.

import { itemsOf, withoutSpace } from '../../formats/json/text.ts';
import { relativeTime } from '../../query/short-filter.ts';
import type { Place } from '../base/address.ts';
import { ApiError, keyText, lines, type Problem, parseEntries, request } from '../base/api.ts';
import { recordTime } from '../base/cells.ts';
import { type Fields, fieldsOf, membersOf, type Row } from '../base/fields.ts';
import { mayName } from '../base/rights.ts';
import { type Context, isoText } from '../base/time.ts';
import { filtersOf, type Page, queryBody, timeFieldOf } from '../rows/query.ts';

export interface LogRow extends Row {
  table: string;
}

interface Progress {
  offsetsDone: number;
  offsetsTotal: number;
  offsetsKept?: number;
  matches: number;
  bytes?: number;
  bytesEstimate?: number;
  paused?: string;
}

export interface Gap {
  code: string;
  table?: string;
  message: string;
}

interface Result extends Progress {
  complete: boolean;
  gaps: Gap[];
  hints?: Page['hints'];
  after?: string;
  tables?: { table: string; doubts?: string[] }[];
}

/** Makes the body of a request from the members that differ between the requests of one question. */
export type BodyOf = (members: object) => string;

const pageRows = 100;
const retryEveryMs = 500;
/** During a request, the page rests this many times as long as its last redraw took, and so stays free for clicks. */
const restsPerRedraw = 4;
/** A redraw can seem endless if the computer sleeps or its clock is set. */
const restMaxMs = 5_000;

/** Returns the maker of bodies for the rows that the URL selects. It throws if the filter or the range is invalid. */
export function bodiesOf(place: Place, context: Context, common: { tables: string[]; readToEnd: boolean }): BodyOf {
  // Kafka can skip only by the records' own timestamps. The node takes the lower bound from the filter.
  const isByTimestamp = timeFieldOf(place, context.table) === recordTime;
  // A view may hide the timestamps from filters, but it takes both bounds.
  const isHidden = isByTimestamp && !mayName(context.table, recordTime);
  return (members) => {
    const filters = filtersOf(isHidden ? { ...place, from: '', to: '' } : place, context);
    const since = isHidden && place.from !== '' ? (boundOf(keyText(place.from), context) ?? '0s') : undefined;
    const until = isByTimestamp && place.to !== '' ? boundOf(keyText(place.to), context) : undefined;
    return queryBody(filters, { ...common, since, until, ...members });
  };
}

/** Returns a bound of a read. The node resolves a relative one, as the browser's clock may be wrong. */
function boundOf(time: string, { zone }: Context) {
  const [isRelative, amount, unit] = relativeTime.exec(time) ?? [];
  if (!isRelative) return isoText(Math.ceil(zone.moment(time)));
  return Number(amount) < 0 ? `${-Number(amount)}${unit}` : undefined;
}

/** One request to `/rpc/log` at a time, with its progress and its outcome. */
export class LogRead {
  readonly onChange: () => void;
  /** The rows that have been found, by `idOf`. */
  rows: Map<string, LogRow> = new Map();
  /** The length of all entries that have arrived. */
  characters = 0;
  /** The topics of the first page. */
  tables: NonNullable<Result['tables']> = [];
  groups: Fields[] | undefined;
  /** The JSON of each facet in the last result. */
  facets: string[] = [];
  /** The body of the last request. */
  body = '';
  progress: Progress | undefined;
  /** The result of the last request. It is undefined while that runs, and if it was stopped or has failed. */
  result: Result | undefined;
  problem: Error | undefined;
  /** The gaps of all pages that no further page can close. */
  lasting: Gap[] = [];
  /** The cursor of the next page. */
  after: string | undefined;
  /** The numbers of rows and of lasting gaps that lie before the cursor. */
  settled = { rows: 0, gaps: 0 };
  /** The last request that the limit on bytes has cut. A repeat gets further if the node has kept the matches. */
  lastCut: { body: string; offsetsDone: number; isStuck: boolean } | undefined;
  /** Whether the request waits because the process runs too many queries over the log. */
  isQueued = false;
  running: AbortController | undefined;
  /** The redraw that waits for the end of the rest. */
  redraw: ReturnType<typeof setTimeout> | undefined;
  restMs = 0;

  /** Fetches what the body of a request depends on. It is stopped, and fails, as a part of the request. */
  prepare: ((signal: AbortSignal) => Promise<void>) | undefined;

  constructor(onChange: () => void) {
    this.onChange = onChange;
  }

  get gaps() {
    return [...this.lasting, ...(this.result?.gaps.filter(isCut) ?? [])];
  }

  /** Whether a limit or a shutdown has ended the last request. */
  get wasCut() {
    return this.result?.gaps.some(isCut) === true;
  }

  /** Whether the last request has repeated one that was cut, and has read no further. */
  get isStuck() {
    return this.wasCut && this.lastCut?.isStuck === true;
  }

  /** Whether the first request has failed before it read anything. */
  get wasRefused() {
    return (
      this.problem !== undefined && this.progress === undefined && this.rows.size === 0 && this.after === undefined
    );
  }

  /** Whether the pages so far have reached the end of the range. */
  get isAtEnd() {
    return this.result !== undefined && this.result.after === undefined && !this.wasCut;
  }

  get isComplete() {
    return this.isAtEnd && this.result?.complete === true && this.lasting.length === 0;
  }

  stop() {
    this.running?.abort();
    this.running = undefined;
    this.cancelRedraw();
  }

  cancelRedraw() {
    clearTimeout(this.redraw);
    this.redraw = undefined;
  }

  drawNow() {
    this.cancelRedraw();
    const startMs = Date.now();
    this.onChange();
    this.restMs = Math.min(restsPerRedraw * (Date.now() - startMs), restMaxMs);
  }

  drawAfterRest() {
    this.redraw ??= setTimeout(() => this.drawNow(), this.restMs);
  }

  /** Reads the next page of rows, or the last one again if it did not end. */
  readPage(bodyOf: BodyOf, members?: object) {
    // A page that is read again may find rows that belong before those of its last try.
    this.rows = new Map([...this.rows].slice(0, this.settled.rows));
    this.lasting.length = this.settled.gaps;
    return this.run(bodyOf, { limit: pageRows, after: this.after, ...members });
  }

  /** Resolves with whether a result has arrived. */
  async run(bodyOf: BodyOf, members: object) {
    this.stop();
    this.running = new AbortController();
    const { signal } = this.running;
    Object.assign(this, { progress: undefined, result: undefined, problem: undefined, isQueued: false });
    this.drawNow();
    try {
      if (this.prepare) await this.prepare(signal);
      this.body = bodyOf(members);
      for await (const part of lines(await this.send(this.body, signal))) {
        signal.throwIfAborted();
        for (const line of part) this.take(line);
        if (this.result !== undefined) break;
        this.drawAfterRest();
      }
      if (this.result === undefined) throw new TypeError();
    } catch (error) {
      if (signal.aborted) return false;
      this.problem = error instanceof TypeError ? new Error('The connection broke during the read.') : (error as Error);
    }
    this.running = undefined;
    this.drawNow();
    return this.problem === undefined;
  }

  /** Sends the request once the process has room for it. A request that was just aborted may still hold a place. */
  async send(body: string, signal: AbortSignal) {
    for (;;) {
      try {
        const headers = { 'Content-Type': 'application/json' };
        return await request('/rpc/log', { method: 'POST', headers, body, signal });
      } catch (error) {
        if (!(error instanceof ApiError) || error.code !== 'too_many_log_queries') throw error;
      }
      this.isQueued = true;
      this.onChange();
      await new Promise((resolve) => setTimeout(resolve, retryEveryMs));
    }
  }

  /** Runs a request for a caller that needs its result. It rejects if the request fails or the signal aborts. */
  async demand(bodyOf: BodyOf, members: object, signal: AbortSignal) {
    signal.throwIfAborted();
    const stop = () => this.stop();
    signal.addEventListener('abort', stop);
    await this.run(bodyOf, members);
    signal.removeEventListener('abort', stop);
    signal.throwIfAborted();
    if (this.problem) throw this.problem;
  }

  take(line: string) {
    this.isQueued = false;
    if (line.startsWith('{"entry"')) {
      const { entry } = parseEntries<{ entry: LogRow }>(line);
      entry.fields = fieldsOf(entry, 'json');
      this.characters += line.length;
      this.rows.set(idOf(entry), entry);
      return;
    }
    const event: { progress?: Progress; result?: Result; error?: Problem } = JSON.parse(line);
    const { progress, result, error } = event;
    if (error) throw new ApiError(500, error);
    this.progress = result ?? progress;
    // The groups stay text, so that their numbers keep their digits.
    const members = membersOf(withoutSpace(line));
    const ofResult = membersOf(members.get('result') ?? '{}');
    const groups = ofResult.get('groups') ?? members.get('groups');
    if (groups !== undefined) this.groups = itemsOf(groups).map(membersOf);
    if (result === undefined) return;
    this.result = result;
    this.facets = itemsOf(ofResult.get('facets') ?? '[]');
    if (this.after === undefined) this.tables = result.tables ?? [];
    this.after = result.after ?? this.after;
    this.lasting.push(...result.gaps.filter((gap) => !isCut(gap)));
    if (result.after !== undefined) this.settled = { rows: this.rows.size, gaps: this.lasting.length };
    if (result.gaps.some(({ code }) => code === 'bytes_limit')) {
      const { body, lastCut } = this;
      const { offsetsDone } = result;
      this.lastCut = { body, offsetsDone, isStuck: lastCut?.body === body && offsetsDone <= lastCut.offsetsDone };
    }
  }
}

/** Reads the pages of a result until it ends, the node cuts one, or a limit is reached. */
export async function readAllPages(
  read: LogRead,
  bodyOf: BodyOf,
  limits: { rows: number; characters: number },
  signal: AbortSignal,
) {
  while (!read.isAtEnd && !read.wasCut && read.rows.size < limits.rows && read.characters < limits.characters) {
    await read.demand(bodyOf, { limit: Math.min(10_000, limits.rows - read.rows.size), after: read.after }, signal);
  }
}

export function idOf({ table, key }: LogRow) {
  return `${table}:${key}`;
}

function isCut({ code }: Gap) {
  return code === 'bytes_limit' || code === 'cancelled';
}
