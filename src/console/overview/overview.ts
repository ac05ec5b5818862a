// The overview of the node, its tables and its peers.

import { sizeText } from '../../runtime/size-text.ts';
import type { Member, Swap, Table, Trouble } from '../base/api.ts';
import { type Child, count, duration, h } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { isEmptyNode } from '../welcome/first-steps.ts';
import { type Welcome, welcomeView } from '../welcome/welcome.ts';
import { charts, type Traffic } from './charts.ts';
import { failureNotice, type Queries, queryState, recentOf, slowSection } from './slow-queries.ts';

const states: Record<string, [string, string]> = {
  serving: ['Ready', 'good'],
  connecting: ['Connecting to Kafka', 'warn'],
  degraded: ['Serving a snapshot without Kafka', 'warn'],
  'catching-up': ['Catching up', 'warn'],
  draining: ['Shutting down', 'warn'],
  refused: ['Topic unusable', 'bad'],
  unreachable: ['Not reachable', 'bad'],
  misaddressed: ['Another node has its address', 'bad'],
  foreign: ['Uses another Kafka', 'bad'],
  unknown: ['Not asked yet', 'warn'],
  outdated: ['Unknown', 'warn'],
};

interface Condition {
  state: string;
  ready: boolean;
  logAnswers?: boolean;
  ageMs?: number;
}

/** Whether a running node cannot reach Kafka. It stays ready, because it still serves reads. */
export function lacksKafka({ state, logAnswers }: Condition) {
  return logAnswers === false && (state === 'serving' || state === 'catching-up');
}

export function stateOf(of: Condition) {
  if (lacksKafka(of)) return h('span', { class: 'state bad' }, `Kafka not reachable${of.ready ? '' : ', not ready'}`);
  const { state, ready } = of;
  const [text, color] = state === 'serving' && !ready ? ['Behind Kafka', 'warn'] : (states[state] ?? [state, 'warn']);
  return h('span', { class: `state ${color}` }, text);
}

interface OverviewParts {
  traffic: Traffic;
  queries: Queries;
  welcome: Welcome;
  host: Host;
  /** Whether the node is that of `bitacora demo`, which no other node can join. */
  isDemo: boolean;
}

export function overview(
  status: { tables: Table[]; members: Member[]; troubles: Trouble[] },
  { traffic, queries, welcome, host, isDemo }: OverviewParts,
) {
  const { tables: all, members, troubles } = status;
  const isEmpty = isEmptyNode(status);
  const tables = all.filter(({ view }) => !view);
  const views = all.flatMap(({ table, fields }) =>
    fields ? [[h('a', { href: `#/keys/${table}` }, table), fields.join(', ')]] : [],
  );
  const nodeBytes = traffic.samples.at(-1)?.memoryBytes ?? 0;
  const self = members.find((member) => member.self);
  const partitionsOf = (name: string, served = name) =>
    self?.partitions?.filter(({ table, topic = table }) => table === name && topic === served) ?? [];
  const command = h('code', 'API_PORT=8083 npm start');
  return [
    h('h1.hidden', 'Overview'),
    troubles.length > 0 && h('section', { id: 'Troubles' }, h('h2', 'Troubles'), troubles.map(troubleNotice)),
    failureNotice(queries),
    isEmpty
      ? welcomeView(welcome, host)
      : h('section', { id: 'traffic', 'aria-label': 'Traffic of this node' }, charts(traffic)),
    section(
      'Tables',
      ['Table', 'State', '#Keys', '#Memory', '#Queries, 5 min', '#Lag', '#Data age', '#Partitions', 'Format'],
      tables.map(
        ({
          table,
          topic,
          swap,
          keys,
          memoryBytes,
          lagMs,
          format,
          reason,
          progress,
          retention,
          maxAgeMs,
          betterFormats,
          keep,
          skipped,
          ...state
        }) => [
          [
            h('a', { href: `#/keys/${table}` }, table),
            topic !== undefined && h('p.reason', `Topic: ${topic}`),
            maxAgeMs !== undefined &&
              h('p.reason', `A row is absent once its record is ${count(maxAgeMs / 1000)} s old.`),
            retention && h('p.reason', `Retention: ${retention.effect}.`),
          ],
          [
            stateOf(state),
            queryState(recentOf(queries, table)),
            progress && progressOf(progress),
            reason !== undefined && h('p.reason', reason),
            skipped &&
              !troubles.some((each) => each.code === 'table_empty' && each.table === table) &&
              h('p.reason', h('span.warn', `Skipped ${skipped.summary}.`), ` ${skipped.advice}`),
            swap && h('p.reason', `Switching to ${swap.topic}`),
          ],
          keys === undefined ? '–' : [count(keys), state.divided && h('p.reason', 'on this node')],
          memoryBytes === undefined ? '–' : sizeText(memoryBytes),
          count(recentOf(queries, table).all),
          isLagKnown(state) ? lag(partitionsOf(table, topic), lagMs) : '–',
          age(state),
          count(partitionsOf(table, topic).length),
          [
            format.key === format.value ? format.value : `${format.key} → ${format.value}`,
            keep && h('p.reason', 'Keeps only rows, read-only.'),
            betterFormats && h('p.reason', `To see rows, set ${betterFormats}.`),
          ],
        ],
      ),
    ),
    views.length > 0 && section('Views', ['View', 'Fields'], views),
    slowSection(queries, self?.lastSeen ?? Date.now(), host.render),
    ...tables.map(({ table, swap }) => swap && swapSection(table, swap, self?.id)),
    section(
      'Nodes',
      ['Node', 'State', '#Lag', '#Data age', '#Last response'],
      members.map(({ id, url, partitions, lagMs, shard, lastSeen, ...state }) => [
        state.self ? [id, h('span.muted', ` this node, ${sizeText(nodeBytes)} of memory`)] : nodeLink(id, url),
        [stateOf(state), shard !== undefined && h('span.muted', ` keeps ${shard}`)],
        lagMs === undefined || !isLagKnown(state) ? '–' : lag(partitions ?? [], lagMs),
        age(state),
        lastResponse(state, lastSeen, Number(self?.lastSeen)),
      ]),
    ),
    members.length === 1 &&
      !isEmpty &&
      !isDemo &&
      h('p.hint', 'This is the only node. To start another one here, run this with the same settings: ', command),
  ];
}

function lastResponse({ self, state }: Pick<Member, 'self' | 'state'>, lastSeen: number | undefined, nowMs: number) {
  if (self) return state === 'outdated' ? '–' : 'now';
  return lastSeen === undefined ? 'never' : `${duration(Math.max(0, nowMs - lastSeen))} ago`;
}

function troubleNotice({ code, severity, table, problem, advice }: Trouble) {
  return h(
    'div',
    { class: `problem ${severity}` },
    h('p', h('strong', table !== undefined && `Table ${table}: `, problem), ' ', h('code.muted', code)),
    h('p', advice),
  );
}

const swapStates: Record<string, [string, string]> = {
  waiting: ['Waiting', 'warn'],
  reading: ['Reading the new topic', 'warn'],
  failed: ['Failed', 'bad'],
};

function swapSection(table: string, { topic, state, reason, progress, nodes }: Swap, selfId: string | undefined) {
  const rows = nodes.map(({ id, topic: served, switched }) => {
    const isSelf = id === selfId;
    const [text, color] = switched
      ? ['Switched', 'good']
      : ((isSelf ? swapStates[state] : undefined) ?? ['Not yet', 'warn']);
    return [
      [id, isSelf && h('span.muted', ' this node')],
      [
        h('span', { class: `state ${color}` }, text),
        isSelf && progress && progressOf(progress),
        isSelf && reason !== undefined && h('p.reason', reason),
      ],
      served ?? '–',
    ];
  });
  const done = nodes.filter(({ switched }) => switched).length;
  const summary = `To topic ${topic}. Nodes that have switched: ${done} of ${nodes.length}.`;
  return section(`Swap of ${table}`, ['Node', 'State', 'Serves topic'], rows, summary);
}

/** Links only to HTTP addresses, because the URL comes from another node. */
function nodeLink(id: string, url: string) {
  return /^https?:/.test(url) ? h('a', { href: url }, id) : id;
}

function isLagKnown({ state, logAnswers }: Condition) {
  return logAnswers !== false && state !== 'outdated';
}

/** Shows the time since Kafka last confirmed that the node has all records. */
function age({ state, ageMs }: Condition) {
  return ageMs === undefined || state === 'outdated' ? '–' : duration(ageMs);
}

function lag(partitions: { lag: number }[], ms: number) {
  const offsets = partitions.reduce((sum, { lag }) => sum + lag, 0);
  return offsets === 0 ? '0' : `${count(offsets)} (${duration(ms)})`;
}

function progressOf({
  percent,
  offsetsDone,
  offsetsTotal,
  offsetsPerSecond,
  remainingMs,
}: NonNullable<Table['progress']>) {
  const left = remainingMs === undefined ? '' : `, ${duration(remainingMs)} left`;
  const text = `${count(offsetsDone)} of ${count(offsetsTotal)} records, ${count(Math.round(offsetsPerSecond))}/s${left}`;
  return h('div.progress', h('progress', { max: 100, value: percent, 'aria-label': 'Catching up' }), text);
}

/** Draws a table under the heading `name`. A column title that begins with # marks a numeric column. */
function section(name: string, titles: string[], rows: (Child | Child[])[][], summary?: string) {
  const kinds = titles.map((title) => (title.startsWith('#') ? 'number' : undefined));
  const head = titles.map((title, i) => h('th', { scope: 'col', class: kinds[i] }, title.replace('#', '')));
  const body = rows.map((cells) =>
    h(
      'tr',
      cells.map((cell, i) => h('td', { class: kinds[i] }, cell)),
    ),
  );
  const table = h('table', h('thead', h('tr', head)), h('tbody', body));
  return h(
    'section',
    { id: name.replaceAll(' ', '-') },
    h('h2', name),
    summary !== undefined && h('p.summary', summary),
    h('div.scroll', { tabindex: 0, role: 'region', 'aria-label': name }, table),
  );
}
