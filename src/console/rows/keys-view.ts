// Draws the Rows page: a list of keys or rows, and one key in detail.

import { plural } from '../../runtime/with-commas.ts';
import { addressOf, unfiltered } from '../base/address.ts';
import { keyParameter, keyText, type Table } from '../base/api.ts';
import { button, type Child, count, duration, h, rowCount } from '../base/dom.ts';
import { beginsWith, may, mayReadLog, maySql, noRightNote } from '../base/rights.ts';
import { emptyTableHelp } from '../welcome/welcome.ts';
import { aboutTable, completeNote, costNote, coverageNote, hiddenNote, keepNote } from './about.ts';
import { cardId, cardList, toggledColumns } from './cards/cards.ts';
import { columnChooser } from './chooser.ts';
import { memoryNotice, missingBeforeMs } from './coverage.ts';
import { downloadButton } from './download-button.ts';
import { filterBar } from './filter/filter.ts';
import { searchBox } from './filter/search.ts';
import { begin } from './key/key.ts';
import { keyDetail } from './key/key-view.ts';
import { follow, type KeysPage, load } from './keys.ts';
import { entryTable, toolbar } from './list.ts';
import { buildingNote, isQuery, midnightNote, type Page, readAll, undecodedNote } from './query.ts';
import { rowTable } from './rows.ts';
import { timelineView } from './timeline/timeline-view.ts';

const longRestMs = 5_000;

/** Names a long pause between updates of the rows or the bars. Otherwise the user would think that nothing changes. */
function paceNote({ restMs, timeline }: KeysPage) {
  const barsMs = timeline.chart && timeline.restMs > restMs ? timeline.restMs : 0;
  const text = Object.entries({ Rows: restMs, Bars: barsMs })
    .filter(([, ms]) => ms >= longRestMs)
    .map(([part, ms]) => `${part} update at most every ${duration(ms)}`)
    .join('. ');
  if (text === '') return undefined;
  const title = 'The last update was slow, so the page waits longer before the next one. That spares the node.';
  return h('span.muted', { id: 'pace', title }, text);
}

function applyFilter(page: KeysPage, text: string) {
  const filter = encodeURIComponent(text);
  if (filter === page.host.place().filter) page.askAgain();
  else location.assign(page.address({ filter, after: '' }));
}

/** Puts the search into the URL. Back undoes the whole search, not each letter. */
function applySearch(page: KeysPage, search: string) {
  const place = page.host.place();
  if (search === place.search) return;
  const address = page.address({ search, after: '' });
  if (place.search === '') location.assign(address);
  else location.replace(address);
}

/** Opens or closes the card of a column. The focus goes to the card, or back to the column. */
function toggleCard(page: KeysPage, field: string) {
  const moveFocus = () => {
    const opener = [...document.querySelectorAll<HTMLElement>('th button')].find(
      ({ ariaLabel }) => ariaLabel === `Values of ${field}`,
    );
    (document.getElementById(cardId(field)) ?? opener)?.focus();
  };
  addEventListener('hashchange', moveFocus, { once: true });
  location.assign(page.address({ columns: toggledColumns(page.host.place(), field) }));
}

async function save(page: KeysPage, table: Table) {
  const { csvOf, download, limits, recordColumns } = await import('./download.ts');
  const { place, host, log } = page;
  const chosen = place.fields === '' ? undefined : [...(page.lead ? [page.lead.time] : []), ...page.shownNames];
  const readMemory = async (signal: AbortSignal) => {
    const { rows, isWhole } = await readAll(place, limits, host.options(signal));
    return { rows, isTooLarge: !isWhole, isOnlyMemory: missingBeforeMs(page) !== undefined };
  };
  await download(page, place.table, async (saving) => {
    const contents = await (log ? log.rowsToSave(saving) : readMemory(saving.signal));
    // Export all fields by default: other pages may have more.
    const names = chosen ?? (table.rows === 'records' ? recordColumns(contents.rows) : undefined);
    return { ...contents, csv: csvOf(contents.rows, names) };
  });
}

export function keysView(page: KeysPage) {
  const { host, place, panel } = page;
  const table = host.table();
  const detail = page.log?.detail() ?? keyDetail(panel);
  const create = may(table, 'write') && button('New key', () => begin(panel, 'new'), { id: 'new', class: 'primary' });
  const search = searchBox(page.searchBox, place.search, (text) => applySearch(page, text));
  const filter = filterBar(page.completion, keyText(place.filter), (text) => applyFilter(page, text));
  const boxes = page.showsRows ? [search, filter] : [];
  return [
    h('h1.hidden', 'Rows'),
    h(
      'div',
      { id: 'browser', class: detail ? 'open' : page.showsRows && 'wide' },
      h(
        'section',
        { id: 'list', 'aria-label': 'Rows' },
        toolbar('keys', host, place, ...boxes, create),
        listView(page, table),
      ),
      h(
        'section',
        { id: 'detail', 'aria-label': 'Chosen key', tabindex: -1 },
        detail ?? h('p.empty', 'Choose a key to see its value.'),
      ),
    ),
  ];
}

function listView(page: KeysPage, table: Table | undefined) {
  const { place, list, problem, isBuilding, trail, total } = page;
  if (table === undefined) return h('p.empty', 'Choose another table.');
  if (noRightNote(table) !== undefined) return h('p.empty', noRightNote(table));
  if (problem instanceof TypeError) return h('p.problem', { role: 'alert' }, 'The connection to the node broke.');
  if (problem !== undefined && !isBuilding) {
    const all = isQuery(place) && h('a', { href: page.address(unfiltered) }, 'Show all rows');
    return [h('p.problem', { role: 'alert' }, problem.message), all];
  }
  if (list === undefined || problem !== undefined) {
    const newest = page.host.explore()?.preview(page.host.context());
    const meanwhile = newest && ' Meanwhile, these are the newest rows of the whole topic.';
    return [h('p.hint', { role: 'status' }, isBuilding ? buildingNote : 'Loading …', meanwhile), newest];
  }
  const { rows, next } = list;
  const isPart = place.after !== '' || next !== undefined;
  if (page.log) return [...rowsView(page, table, list, total), page.log.footer()];
  const isWhole = missingBeforeMs(page) === undefined;
  if (rows.length === 0 && !isPart && isWhole && (!isQuery(place) || page.isWholeTable)) return emptyList(page, table);
  const previous = trail[trail.indexOf(place.after) - 1];
  const links = [
    previous !== undefined && h('a', { href: page.address({ after: previous, key: '' }) }, '← Previous'),
    next && h('a', { href: page.address({ after: next, key: '' }) }, 'Next →'),
  ];
  const pages = (text: Child) => h('nav.pages', { id: 'pages', 'aria-label': 'Pages of keys' }, text, links);
  const all = page.isWholeTable && isPart && !table.divided ? table.keys : undefined;
  if (page.showsRows) {
    return [
      ...rowsView(page, table, list, all ?? total),
      isPart && pages(h('span', `${rowCount(rows.length)} on this page`)),
    ];
  }
  const noun = plural(all ?? rows.length, 'key');
  return [
    hiddenNote(table) && h('p.hint', hiddenNote(table)),
    entryTable(rows, (key) => page.address({ key }), page.host.context(), place.key),
    pages(
      h('span', { role: 'status' }, `${count(rows.length)}${all === undefined ? '' : ` of ${count(all)}`} ${noun}`),
    ),
  ];
}

function rowsView(page: KeysPage, table: Table, list: Page, all: KeysPage['total']) {
  const { host, place, log, lead, columns, live, isEditing, isBuilding, download: saving } = page;
  const { rows, next, notJson, hints = [] } = list;
  const toggleEditing = () => {
    page.isEditing = !page.isEditing;
    host.render();
  };
  const mayEdit = rows.some((row) => row.fields && may(table, 'write', keyParameter(row.key, row.keyEncoding)));
  const toggle = () => {
    host.isLive = !host.isLive;
    follow(page);
    host.render();
  };
  const sinceMs = missingBeforeMs(page);
  const isPartial = sinceMs !== undefined;
  const uncounted = all === undefined ? 'Counting …' : 'Not counted';
  const counted = log?.total ?? (typeof all === 'number' ? rowCount(all) + (isPartial ? ' in memory' : '') : uncounted);
  let absence = log?.absence;
  if (!log && next) absence = 'No row on this page matches.';
  else if (!log && !isPartial) absence = 'No row matches.';
  const problems = [all instanceof Error && all.message, live?.problem?.message, saving.problem];
  const notes = [
    isBuilding && buildingNote,
    !log && (isPartial ? hiddenNote(table) : coverageNote(table, list.completeSince ?? table.completeSince, host.zone)),
    keepNote(table),
    !table.view && costNote(list),
    notJson && 'Values that are not JSON are left out.',
    undecodedNote(hints),
    isEditing && mayEdit && 'Click a cell to edit it.',
    saving.text,
  ];
  const filter = keyText(place.filter);
  const toggleField = (field: string) => toggleCard(page, field);
  const reload = () => {
    void load(page);
    host.render();
  };
  const openInSql = () =>
    location.assign(addressOf('sql', { ...host.place(), every: page.timeline.chart?.step.text ?? '' }));
  // Skip the histogram's hint if the rows' query gave a hint about the same field.
  const fields = hints.map(({ field }) => field);
  const chartHint = page.timeline.hints.find(({ field }) => field && !fields.includes(field));
  const shownHints = [...hints, ...(chartHint ? [chartHint] : [])].filter((hint) => !undecodedNote([hint]));
  const reasons = [midnightNote(place, host.context()) ?? [], shownHints.map(({ message }) => message)].flat();
  return [
    timelineView(page),
    h(
      'div.result',
      { id: 'result' },
      h(
        'p',
        { role: 'status' },
        h('strong', counted),
        notes.map(
          (note) => Boolean(note) && h('span.muted', note === costNote(list) ? { class: 'muted cost' } : {}, note, ' '),
        ),
      ),
      h(
        'div.tools',
        columnChooser(
          { all: [...columns.keys()], shown: page.shownNames, lead, typeOf: (name) => page.typeOf(name) },
          (fields) => location.replace(page.address({ fields })),
          host,
        ),
        aboutTable(table, list, host),
        mayEdit && button('Edit cells', toggleEditing, { id: 'editing', 'aria-pressed': String(isEditing) }),
        !log &&
          button('Live', toggle, {
            id: 'live',
            class: live && !live.problem && 'on',
            'aria-pressed': String(host.isLive),
          }),
        live && paceNote(page),
        downloadButton(page, () => save(page, table)),
        maySql(table) && button('Open in SQL', openInSql),
      ),
    ),
    log
      ? h('div', { id: 'coverage', tabindex: -1, 'data-keeps-focus': true }, log.status())
      : isPartial && memoryNotice(page, sinceMs, () => page.readLog()),
    h(
      'div',
      { id: 'troubles' },
      problems.map((text) => text && h('p.problem', { role: 'alert' }, text)),
      rows.length > 0 && reasons.map((text) => h('p', { class: 'problem advice' }, text)),
    ),
    h(
      'div',
      { id: 'data' },
      cardList(
        page,
        { filter, apply: (text) => applyFilter(page, text), toggle: toggleField, reload },
        isPartial && !log,
      ),
      rows.length > 0
        ? rowTable(rows, page, { table, toggle: toggleField })
        : h(
            'div.empty',
            { role: 'status' },
            absence && h('p', absence),
            reasons.map((text) => h('p.why', text)),
            historyNote(page),
            place.search !== '' && !page.isRecords && !table.view && headersNote(page),
            place.from + place.to !== '' &&
              h('a', { href: page.address({ from: '', to: '', after: '' }) }, 'Look at all times'),
          ),
    ),
  ];
}

function historyNote(page: KeysPage) {
  const { prefix, search } = page.place;
  const key = beginsWith(search, prefix) ? search : prefix;
  if (key === '' || page.isRecords || !may(page.host.table(), 'history', key)) return undefined;
  const href = page.address({ key, tab: 'history' });
  return h('p.why', `Was the key “${keyText(key)}” deleted? `, h('a', { href }, 'Show its history'));
}

function headersNote(page: KeysPage) {
  const { table, search } = page.place;
  const href = addressOf('search', { table: '', topics: table, filter: search });
  return h(
    'p.why',
    'In a table of keys, the search does not look at headers or earlier values. ',
    mayReadLog(page.host.table()) && h('a', { href }, 'Search every record'),
  );
}

function emptyList(page: KeysPage, shown: Table) {
  const { skipped, completeSince } = shown;
  const { table, prefix } = page.place;
  const hidden = hiddenNote(shown);
  if (hidden) return h('p.empty', hidden);
  if (shown.view && prefix === '') return h('p.empty', `The view “${table}” has no rows.`);
  // `bitacora explore` never writes, so it needs no help with that.
  const help = !page.host.explore() && emptyTableHelp(page.host, shown, () => begin(page.panel, 'new'));
  if (page.isRecords) {
    return h(
      'div.empty',
      h('p', `The table “${table}” has no records.`),
      h('p', completeNote(completeSince, page.host.zone)),
      help,
    );
  }
  if (prefix !== '') return h('div.empty', h('p', `No key begins with “${keyText(prefix)}”.`), historyNote(page));
  if (skipped) {
    const why = `The node has skipped ${skipped.summary}. ${skipped.advice}`;
    return h('div.empty', h('p', `The table “${table}” has no keys.`), h('p.why', why));
  }
  return h('div.empty', h('p', `The table “${table}” has no keys yet.`), help);
}
