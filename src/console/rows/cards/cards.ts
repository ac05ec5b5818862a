// A card for each column that the user has chosen, with bars that filter on a click.

import { splitFields, termsOf } from '../../../query/short-filter.ts';
import { plural } from '../../../runtime/with-commas.ts';
import type { Place } from '../../base/address.ts';
import { ApiError, keyText } from '../../base/api.ts';
import { button, count, factList, h, rowCount, svg } from '../../base/dom.ts';
import type { Row } from '../../base/fields.ts';
import type { Host } from '../../base/host.ts';
import { fieldView } from '../../base/value.ts';
import { isAbout, narrowed, quotedName, rangeConditions, valueCondition, widened } from '../filter/conditions.ts';
import { buildingNote, type Options } from '../query.ts';
import { type Histogram, readSummary, type Summary } from './summary.ts';

export interface Card {
  summary?: Summary | undefined;
  problem?: Error | undefined;
  isBusy?: boolean;
  isBuilding?: boolean;
  wantsRanges?: boolean;
  /** The reasons why the counts from the log may lack rows. */
  gaps?: string[];
  /** Says where the card's read of the log was cut: at the limit on bytes after so many offsets, or at a shutdown. */
  cutAt?: number | 'shutdown' | undefined;
  /** Whether that read has got no further than the one before. */
  isStuck?: boolean;
}

interface Actions {
  filter: string;
  apply: (filter: string) => void;
  toggle: (field: string) => void;
  reload: () => void;
}

/** The parts of a page that the cards use. */
export interface PageWithCards {
  host: Host;
  place: Place;
  cards: Map<string, Card>;
}

const cardsMax = 6;

export function chosenFields({ columns }: Place) {
  return columns === '' ? [] : [...new Set(splitFields(keyText(columns)))].slice(0, cardsMax);
}

/** Adds or removes a field's card in the URL parameter `columns`. At the limit, the oldest is dropped. */
export function toggledColumns(place: Place, field: string) {
  const fields = chosenFields(place);
  const next = fields.includes(field) ? fields.filter((each) => each !== field) : [field, ...fields];
  return encodeURIComponent(next.slice(0, cardsMax).map(quotedName).join());
}

export async function loadCards(
  { place, cards, host }: PageWithCards,
  { isUpdate, shown }: { isUpdate: boolean; shown: Row[] },
  options: Options,
) {
  const fields = chosenFields(place);
  for (const field of cards.keys()) if (!fields.includes(field)) cards.delete(field);
  for (const field of fields) {
    const card = cards.get(field) ?? {};
    cards.set(field, card);
    // If the query timed out, do not retry it on each change.
    if (isUpdate && card.problem instanceof ApiError && card.problem.code === 'query_too_slow') continue;
    const onBuilding = () => {
      card.isBuilding = true;
      options.onBuilding?.();
    };
    const view = { wantsRanges: card.wantsRanges, shown };
    const outcome = await readSummary(place, field, view, { ...options, onBuilding }).then(
      (summary) => ({ summary, problem: undefined }),
      (problem) => ({ summary: undefined, problem }),
    );
    if (options.signal.aborted) return;
    Object.assign(card, outcome, { gaps: [], cutAt: undefined, isBusy: false, isBuilding: false });
    host.render();
  }
}

export function cardId(field: string) {
  return `card-${encodeURIComponent(quotedName(field))}`;
}

/** @param isPartial whether memory lacks some of the records that the page is about */
export function cardList({ place, cards }: PageWithCards, actions: Actions, isPartial: boolean) {
  return h(
    'div',
    { id: 'cards' },
    chosenFields(place).map((field) => cardView(field, cards, actions, isPartial)),
  );
}

function cardView(field: string, cards: Map<string, Card>, actions: Actions, isPartial: boolean) {
  const card = cards.get(field) ?? {};
  const { filter, apply, toggle, reload } = actions;
  const { summary, problem, isBusy, isBuilding, gaps = [] } = card;
  const without = widened(filter, (condition) => isAbout(condition, field));
  const recount = (change?: Card) => {
    Object.assign(card, change, { problem: undefined, isBusy: true });
    reload();
  };
  // All cards that were cut go on together, because they share the read.
  const goOn = () => {
    for (const each of cards.values()) if (each.cutAt !== undefined) each.isBusy = true;
    reload();
  };
  const choose = () => recount({ wantsRanges: summary?.histogram === undefined });
  const title = h(
    'div.title',
    h('h2', { title: field }, field),
    without !== filter &&
      button('Clear', () => apply(without), {
        id: `${cardId(field)}-clear`,
        'aria-label': `Clear the filter on ${field}`,
      }),
    summary?.hasChoice &&
      button(summary.histogram ? 'Top values' : 'Histogram', choose, { id: `${cardId(field)}-view` }),
    button('×', () => toggle(field), {
      id: `${cardId(field)}-close`,
      class: 'close',
      'aria-label': `Close the values of ${field}`,
    }),
  );
  const note = isBuilding
    ? buildingNote
    : (problem?.message ?? (summary ? noteOn(summary, gaps.length > 0) : 'Counting …'));
  return h(
    'section.card',
    { id: cardId(field), 'aria-label': `Values of ${field}`, tabindex: -1, 'data-keeps-focus': true },
    title,
    h(
      'div',
      { 'aria-busy': isBusy && 'true' },
      summary?.histogram && histogramView(field, summary.histogram, actions),
      summary && valueList(field, summary, actions),
    ),
    h('p', { role: 'status', class: problem && !isBuilding ? 'problem' : 'hint' }, note),
    summary?.values.note && h('p.hint', summary.values.note),
    isPartial && h('p.hint', 'This card counts only the records in memory.'),
    gaps.length > 0 && h('p.warn', `This card may lack rows. ${gaps.join(' ')}`),
    card.cutAt !== undefined &&
      !card.isStuck &&
      !isBusy &&
      button('Go on', goOn, { 'aria-label': `Go on counting ${field}` }),
    summary?.histogram?.isDeferred && [
      h('p.hint', 'With so many different numbers, the bars take two more reads of the log.'),
      button('Count the bars', () => recount({ wantsRanges: true })),
    ],
    problem && button('Try again', () => recount()),
  );
}

function noteOn({ values: { top, isWhole, isTooMany }, histogram }: Summary, hasGaps: boolean) {
  if (isTooMany) {
    const what = histogram ? 'Besides numbers, this column has' : 'This column has';
    return `${what} too many different values to count. Narrow the rows with a search, a filter or a prefix.`;
  }
  if (!isWhole) return `The ${top.length} most frequent ${histogram ? 'other ' : ''}values.`;
  return top.length === 0 && !histogram && (hasGaps ? 'No value in the part that was read.' : 'No values.');
}

function valueList(field: string, { values: { top, isWhole }, histogram }: Summary, { filter, apply }: Actions) {
  const most = Math.max(...top.map(({ rows }) => rows));
  const present = termsOf(filter);
  const bars = top.map(({ json, rows }) => {
    const spellings = [false, true].map((mayHaveTwin) => valueCondition(field, json, mayHaveTwin));
    const isChosen = spellings.some((each) => present.includes(each));
    const condition = valueCondition(field, json, !isWhole || top.some((other) => other.json === `"${json}"`));
    const onclick = () =>
      apply(isChosen ? widened(filter, (each) => spellings.includes(each)) : narrowed(filter, [condition]));
    const label = valueLabel(json, histogram !== undefined || top.some((other) => /^[-\dtf]/.test(other.json)));
    return h(
      'li',
      { id: `${cardId(field)}=${encodeURIComponent(json)}` },
      h(
        'button',
        { type: 'button', onclick, 'aria-pressed': String(isChosen), title: json.slice(0, 1_000) },
        svg('svg', { 'aria-hidden': 'true' }, svg('rect', { width: percent(rows, most), height: '100%', rx: 4 })),
        h('span.label', label),
        ' ',
        h('span', count(rows), h('span.hidden', ` ${plural(rows, 'row')}`)),
      ),
    );
  });
  return bars.length > 0 && h('div', histogram && h('h3', 'Other values'), h('ul.bars', bars));
}

/**
 * Labels a bar. A string is quoted if it could pass for another value.
 * @param isMixed whether the card has numbers or booleans
 */
export function valueLabel(json: string, isMixed: boolean) {
  const needsQuotes =
    json === '"null"' || /^"\s+"$/.test(json) || (isMixed && /^"(-?\d[\d.e+-]*|true|false)"$/i.test(json));
  return json === 'null' ? h('i', 'null or missing') : needsQuotes ? json : fieldView(json);
}

function histogramView(
  field: string,
  { ranges, min, max, average = Number.NaN, sum, isDeferred }: Histogram,
  { filter, apply }: Actions,
) {
  const most = Math.max(1, ...ranges.map(({ rows }) => rows));
  const bars = ranges.map((range) => {
    const text = `${range.from} to under ${range.to}: ${rowCount(range.rows)}`;
    const onclick = () => apply(narrowed(filter, rangeConditions(field, range)));
    return h(
      'button',
      {
        type: 'button',
        id: `${cardId(field)}:${range.from}:${range.to}`,
        onclick,
        'aria-label': text,
        disabled: range.rows === 0,
      },
      svg('svg', { 'aria-hidden': 'true' }, svg('rect', { width: '100%', height: percent(range.rows, most), rx: 1.5 })),
      h('span.readout', text),
    );
  });
  // Hide an average of 1e15 or more, whose last digits would look exact but be wrong.
  const mean =
    Math.abs(average) < 1e15 &&
    String(Math.abs(average) < 1e3 ? Number(average.toPrecision(4)) : Number(average.toFixed(1)));
  // The sum stays text, so that it keeps all its digits.
  const total = sum?.replace(/\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, ','));
  const facts = Object.entries({
    Sum: total && total !== 'null' && h('strong', total),
    Min: min,
    Average: mean,
    Max: max,
  });
  if (isDeferred) return factList(facts);
  return h(
    'div',
    h(
      'div.histogram',
      { role: 'group', 'aria-label': 'Histogram' },
      h('span.peak', `Tallest bar: ${rowCount(most)}`),
      bars,
    ),
    h('div.axis', { 'aria-hidden': 'true' }, h('span', ranges[0]?.from), h('span', ranges.at(-1)?.to)),
    factList(facts),
  );
}

/** Returns a bar's length, with a minimum that keeps it visible. */
function percent(rows: number, most: number) {
  return `${rows === 0 ? 0 : Math.max(2, (100 * rows) / most).toFixed(1)}%`;
}
