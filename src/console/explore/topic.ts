// One topic under `bitacora explore`: opens it as a table, and shows its settings and the progress of loading.

import { isJson } from '../../formats/json/text.ts';
import type { TypeRemedy } from '../../query/hints/type-remedy.ts';
import { counted } from '../../runtime/with-commas.ts';
import { changedAddress, readAddress, settingNames } from '../base/address.ts';
import { ApiError, keyText, readEntries, type Table } from '../base/api.ts';
import { button, type Child, count, duration, h } from '../base/dom.ts';
import { fieldsOf, membersOf } from '../base/fields.ts';
import type { ExploreHost } from './host.ts';
import type { Opening, Settings } from './opening.ts';
import { previewTable } from './preview.ts';
import { typesButton } from './types-dialog.ts';

export interface Visit {
  /** The topic's name as the address has it. */
  topic: string;
  host: ExploreHost;
  phase: 'asking' | 'reading' | 'ready' | 'refused' | 'closed';
  /** A status requested before this time may describe the previous table. */
  sinceMs: number;
  leave: AbortController;
  /** The settings that the address had last, as JSON. */
  addressed: string;
  /** Whether the settings are unfolded on a narrow screen. */
  showsSettings?: boolean;
  opening?: Opening;
  hasGuessedAgain?: boolean;
  /** The user's choices that the node has not confirmed. */
  pending?: Settings | undefined;
  table?: Table | undefined;
  /** Why the last request was refused. */
  problem?: Error | undefined;
}

const rowKinds = { keys: 'Last of each key', records: 'Every record' };

/**
 * Returns the settings that the user has chosen for a topic. They survive a reload of the page, and the closing of the
 * table.
 */
function choicesOf(topic: string): Settings {
  return JSON.parse(sessionStorage.getItem(`bitacora-choices:${topic}`) ?? '{}');
}

/** Returns the settings in the URL. The node checks them. */
function addressedSettings(): Settings {
  const { place } = readAddress(location.hash);
  const given = settingNames.filter((name) => place[name] !== '').map((name) => [name, keyText(place[name])]);
  return Object.fromEntries(
    given.map(([name = '', text = '']) => [name, name === 'types' && isJson(text) ? JSON.parse(text) : text]),
  );
}

/** Whether the open table has the `wanted` settings. `{}` matches any table. */
function fits(wanted: Settings, { settings }: Opening) {
  const own = { types: {}, ...settings };
  const isSame = (name: keyof Settings) => JSON.stringify(wanted[name]) === JSON.stringify(own[name]);
  return settingNames.filter((name) => name in wanted).every(isSame);
}

/** Writes the topic's settings into the URL, even guessed ones, so that a link shows the same rows later. */
function writeAddress(at: Visit) {
  if (at.opening === undefined) return;
  const settings = at.opening.guess.sampled === 0 ? choicesOf(at.topic) : { types: {}, ...at.opening.settings };
  const texts = settingNames.map((name) => {
    const value = settings[name] ?? '';
    return [name, encodeURIComponent(typeof value === 'string' ? value : JSON.stringify(value))];
  });
  history.replaceState(null, '', changedAddress(Object.fromEntries(texts)));
  at.addressed = JSON.stringify(addressedSettings());
}

/** Reopens the table if the settings in the URL have changed, as after Back. */
export function followAddress(at: Visit) {
  const wanted = addressedSettings();
  const isNew = at.addressed !== JSON.stringify(wanted) && Object.keys(wanted).length > 0;
  at.addressed = JSON.stringify(wanted);
  if (isNew && (at.phase === 'asking' || !at.opening || !fits(wanted, at.opening))) void ask(at, wanted);
  else if (at.phase !== 'asking') writeAddress(at);
}

export function openTopic(topic: string, isOpen: boolean, host: ExploreHost) {
  const wanted = addressedSettings();
  const addressed = JSON.stringify(wanted);
  const visit: Visit = { topic, host, phase: 'asking', sinceMs: 0, leave: new AbortController(), addressed };
  if (isOpen) void ask(visit);
  else void ask(visit, addressed === '{}' ? choicesOf(topic) : wanted);
  return visit;
}

/** Opens the topic with `choices`, and remembers them. Without them, it returns the settings of the open table. */
async function openingOf(topic: string, choices?: Settings, signal?: AbortSignal) {
  const headers = { 'Content-Type': 'application/json' };
  const options = {
    ...(choices && { method: 'PUT', headers, body: JSON.stringify(choices) }),
    ...(signal && { signal }),
  };
  const opening = await readEntries<Opening>(`/explore/table?topic=${encodeURIComponent(topic)}`, options);
  if (choices) sessionStorage.setItem(`bitacora-choices:${topic}`, JSON.stringify(choices));
  return opening;
}

/** Opens the remedy's topics again with its types. They keep their other settings. */
export async function applyRemedy({ types }: TypeRemedy) {
  for (const topic of new Set(types.map(({ table }) => table))) {
    const { keyFormat, valueFormat, rows } = (await openingOf(topic)).settings;
    const own = Object.fromEntries(types.flatMap(({ table, field, type }) => (table === topic ? [[field, type]] : [])));
    const kept = { keyFormat, valueFormat, rows } as Settings;
    await openingOf(topic, { ...kept, types: own });
  }
}

/** Opens the topic with the settings that the user chose. Without `choices`, only fetches its current settings. */
async function ask(at: Visit, choices?: Settings): Promise<void> {
  at.leave.abort();
  at.leave = new AbortController();
  const { signal } = at.leave;
  at.phase = 'asking';
  at.problem = undefined;
  at.table = undefined;
  at.pending = choices;
  try {
    const isFirst = at.opening === undefined;
    const opening = await openingOf(at.topic, choices, signal);
    at.opening = opening;
    if (isFirst && !choices && !fits(addressedSettings(), opening)) return ask(at, addressedSettings());
  } catch (error) {
    if (signal.aborted) return;
    const isUnknown = error instanceof ApiError && error.code === 'table_unknown';
    // The table was closed a moment ago, so open it again.
    if (isUnknown && choices === undefined) return ask(at, { ...choicesOf(at.topic), ...addressedSettings() });
    at.problem = error as Error;
  }
  // If the node refused new settings, `at.opening` still describes the open table, so keep showing it.
  at.phase = at.opening ? 'reading' : 'refused';
  at.sinceMs = performance.now();
  at.pending = undefined;
  writeAddress(at);
  at.host.pollSoon();
  at.host.render();
}

function reopen(at: Visit, choices?: Settings) {
  void ask(at, choices);
  at.host.open();
}

/** @param change a setting that is undefined is guessed again */
function choose(at: Visit, change: Settings) {
  const choices = { ...(at.pending ?? choicesOf(at.topic)), ...change };
  // Any new setting but `types` changes what keys and fields mean, so clear the URL's parameters.
  if (!change.types) history.replaceState(null, '', location.hash.split('?')[0]);
  // If the time field gets another type, the URL's time filter no longer fits, so clear it.
  const field = keyText(readAddress(location.hash).place.time);
  if (change.types && change.types[field] !== at.opening?.settings.types?.[field]) {
    history.replaceState(null, '', changedAddress({ time: '', from: '', to: '', after: '' }));
  }
  reopen(at, choices);
}

export function observeTopic(at: Visit | undefined, tables: Table[], askedAtMs: number) {
  if (at?.opening === undefined || at.phase === 'asking' || askedAtMs < at.sinceMs) return;
  const before = at.phase;
  const table = tables.find((each) => each.table === at.topic);
  const sourceOf = ({ rows, format, types }: Table) => JSON.stringify([rows, format, types]);
  // Another tab has opened the table anew, so the settings and the rows on this page are outdated.
  if (table && (before === 'closed' || sourceOf(table) !== sourceOf(at.table ?? table))) return reopen(at);
  // Guess the formats again, because the first guess found no readable records.
  if (at.opening.guess.sampled === 0 && table?.keys && !at.hasGuessedAgain) {
    at.hasGuessedAgain = true;
    return reopen(at, choicesOf(at.topic));
  }
  at.table = table;
  if (table === undefined) {
    at.phase = 'closed';
  } else if (table.state === 'refused') {
    at.phase = 'refused';
  }
  // A table that lags behind a busy topic never becomes ready, so show its rows anyway.
  else if (table.ready || (table.state === 'serving' && (before === 'ready' || table.lagMs > 1_000))) {
    at.phase = 'ready';
  } else {
    at.phase = 'reading';
  }
  if (at.phase !== before) at.host.open();
}

/** @param ordinary the page with keys or changes */
export function topicPage(visit: Visit | undefined, ordinary: Child[] = []) {
  if (visit === undefined) return [];
  const { phase, opening, problem } = visit;
  const notes = opening?.guess.notes ?? [];
  const closed = opening?.closed ?? [];
  const toggle = () => {
    visit.showsSettings = !visit.showsSettings;
    visit.host.render();
  };
  const isFolded = phase === 'ready' && !visit.showsSettings;
  const head = h(
    'section',
    { id: 'topic', class: isFolded && 'folded', 'aria-label': 'How the topic is read' },
    h('div.about', h(phase === 'ready' ? 'h2' : 'h1', keyText(visit.topic)), opening && guessLine(opening)),
    phase === 'ready' && button('Settings', toggle, { id: 'unfold', 'aria-expanded': String(!isFolded) }),
    opening && settingsForm(visit, opening),
    notes.map((note) => h('p.note', note)),
    opening && misfitNote(opening, choicesOf(visit.topic)),
    closed.length > 0 && h('p.note', `Closed to make room: ${closed.join(', ')}.`),
    opening && problem && h('p.problem', { role: 'alert' }, `The table was not changed. ${problem.message}`),
  );
  if (phase === 'ready') return [head, ...ordinary];
  return [head, phase === 'asking' || phase === 'reading' ? loadingView(visit) : obstacleView(visit)];
}

/** Returns a note if the format that the user has chosen cannot decode some of the newest values. */
function misfitNote({ preview, settings }: Opening, { valueFormat }: Settings) {
  if (valueFormat === undefined) return undefined;
  const reasons = preview.flatMap((entry) => {
    if (settings.rows !== 'records') return entry.decodeError ?? [];
    const json = membersOf(fieldsOf(entry, valueFormat)?.get('$record') ?? '{}').get('decodeError');
    return json === undefined ? [] : JSON.parse(json);
  });
  if (reasons.length === 0) return undefined;
  const share = `${count(reasons.length)} of the newest ${count(preview.length)} values`;
  return h('p.note', `${valueFormat} cannot decode ${share}. Choose another format, or guess again. ${reasons[0]}`);
}

function guessLine({ guess: { keyKind, valueKind, sampled } }: Opening) {
  const part = (name: string, kind: string) =>
    kind === 'none' ? [`No ${name.toLowerCase()}`] : [`${name}: `, h('strong', kind)];
  const sample = counted(sampled, 'record');
  return h(
    'p.muted',
    sampled > 0 && [...part('Keys', keyKind), ' · ', ...part('Values', valueKind), ` · guessed from ${sample}`],
  );
}

function settingsForm(at: Visit, opening: Opening) {
  const settings = { ...opening.settings, ...at.pending };
  const select = (title: string, name: 'keyFormat' | 'valueFormat' | 'rows', known: Record<string, string>) => {
    const current = settings[name] ?? '';
    const options = Object.entries({ ...known, [current]: known[current] ?? current }).map(([value, text]) =>
      h('option', { value, selected: value === current }, text),
    );
    const onchange = ({ target }: Event & { target: HTMLSelectElement }) => choose(at, { [name]: target.value });
    return h('label', { id: `choice-${name}` }, title, h('select', { 'aria-label': title, onchange }, options));
  };
  const named = (names: string[]) => Object.fromEntries(names.map((name) => [name, name]));
  const reset = () => choose(at, Object.fromEntries(settingNames.map((name) => [name])));
  const isChosen = Object.keys(choicesOf(at.topic)).length > 0;
  return h(
    'div.topic-settings',
    isChosen && button('Guess again', reset, { id: 'guess' }),
    select('Key format', 'keyFormat', named(opening.formats.keys)),
    select('Value format', 'valueFormat', named(opening.formats.values)),
    select('Rows', 'rows', rowKinds),
    typesButton(opening, (change) => choose(at, change)),
    h('p.hint', 'All tabs and SQL clients share these settings.'),
  );
}

function loadingView({ phase, opening, table, host }: Visit) {
  const progress = table?.progress;
  const left = progress?.remainingMs === undefined ? '' : `, ${duration(progress.remainingMs)} left`;
  const detail = progress
    ? `${count(progress.offsetsDone)} of ${count(progress.offsetsTotal)} records${left}`
    : table?.reason;
  const entries = phase === 'reading' ? (opening?.preview ?? []) : [];
  return h(
    'section',
    { id: 'loading' },
    h(
      'div.result',
      h(
        'p',
        h('strong', { role: 'status' }, phase === 'asking' ? 'Reading a sample …' : 'Reading the topic …'),
        h('span.muted', detail),
      ),
      entries.length > 0 && h('span.muted', 'The newest rows. Search and filters follow when all are read.'),
    ),
    h('progress', { max: 100, value: progress?.percent, 'aria-label': 'Reading the topic' }),
    entries.length > 0 && previewTable(entries, opening?.settings.valueFormat, { table, zone: host.zone() }),
  );
}

/** Says why there are no rows, and what the user can do. */
function obstacleView(at: Visit) {
  const { phase, table, problem, opening } = at;
  const reason = table?.reason ?? '';
  const again = (text: string, isPrimary = false) =>
    button(text, () => reopen(at, choicesOf(at.topic)), { class: isPrimary && 'primary' });
  const view = (title: string, why: string, action: Child) =>
    h(
      'section',
      { id: 'obstacle', role: 'alert' },
      h('h2', title),
      h('p.why', why),
      h('div.actions', action, h('a', { href: '#/' }, 'All topics')),
    );
  if (phase === 'closed') {
    const why = 'When memory is short, the least used table makes room for others. The topic itself is unchanged.';
    return view('This table was closed', why, again('Open it again', true));
  }
  if (opening === undefined) {
    const why = problem instanceof ApiError ? problem.detail : '“bitacora explore” has not responded.';
    // Retry without the earlier choices: they may be the cause, and there is no form to change them.
    return view(
      'This topic cannot be opened',
      why,
      button('Try again', () => reopen(at, {})),
    );
  }
  const has = (wanted: string) => table?.troubles?.some(({ code }) => code === wanted);
  if (has('topic_missing')) {
    return view('This topic was deleted', 'Kafka no longer has a topic of this name.', again('Try again'));
  }
  const sentence = `${reason.charAt(0).toUpperCase()}${reason.slice(1)}.`;
  if (!has('table_too_large')) return view('This topic cannot be shown', sentence, again('Try again'));
  return view(
    'This topic is too large for memory',
    `${sentence} Show the newest records that fit, or run “bitacora explore” with a larger --memory-max.`,
    button('Show the newest records', () => choose(at, { rows: 'records' }), { class: 'primary' }),
  );
}
