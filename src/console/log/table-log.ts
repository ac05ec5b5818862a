// The rows, the histogram and the cards of a table of records while they come from the log.

import type { Place } from '../base/address.ts';
import { ApiError, keyText } from '../base/api.ts';
import { cellsOf, recordTime } from '../base/cells.ts';
import { button, count, h, rowCount } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { mayName } from '../base/rights.ts';
import type { Card } from '../rows/cards/cards.ts';
import type { Saving } from '../rows/download.ts';
import { cancelDownload, type Download } from '../rows/download-button.ts';
import { soughtAt } from '../rows/filter/highlight.ts';
import { newestFirst, type Page, timeFieldOf } from '../rows/query.ts';
import { questionOf, type Timeline } from '../rows/timeline/timeline.ts';
import { LogCards } from './log-cards.ts';
import { countMembers, drawTallies, msOf, type Plan, rowsName, spanOf } from './log-chart.ts';
import { rowsToSave } from './log-download.ts';
import { type BodyOf, bodiesOf, LogRead, type LogRow } from './read.ts';
import { absenceOf, gapsView, progressView } from './read-view.ts';
import { recordView } from './record-panel.ts';

/** The first and the last record of a topic. They are kept between questions, as each costs a fetch per partition. */
export interface LogEnds {
  rows: LogRow[];
  readAtMs: number;
}

const endsAgeMax = { ms: 600_000, shareOfSpan: 0.05 };

/** The parts of the Rows page that the log fills. */
interface PageWithLog {
  host: Host;
  place: Place;
  timeline: Timeline;
  cards: Map<string, Card>;
  download: Download;
  readsLog: boolean;
  logEnds: LogEnds | undefined;
  address: (change: Partial<Place>) => string;
  showList: (list: Page) => void;
}

/**
 * Reads the first page of rows, and draws the bars from them. Only if more rows match does it read the log again, to
 * count them. So the search for a rare word reads the log once.
 */
export class TableLog {
  readonly page: PageWithLog;
  readonly cards: LogCards;
  found = new LogRead(() => this.update());
  counted = new LogRead(() => this.update());
  /** Reads the first and the last record of the topic, whose times give the histogram its span. */
  ends = new LogRead(() => {});
  plan: Plan | undefined;
  chartNote: string | undefined;
  /** Resolves when the present read of rows has ended, so that a count may begin. */
  rowsRead: Promise<unknown> = Promise.resolve();
  readsToEnd = false;
  /** This is set from the start of the read until the rows and the bars are counted. */
  counting: Promise<void> | undefined;

  constructor(page: PageWithLog) {
    this.page = page;
    this.cards = new LogCards(page);
    this.cards.reset();
  }

  /** The columns to sort by, unless the rows come in the order of the log. */
  get sort() {
    const { place } = this.page;
    return ['', newestFirst(place)].includes(place.sort) ? undefined : keyText(place.sort).split(',');
  }

  get bodyOf(): BodyOf {
    const { place, host } = this.page;
    return bodiesOf(place, host.context(), { tables: [place.table], readToEnd: this.readsToEnd });
  }

  /** The read whose progress the page shows. */
  get runningRead() {
    return [this.counted, this.found, this.ends].find(({ running }) => running) ?? this.cards.read;
  }

  /** The cards take their answers only after a read has ended, and may then need another. */
  get isRunning() {
    return this.runningRead !== undefined || this.cards.begun.size > 0;
  }

  /** Whether the count and the bars lack nothing. */
  get isComplete() {
    return this.found.isComplete || this.counted.isComplete;
  }

  /** Whether the count and the bars have reached the end of the range, perhaps with gaps. */
  get isAtEnd() {
    return this.found.isAtEnd || this.counted.isAtEnd;
  }

  /** Whether the count, the rows and the bars are all there. A stop may leave any of them out. */
  get isDone() {
    const { found, page } = this;
    return this.isAtEnd && found.result !== undefined && !found.wasCut && page.timeline.extent !== undefined;
  }

  get total() {
    const rows = rowCount(Math.max(this.found.rows.size, this.counted.progress?.matches ?? 0));
    return this.isComplete ? rows : `${rows} found`;
  }

  get absence() {
    return absenceOf(this.found, 'row');
  }

  /** Begins the reads, or takes up those that were stopped or cut. */
  start() {
    const { result, wasCut } = this.found;
    if (result === undefined || wasCut) this.rowsRead = this.found.readPage(this.bodyOf, { sort: this.sort });
    this.cards.retry();
    if (!this.counted.isAtEnd) this.page.timeline.question = '';
    void this.loadChart();
    this.loadCards();
  }

  /** Reads the rows in the address's order. A finished count and the cards stay, because no order changes them. */
  sortAgain() {
    this.found.stop();
    this.found = new LogRead(() => this.update());
    this.start();
  }

  /** Counts the cards, unless the bars are still to be counted, whose read the cards share. */
  loadCards() {
    if (!this.counting) void this.cards.load(this.bodyOf, this.page.host.context(), [...this.found.rows.values()]);
  }

  rowsToSave(saving: Saving) {
    return rowsToSave(this.found, this.bodyOf, this.sort, saving);
  }

  stop() {
    this.counting = undefined;
    this.page.timeline.loading.abort();
    this.cards.abort();
    for (const read of [this.found, this.counted, this.ends]) read.stop();
  }

  /** Counts the bars and the cards. If the bars are counted for this address already, it only draws them. */
  async loadChart() {
    const question = questionOf(this.page);
    if (question === this.page.timeline.question) return this.update();
    const counting = this.countBars(question);
    this.counting = counting;
    await counting;
    if (this.counting !== counting) return;
    this.counting = undefined;
    this.loadCards();
  }

  async countBars(question: string) {
    const { timeline, place, host } = this.page;
    timeline.loading.abort();
    timeline.loading = new AbortController();
    const { signal } = timeline.loading;
    Object.assign(timeline, { question, isBusy: false, problem: undefined, chart: undefined, extent: undefined });
    timeline.hints = [];
    if (place.split !== timeline.colors.split) timeline.colors = { split: place.split, owners: new Map() };
    this.counted.stop();
    this.counted = Object.assign(new LogRead(() => this.update()), { lastCut: this.counted.lastCut });
    Object.assign(this, { plan: undefined, chartNote: undefined });
    const context = host.context();
    const field = timeFieldOf(place, context.table) ?? recordTime;
    if ((place.from === '' || place.to === '') && !this.hasRecentEnds(field)) {
      for (const oldestFirst of [true, false]) {
        await this.ends.run((members) => JSON.stringify(members), { tables: [place.table], limit: 1, oldestFirst });
        if (signal.aborted) return;
        if (this.ends.problem !== undefined) return this.update();
      }
      this.page.logEnds = { rows: [...this.ends.rows.values()], readAtMs: Date.now() };
    }
    const span = this.expectedSpan(field);
    const split = keyText(place.split) === field ? '' : keyText(place.split);
    if (span.from < span.to) this.plan = { ...context, place, field, split, span };
    else timeline.extent = { span: undefined, zone: context.zone, timeless: 0, distant: 0 };
    this.update();
    await this.rowsRead;
    // If the limit on bytes has cut the rows, it would cut the count too.
    const { result, isAtEnd, wasCut } = this.found;
    if (!signal.aborted && this.plan && result && !isAtEnd && !wasCut) await this.count(this.plan);
  }

  /** Whether the ends of an earlier question still serve, because the span can have grown only a little since. */
  hasRecentEnds(field: string) {
    const { logEnds } = this.page;
    if (logEnds === undefined) return false;
    const { from, to } = this.expectedSpan(field);
    return Date.now() - logEnds.readAtMs < Math.min(endsAgeMax.ms, endsAgeMax.shareOfSpan * (to - from));
  }

  expectedSpan(field: string) {
    const { place, host, logEnds } = this.page;
    const context = host.context();
    // A timestamp from 1970 comes from a wrong clock or unit, and would stretch the bars over decades.
    const timesOf = (name: string) =>
      (logEnds?.rows ?? [])
        .map((row) => msOf(cellsOf(row).get(name)?.json, name, context))
        .filter((ms) => Number.isFinite(ms) && (name !== recordTime || ms >= Date.UTC(1971)));
    const times = [timesOf(field), timesOf(recordTime)].find(({ length }) => length > 0) ?? [Date.now()];
    return spanOf(place, times, context);
  }

  async count(plan: Plan): Promise<void> {
    const { counted } = this;
    // A view may hide all times. It then has a count, but no bars.
    const members = mayName(plan.table, plan.field) ? countMembers(plan) : { count: true };
    await this.cards.countWith(counted, this.bodyOf, members, this.page.host.context(), [...this.found.rows.values()]);
    const { problem, result } = counted;
    const isTooMany =
      result?.after !== undefined || (problem instanceof ApiError && problem.code === 'too_many_groups');
    // A row is in the group of each item of an array, so the bars would count it several times.
    const grouped = (counted.groups ?? []).reduce((sum, group) => sum + Number(group.get(rowsName)), 0);
    const hasArrays = plan.split !== '' && result !== undefined && grouped > result.matches;
    if (!(isTooMany || hasArrays) || counted !== this.counted) return;
    if (plan.split === '') {
      this.chartNote = 'Some bars are missing. Choose a range of time.';
      return this.update();
    }
    this.chartNote = hasArrays
      ? `The bars of the log cannot be split by ${plan.split}, because it has arrays.`
      : `${plan.split} has too many different values to split by.`;
    this.plan = { ...plan, split: '' };
    this.counted = new LogRead(() => this.update());
    return this.count(this.plan);
  }

  update() {
    const { page, found, counted, plan } = this;
    const rows = [...found.rows.values()];
    const sent = { path: '/rpc/log', body: found.body };
    page.showList({ rows, next: undefined, characters: 0, hints: found.result?.hints ?? [], sent });
    if (plan !== undefined) {
      const { field, split } = plan;
      const tallies =
        counted.groups && !found.isAtEnd
          ? counted.groups.map((group) => ({
              time: group.get(field),
              json: group.get(split),
              rows: Number(group.get(rowsName)),
            }))
          : rows.map(cellsOf).map((cells) => ({ time: cells.get(field)?.json, json: cells.get(split)?.json, rows: 1 }));
      drawTallies(page.timeline, { ...plan, place: page.place }, tallies, this.chartNote);
    }
    page.host.render();
  }

  /** Says where the rows come from, and how far the reads are. */
  status() {
    const { page, found, counted, runningRead, isRunning, isDone } = this;
    const { place, host } = page;
    const stop = () => {
      this.stop();
      this.cards.stop();
      cancelDownload(page);
      this.update();
    };
    const readToEnd = () => {
      this.stop();
      this.cards.reset();
      this.readsToEnd = true;
      this.counted = new LogRead(() => this.update());
      this.found = new LogRead(() => this.update());
      this.start();
    };
    const field = timeFieldOf(place, host.table());
    const hasTooManyBars = counted.result?.after !== undefined;
    const mayGoOn = !isDone && !found.isStuck && (found.wasCut || !(counted.isStuck || hasTooManyBars));
    const { offsetsKept = 0, offsetsTotal = 0 } = found.progress ?? {};
    const skipsLittle = !isDone && offsetsKept < offsetsTotal / 2;
    const outcome = isDone ? 'This result is from the log in Kafka.' : 'Only a part of the log was read.';
    const notes = [
      isRunning && this.sort && found.running && 'Sorted rows appear when all records are read.',
      skipsLittle &&
        place.from + place.to !== '' &&
        field !== recordTime &&
        mayName(host.table(), recordTime) &&
        `The first range on ${field} may read the whole topic. One on ${recordTime} reads only its part.`,
      !this.sort &&
        !place.sort.startsWith(encodeURIComponent(`-${recordTime},`)) &&
        'The last written rows come first.',
      !host.explore() && 'SQL covers only memory.',
    ];
    return [
      h(
        'div',
        h(
          'p',
          h('strong', { role: 'status' }, isRunning ? 'Reading the log …' : outcome),
          h('span.muted', notes.filter(Boolean).join(' ')),
        ),
        runningRead && progressView(runningRead),
      ),
      isRunning
        ? button('Stop', stop, { id: 'log-action' })
        : mayGoOn && button('Go on', () => this.start(), { id: 'log-action', class: 'primary' }),
      h('a', { href: page.address({ log: '', key: '' }) }, 'Back to memory'),
      gapsView([found, this.ends.problem && !found.problem ? this.ends : counted], readToEnd),
    ];
  }

  /** Draws the line below the rows, which finds more of them. */
  footer() {
    const { found } = this;
    const more = () => {
      if (!found.running) this.rowsRead = found.readPage(this.bodyOf, { sort: this.sort });
    };
    return (
      found.after !== undefined &&
      h(
        'div.pages',
        { id: 'more-rows', tabindex: -1, 'data-keeps-focus': true },
        h('span', `${count(found.rows.size)} shown`),
        !found.isAtEnd && !found.isStuck && button('Find more', more, { 'aria-disabled': found.running && 'true' }),
      )
    );
  }

  detail() {
    const { place, host } = this.page;
    if (place.key === '') return undefined;
    const row = this.found.rows.get(`${place.table}:${keyText(place.key)}`);
    return recordView(row, this.page.address({ key: '' }), host, soughtAt(place, host.context()));
  }
}
