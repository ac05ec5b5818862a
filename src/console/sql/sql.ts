// The SQL page. The console loads the files of this folder only when this page is opened.

import { guarded, resultLine } from '../../formats/csv.ts';
import type { TypeRemedy } from '../../query/hints/type-remedy.ts';
import { addressOf, type Place } from '../base/address.ts';
import { ApiError, keyText } from '../base/api.ts';
import { button, count, duration, h, rowCount, saveFile, verbatim } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { type DisplayZone, timeOf } from '../base/time.ts';
import { fieldView } from '../base/value.ts';
import { progressView } from '../log/read-view.ts';
import { cell } from '../rows/download.ts';
import { chartView } from './chart.ts';
import {
  type ColumnJson,
  hasZone,
  isNumber,
  type Progress,
  type Result,
  readColumns,
  readResult,
  readTables,
  sqlName,
} from './requests.ts';
import { readSample, suggestions, tableToSuggest } from './suggest.ts';
import { type Translation, translations } from './translate.ts';

const shownLimits = { rows: 1_000, cells: 20_000, characters: 5_000_000 };
const fileLimits = { rows: 100_000, cells: Infinity, characters: 50_000_000 };
const listedMax = 200;
const progressEveryMs = 500;

await new Promise((resolve) => {
  document.head.append(h('link', { rel: 'stylesheet', href: 'console/sql.css', onload: resolve, onerror: resolve }));
});

/** A statement, and what became of it. */
interface Statement {
  sql: string;
  zone: DisplayZone;
  result?: Result;
  problem?: Error;
  tookMs?: number;
  /** The series that the user has chosen for each chart. */
  series?: Map<string, string[] | undefined>;
}

/** The state of the page. The statement and its result stay until the login changes. */
export class SqlPage {
  readonly host: Host;
  // The SQL in the editor.
  text = '';
  sought = '';
  /** The statements that the user can choose: suggestions, or those from "Open in SQL". */
  offers: Translation[] = [];
  /** The statement that the page has suggested in the editor. The URL omits it until the user runs or changes it. */
  suggested = '';

  tables: string[] | Error | undefined;
  /** The columns of the tables that are unfolded. They are undefined while they load. */
  columns: Map<string, ColumnJson[] | Error | undefined> = new Map();
  /** The last statement, and what became of it. */
  last: Statement | undefined;

  /** The request that is under way. */
  running: { stop: AbortController; startMs: number; progress?: Progress } | undefined;
  note = '';

  constructor(host: Host) {
    this.host = host;
  }

  /**
   * Puts the URL's SQL into the editor, but does not run it: any web page can link here, and a statement may be costly.
   */
  visit(place: Place) {
    void orProblem(readTables()).then((tables) => {
      this.tables = tables;
      this.host.render();
      if (place.sql + place.table === '' && Array.isArray(tables)) void this.suggest(tables);
    });
    if (place.sql !== '') {
      this.suggested = '';
      if (keyText(place.sql) !== this.text) this.begin(keyText(place.sql));
    } else if (place.table !== '') void this.translate(place);
    else if (this.text !== this.suggested) this.remember();
  }

  /** Offers statements for the present tables, unless the editor has one that the user has written or asked for. */
  async suggest(names: string[]) {
    const { hash } = location;
    const isFree = () => location.hash === hash && (this.text === '' || this.text === this.suggested);
    const name = tableToSuggest(names, this.host.tables());
    if (name === undefined || !isFree()) return;
    const table = this.host.tables().find((each) => each.table === name);
    const rows = await readSample(table);
    if (!isFree()) return;
    this.offers = suggestions(name, table, rows);
    // A user who has entered the editor is about to type.
    if (document.activeElement !== editor()) {
      this.suggested = this.offers[0]!.sql;
      this.setText(this.suggested);
    }
    this.host.render();
  }

  begin(text: string) {
    this.cancel();
    this.setText(text);
    this.last = undefined;
    this.offers = [];
    this.note = '';
  }

  /** Translates the Rows page's query to SQL, and puts it into the editor. */
  async translate(place: Place) {
    const { hash } = location;
    const name = keyText(place.table);
    this.begin('');
    this.note = `Reading the columns of “${name}” …`;
    const columns = await this.unfold(name);
    this.note = '';
    if (location.hash !== hash || this.text !== '') return this.host.render();
    const { zone } = this.host;
    const table = this.host.tables().find((each) => each.table === name);
    try {
      if (columns instanceof Error) throw columns;
      this.offers = translations(place, columns, { table, zone });
      this.choose(this.offers[0]?.sql ?? '');
    } catch (error) {
      this.last = { sql: '', zone, problem: error as Error };
      this.host.render();
    }
  }

  choose(sql: string) {
    this.setText(sql);
    this.remember();
    this.host.render();
    editor()?.focus();
  }

  setText(text: string) {
    this.text = text;
    const area = editor();
    if (area && area.value !== text) area.value = text;
  }

  /** Puts the statement into the URL, where "Share" and a reload find it. */
  remember() {
    if (!location.hash.startsWith('#/sql')) return;
    this.suggested = '';
    const sql = encodeURIComponent(this.text.replace(/\p{Surrogate}/gu, '\ufffd'));
    const zone = encodeURIComponent(this.host.zone.name);
    history.replaceState(null, '', addressOf('sql', { table: '', sql, zone }));
  }

  async unfold(name: string) {
    this.columns.set(name, undefined);
    const columns = await orProblem(readColumns(name));
    if (this.columns.has(name)) this.columns.set(name, columns);
    this.host.render();
    return columns;
  }

  /** Runs a statement. Resolves with its result or error, or with undefined if the user cancels. */
  async ask({ sql, zone }: Statement, limits: typeof shownLimits) {
    this.cancel();
    const own: SqlPage['running'] = { stop: new AbortController(), startMs: Date.now() };
    this.running = own;
    this.note = '';
    const timer = setInterval(this.host.render, progressEveryMs);
    this.host.render();
    const onProgress = (progress: Progress) => {
      own.progress = progress;
    };
    const outcome = await orProblem(readResult({ sql, zone: zone.name }, limits, own.stop.signal, onProgress));
    clearInterval(timer);
    if (own.stop.signal.aborted) return undefined;
    this.running = undefined;
    return outcome;
  }

  async run() {
    if (this.text.trim() === '') return editor()?.focus();
    this.remember();
    const last = { sql: this.text, zone: this.host.zone };
    const startMs = Date.now();
    this.last = last;
    const outcome = await this.ask(last, shownLimits);
    if (outcome === undefined) return;
    const tookMs = Date.now() - startMs;
    this.last = outcome instanceof Error ? { ...last, tookMs, problem: outcome } : { ...last, tookMs, result: outcome };
    this.host.render();
    const place = placeOf(this.last);
    if (place === undefined || this.text !== last.sql) return;
    editor()?.focus();
    editor()?.setSelectionRange(place.start, place.end);
  }

  /** Gives fields the types that a hint or a notice names, and runs its statement again. */
  async applyRemedy(remedy: TypeRemedy, last: Statement) {
    const problem = await orProblem(this.host.explore()!.applyRemedy(remedy));
    if (problem instanceof Error) {
      this.note = `The types were not changed. ${problem.message}`;
      return this.host.render();
    }
    for (const name of this.columns.keys()) void this.unfold(name);
    this.setText(last.sql);
    return this.run();
  }

  /** Saves the result as CSV. A truncated result is fetched again with higher limits. */
  async download(last: Statement) {
    const result = last.result?.isWhole ? last.result : await this.ask(last, fileLimits);
    if (result === undefined) return;
    if (result instanceof Error) this.note = `Nothing was downloaded. ${result.message}`;
    else {
      const { columns, rows, isWhole } = result;
      const texts = [columns.map(({ name }) => guarded(name)), ...rows.map((row) => row.map(cell))];
      // A row without columns becomes an empty cell, because CSV readers skip an empty line.
      const text = texts.map((cells) => resultLine(cells.length === 0 ? [''] : cells)).join('');
      // The BOM makes Excel read UTF-8.
      saveFile('result.csv', /[^\0-~]/.test(text) ? `\ufeff${text}` : text, 'text/csv');
      this.note = isWhole
        ? `Downloaded ${rowCount(rows.length)}.`
        : `The file has only the first ${rowCount(rows.length)}: a download ends at 100,000 rows or 50 MB. “bitacora sql --csv” has no limit.`;
    }
    this.host.render();
  }

  cancel() {
    if (this.running === undefined) return;
    this.running.stop.abort();
    this.running = undefined;
    this.note = 'Cancelled.';
  }

  view() {
    const cancel = () => {
      this.cancel();
      this.host.render();
      editor()?.focus();
    };
    const onkeydown = (event: KeyboardEvent) => {
      if (event.key === 'Escape' && this.running) cancel();
      if (event.key !== 'Enter' || !(event.ctrlKey || event.metaKey)) return;
      event.preventDefault();
      void this.run();
    };
    const oninput = ({ target }: { target: HTMLTextAreaElement }) => {
      this.text = target.value;
    };
    const props = { id: 'statement', 'aria-label': 'Statement', placeholder: 'select * from …', rows: 8, ...verbatim };
    const offer = this.offers.find(({ sql }) => sql === this.text);
    const offers = this.offers.map(({ title, sql }) =>
      button(title, () => this.choose(sql), { 'aria-pressed': String(sql === this.text) }),
    );
    const work = h(
      'section',
      { id: 'work', 'aria-label': 'Statement and result' },
      offers.length > 1 && h('div.forms', { role: 'group', 'aria-label': 'Suggested statements' }, offers),
      h('textarea', { ...props, oninput, onchange: () => this.remember() }, this.text),
      h(
        'div.actions',
        { id: 'controls' },
        button('Run', () => this.run(), { id: 'run', class: 'primary', 'aria-keyshortcuts': 'Control+Enter' }),
        this.running && button('Cancel', cancel, { id: 'cancel' }),
        h('span.hint', this.running ? progressText(this, this.running.startMs) : 'Ctrl+Enter runs the statement.'),
        h('span', { role: 'status' }, this.note),
      ),
      this.running?.progress && progressView({ progress: this.running.progress, isQueued: false }),
      h(
        'div',
        { id: 'differences', role: 'status' },
        offer?.notes.map((text) => h('p', { class: 'problem advice' }, text)),
      ),
      outcomeView(this),
    );
    return [h('h1.hidden', 'SQL'), h('div', { id: 'sql', onkeydown }, work, tablesView(this))];
  }
}

function editor() {
  return document.querySelector<HTMLTextAreaElement>('#statement');
}

function shortType({ type }: ColumnJson) {
  return type.replace(/ with(out)? time zone/, (_, without) => (without ? '' : 'tz'));
}

function orProblem<T>(promise: Promise<T>): Promise<T | Error> {
  const broken = new Error('The connection broke before the whole answer had arrived. Try again.');
  return promise.catch((error) => (error instanceof ApiError ? error : broken));
}

function progressText({ host, running }: SqlPage, startMs: number) {
  const reading = host.tables().filter(({ ready, progress }) => !ready && progress);
  const parts = reading.map(({ table, progress }) => ` Reading “${table}”: ${progress?.percent}%.`);
  if (running?.progress) parts.push(` Reading the log of “${running.progress.table}”.`);
  return `Running for ${Math.floor((Date.now() - startMs) / 1000)} s.${parts.join('')}`;
}

/** Returns the start and end of the word at which the statement failed. The node counts code points from 1. */
function placeOf({ sql, problem }: Statement) {
  const position = problem instanceof ApiError ? problem.problem.position : undefined;
  if (position === undefined) return undefined;
  const start = [...sql].slice(0, position - 1).join('').length;
  const [word = ''] = /^(?:(?:"[^"\n]*"|'[^'\n]*'|[\p{L}\p{N}_$.])+|\S)/u.exec(sql.slice(start)) ?? [];
  return { start, end: start + word.length };
}

/** Shows a hint or a notice. Under `bitacora explore`, a button takes the place of the flags at its end. */
function adviceView(page: SqlPage, last: Statement, text: string, remedy: TypeRemedy | undefined) {
  if (remedy === undefined || !page.host.explore()) return [text];
  const apply = button('Change the types and run again', () => page.applyRemedy(remedy, last));
  return [`${remedy.reason} `, apply];
}

function problemView(page: SqlPage, last: Statement, problem: Error) {
  const { start, end } = placeOf(last) ?? {};
  const before = last.sql.slice(0, start).split('\n');
  const [after = ''] = last.sql.slice(end).split('\n');
  const hint = problem instanceof ApiError && problem.problem.hint;
  return h(
    'div.problem',
    { id: 'fault', role: 'alert' },
    h('strong', problem instanceof ApiError ? problem.detail : problem.message),
    start !== undefined &&
      h(
        'pre.value',
        h('span.muted', `Line ${before.length}: `),
        before.at(-1)?.slice(-80),
        h('mark', last.sql.slice(start, end) || ' '),
        after.slice(0, 80),
      ),
    hint && h('p', adviceView(page, last, hint, problem.problem.remedy)),
  );
}

function outcomeView(page: SqlPage) {
  const { last } = page;
  if (last?.problem) return problemView(page, last, last.problem);
  if (last?.result === undefined) return undefined;
  const { columns, rows, notices, noticeDetails, isWhole } = last.result;
  const { zone } = page.host;
  const cellView = (json: string, at: number) => {
    const column = columns[at]!;
    const time = hasZone(column) && timeOf(json);
    const title = json.length > 40 && (json.startsWith('"') ? JSON.parse(json) : json).slice(0, 2_000);
    const shown = time ? h('time', zone.text(time.ms, time.fraction)) : fieldView(json);
    return h('td', { class: isNumber(column) && 'number', title }, shown);
  };
  const titles = columns.map((column) =>
    h('th', { scope: 'col', class: isNumber(column) && 'number', 'data-type': shortType(column) }, column.name),
  );
  last.series ??= new Map();
  const body = rows.map((row) => h('tr', row.map(cellView)));
  const notes = [
    `${duration(last.tookMs ?? 0)}.`,
    !isWhole && 'The result has more rows. Download it, or narrow the statement.',
    zone.name !== last.zone.name && `The statement ran in the zone ${last.zone.name}.`,
  ];
  return [
    h(
      'div.result',
      { id: 'result' },
      h(
        'p',
        { role: 'status' },
        h('strong', `${isWhole ? '' : 'The first '}${rowCount(rows.length)}`),
        h('span.muted', notes.filter(Boolean).join(' ')),
      ),
      h(
        'div.tools',
        button('Download CSV', () => page.download(last), { title: 'Up to 100,000 rows or 50 MB' }),
      ),
    ),
    h(
      'div',
      { id: 'troubles' },
      notices.map((text, i) =>
        h('p', { class: 'problem advice' }, adviceView(page, last, text, noticeDetails?.[i]?.remedy)),
      ),
    ),
    chartView(last.result, zone, last.series, () => page.host.render()),
    h(
      'div.scroll',
      { id: 'rows', tabindex: 0, role: 'region', 'aria-label': 'Rows of the result' },
      h('table.rows', h('thead', h('tr', titles)), h('tbody', body)),
    ),
  ];
}

function tablesView(page: SqlPage) {
  const { tables, columns, host } = page;
  const nameButton = (name: string) =>
    button(name, () => insert(page, sqlName(name)), { class: 'name', title: `Insert ${sqlName(name)}` });
  const all = Array.isArray(tables) ? tables : [];
  const found = all.filter((name) => name.toLowerCase().includes(page.sought.trim().toLowerCase()));
  const items = found.slice(0, listedMax).map((name) => {
    const toggle = () => {
      if (!columns.delete(name)) void page.unfold(name);
      host.render();
    };
    const own = columns.get(name);
    const inside = Array.isArray(own)
      ? h(
          'ul',
          own.map((column) => h('li', nameButton(column.name), h('span.muted', shortType(column)))),
        )
      : h('p.hint', own?.message ?? 'Reading …');
    const folder = { class: 'fold', 'aria-label': `Columns of ${name}`, 'aria-expanded': String(columns.has(name)) };
    return h('li', { id: `table-${name}` }, button('', toggle, folder), nameButton(name), columns.has(name) && inside);
  });
  const oninput = ({ target }: { target: HTMLInputElement }) => {
    page.sought = target.value;
    host.render();
  };
  const search = { type: 'search', placeholder: 'Find a table', 'aria-label': 'Find a table', value: page.sought };
  const absence = tables instanceof Error ? tables.message : tables ? 'No table was found.' : 'Loading …';
  return h(
    'section',
    { id: 'schema', 'aria-label': 'Tables' },
    h('h2', 'Tables'),
    all.length > 10 && h('input', { ...search, ...verbatim, oninput }),
    items.length > 0 ? h('ul', items) : h('p.hint', absence),
    found.length > listedMax && h('p.hint', `The first ${listedMax} of ${count(found.length)}.`),
  );
}

/** Inserts a name at the cursor. */
function insert(page: SqlPage, name: string) {
  const area = editor()!;
  // A name would break a suggestion that the user has not touched, so it takes its place.
  if (page.text === page.suggested) area.select();
  const isApart = /(^|[\s.(])$/.test(area.value.slice(0, area.selectionStart).slice(-1));
  area.focus();
  // Unlike `setRangeText`, this command can be undone.
  document.execCommand('insertText', false, isApart ? name : ` ${name}`);
  page.remember();
}
