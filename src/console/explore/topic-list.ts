// The list of all topics under `bitacora explore`.

import { sizeText } from '../../runtime/size-text.ts';
import { plural } from '../../runtime/with-commas.ts';
import { json, request, type Table } from '../base/api.ts';
import { button, count, focus, h, opening, verbatim } from '../base/dom.ts';
import { moveFocus } from '../rows/list.ts';
import type { ExploreHost } from './host.ts';

interface Topic {
  name: string;
  partitions: number;
  records?: number;
  bytes?: number;
  kind: keyof typeof kinds;
  problem?: string;
}

type SortKey = 'name' | 'kind' | 'partitions' | 'records' | 'bytes';

/** The page draws this many topics at first. Searching and sorting cover all topics. */
const pageTopics = 100;
const kinds = {
  compacted: ['Compacted', 'Kafka keeps the last value of each key'],
  log: ['Log', 'Kafka keeps each record until its retention ends'],
  internal: ['Internal', 'Kafka or a tool keeps this topic for itself'],
  unknown: ['Unknown', 'This login may not read the settings of the topic (DescribeConfigs)'],
};
const columns: [SortKey, string][] = [
  ['name', 'Topic'],
  ['kind', 'Kind'],
  ['partitions', 'Partitions'],
  ['records', 'Records'],
  ['bytes', 'Size'],
];
const isNumber = (column: SortKey) => column !== 'name' && column !== 'kind';
const byName = new Intl.Collator('en', { numeric: true });

/** The state of the list. It outlives its page, so that the user returns from a topic to the same search. */
export class TopicList {
  search = '';
  order: { column: SortKey; sign: number } = { column: 'name', sign: 1 };
  showsInternal = false;
  shownMax = pageTopics;

  listed: { kafka: string; topics: Topic[] } | undefined;
  problem: Error | undefined;
  isBusy = false;
}

/** Loads the topics. The old list stays visible until the new one arrives. */
export async function loadTopics(list: TopicList, render: () => void) {
  if (list.isBusy) return;
  list.isBusy = true;
  try {
    list.listed = await json('/explore/topics');
    list.problem = undefined;
    sortTopics(list);
  } catch (error) {
    list.problem = error as Error;
  }
  list.isBusy = false;
  render();
}

function sortTopics({ order, listed }: TopicList) {
  const { column, sign } = order;
  listed?.topics.sort((a, b) => {
    const first = a[column] ?? -1;
    const second = b[column] ?? -1;
    const difference = isNumber(column) ? Number(first) - Number(second) : byName.compare(`${first}`, `${second}`);
    return sign * difference || byName.compare(a.name, b.name);
  });
}

/** Returns the topics whose names contain all words of the search. An exact match comes first. */
function matching(topics: Topic[], search: string) {
  const text = search.trim().toLowerCase();
  const words = text.split(/\s+/);
  const found = topics.filter(({ name }) => words.every((word) => name.toLowerCase().includes(word)));
  const isExact = ({ name }: Topic) => name.toLowerCase() === text;
  return [...found.filter(isExact), ...found.filter((topic) => !isExact(topic))];
}

function topicCount(topics: number, kind = '') {
  return `${count(topics)} ${kind}${plural(topics, 'topic')}`;
}

/** @param tables the open tables */
export function topicsPage(list: TopicList, tables: Table[], host: ExploreHost) {
  const { listed, problem, isBusy, showsInternal, shownMax } = list;
  const { render } = host;
  const all = listed?.topics ?? [];
  const open = new Map(tables.map((table) => [table.table, table]));
  const isVisible = ({ kind, name }: Topic) => showsInternal || kind !== 'internal' || open.has(name);
  const found = matching(all, list.search);
  const visible = found.filter(isVisible);
  const total = all.filter(isVisible).length;
  const internal = found.filter(({ kind }) => kind === 'internal').length;
  const refresh = () => {
    void loadTopics(list, render);
    render();
  };
  const toggle = () => {
    list.showsInternal = !showsInternal;
    render();
  };
  const more = () => {
    list.shownMax += 5 * pageTopics;
    render();
  };
  const summary = visible.length === total ? topicCount(total) : `${count(visible.length)} of ${topicCount(total)}`;
  const nothing = all.length === 0 ? 'This Kafka has no topic that this login may see.' : 'No topic matches.';
  return [
    h(
      'section',
      { id: 'topics' },
      h(
        'div.title',
        h('h1', 'Topics'),
        h('span.muted', { role: 'status' }, listed && summary),
        h('a', { id: 'search-all', href: '#/search/' }, 'Search in all topics'),
      ),
      h(
        'div.toolbar',
        searchField(list, visible[0], render),
        internal > 0 &&
          button(`Internal (${count(internal)})`, toggle, { id: 'internal', 'aria-pressed': String(showsInternal) }),
        button('Refresh', refresh, { id: 'refresh', 'aria-disabled': isBusy && 'true' }),
      ),
      problem && h('p.problem', { role: 'alert' }, `The topics cannot be listed. ${problem.message}`),
      listed === undefined && problem === undefined && h('p.empty', 'Asking Kafka for its topics …'),
      visible.length > 0 && topicTable(list, visible.slice(0, shownMax), open, host),
      listed &&
        visible.length === 0 &&
        h(
          'div.empty',
          h('p', internal > 0 ? 'There are only internal topics here.' : nothing),
          internal > 0 && button(`Show ${topicCount(internal, 'internal ')}`, toggle),
        ),
      visible.length > shownMax &&
        h(
          'div.pages',
          { id: 'more' },
          h('span', `The first ${count(shownMax)} of ${count(visible.length)}. The search covers all.`),
          button('Show more', more),
        ),
    ),
  ];
}

/** @param first the topic that Enter opens */
function searchField(list: TopicList, first: Topic | undefined, render: () => void) {
  return h('input', {
    type: 'search',
    value: list.search,
    placeholder: 'Search topics',
    'aria-label': 'Search topics',
    ...verbatim,
    maxlength: 500,
    // Do not focus on a phone, where the keyboard would cover the list.
    autofocus: matchMedia('(pointer: fine)').matches,
    oninput: ({ target }) => {
      list.search = target.value;
      list.shownMax = pageTopics;
      render();
    },
    onkeydown: (event) => {
      if (event.key === 'Enter' && first !== undefined) location.assign(addressOf(first));
      if (event.key !== 'ArrowDown') return;
      event.preventDefault();
      focus('#topics tbody a');
    },
  });
}

function addressOf({ name }: Topic) {
  return `#/keys/${encodeURIComponent(name)}`;
}

function topicTable(list: TopicList, topics: Topic[], open: Map<string, Table>, host: ExploreHost) {
  const { listed, order } = list;
  // Kafka tells sizes only to a login that may describe the cluster.
  const hasSizes = listed?.topics.some((topic) => topic.bytes !== undefined);
  const shown = columns.filter(([column]) => column !== 'bytes' || hasSizes);
  const classOf = (column: SortKey) => `of-${column}${isNumber(column) ? ' number' : ''}`;
  const titles = shown.map(([column, title]) => {
    const isCurrent = order.column === column;
    const choose = () => {
      list.order = { column, sign: isCurrent ? -order.sign : isNumber(column) ? -1 : 1 };
      sortTopics(list);
      host.render();
    };
    const hint = column === 'records' && 'At most so many: compaction and transactions leave gaps';
    const sort = isCurrent && (order.sign > 0 ? 'ascending' : 'descending');
    return h('th', { scope: 'col', class: classOf(column), 'aria-sort': sort }, button(title, choose, { title: hint }));
  });
  const lines = topics.map((topic) => {
    const [kind, meaning] = kinds[topic.kind];
    const table = open.get(topic.name);
    const cells = {
      name: [
        h('a', { href: addressOf(topic) }, topic.name),
        table && openMark(table, host),
        topic.problem !== undefined && h('p', { class: 'reason bad' }, topic.problem),
      ],
      kind: h('span', { class: `kind ${topic.kind}`, title: meaning }, kind),
      partitions: count(topic.partitions),
      records: topic.records === undefined ? '–' : count(topic.records),
      bytes: topic.bytes === undefined ? '–' : sizeText(topic.bytes),
    };
    const line = shown.map(([column]) => h('td', { class: classOf(column) }, cells[column]));
    return h('tr', { id: `topic-${topic.name}`, onclick: opening(addressOf(topic)) }, line);
  });
  const table = h('table', { onkeydown: moveFocus }, h('thead', h('tr', titles)), h('tbody', lines));
  return h('div.scroll', { id: 'topic-list' }, table);
}

function markOf(state: string) {
  if (state === 'refused') return { text: 'Cannot be shown', color: 'bad' };
  return state.endsWith('-up') ? { text: 'Reading', color: 'warn' } : { text: 'Open', color: 'good' };
}

function openMark({ table, state }: Table, host: ExploreHost) {
  const { text, color } = markOf(state);
  const close = async () => {
    await request(`/explore/table?topic=${encodeURIComponent(table)}`, { method: 'DELETE' }).catch(() => {
      // If closing the table fails, the next poll shows it as still open.
    });
    host.pollSoon();
  };
  return h(
    'span.opened',
    h('span', { class: `state ${color}` }, text),
    button('×', close, { 'aria-label': `Close ${table}`, title: 'Close the table and free its memory' }),
  );
}
