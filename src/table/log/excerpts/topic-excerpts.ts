import type { StretchBatch } from '../../../kafka/log.ts';
import type { OffsetRange } from '../../../kafka/read/partition-reader.ts';
import { neededBy, type Test } from '../../../query/expr.ts';
import { implies, type Terms, termsOf } from '../../../query/implication.ts';
import { isValueField } from '../../../query/undecoded.ts';
import { getOrAdd } from '../../../runtime/maps.ts';
import { vectorPlanOf } from '../../columns/fillers.ts';
import type { SinkTopic } from '../vector-sink.ts';
import { BlockNotes, type Timing } from './block-notes.ts';
import { type Cutting, Excerpt, isWithin, type Subject, type TimeBounds } from './excerpt.ts';
import type { Offers } from './excerpt-reader.ts';
import type { Excerpts, Shelf } from './excerpts.ts';
import { TimeReader } from './field-times.ts';
import type { Leader, LeaderWaits } from './leader.ts';
import type { Picks } from './picks.ts';

interface Parts extends Pick<SinkTopic, 'source' | 'query'> {
  readonly all: Excerpts;
  readonly shelf: Shelf;
  /** The query itself, as later ones see it. */
  readonly own: Leader;
  readonly follower: LeaderWaits;
  readonly bounds: TimeBounds;
  readonly futureMs: number;
}

/** Chooses the excerpts that one query reads of one topic, and fills its own with what it fetches. */
export class TopicExcerpts implements Offers {
  readonly topic: string;
  readonly own: Leader;
  readonly follower: LeaderWaits;
  /** It is set while the blocks that the query fetches need their times to be read. */
  timeReader: TimeReader | undefined;
  /** The records that exist for the query, but that it has not had to examine. */
  leftOut = 0;
  hasLeftOut = false;
  readonly #parts: Parts;
  readonly #reading: string;
  readonly #scope: string;
  readonly #terms: readonly Terms[];
  /** The filter's first time field, and its bounds on that. */
  readonly #timeField: string | undefined;
  readonly #timeBounds: readonly { readonly test: Test; readonly term: Terms }[];
  readonly #timing: Pick<Timing, 'reader'> | undefined;
  /** The excerpt of the time field that the query fills. */
  #timed: Excerpt | undefined;
  readonly #counted = new WeakSet<Cutting>();
  readonly #fitting = new WeakMap<Excerpt, boolean>();

  constructor(parts: Parts) {
    const { source, query, shelf, own } = parts;
    this.topic = shelf.topic;
    this.own = own;
    this.follower = parts.follower;
    this.#parts = parts;
    this.#reading = source.reading!();
    this.#scope = JSON.stringify([this.#reading, query.view.name, source.isWrittenByNodes]);
    this.#terms = termsOf(query.filter);
    const needed = query.inner.length > 0 ? [] : neededBy(query.filter.expr);
    const tests = needed.flatMap((each) => (each.op === 'test' && each.times ? each : []));
    const path = tests[0]?.path;
    const timeField = path?.name;
    this.#timeField = timeField;
    this.#timeBounds = tests
      .filter((test) => test.path.name === timeField)
      .map((test) => ({ test, term: this.#terms.find((term) => term.op === 'term' && term.times === test.times)! }));
    const terms = this.#terms.filter((each) => !this.#timeBounds.some(({ term }) => term === each));
    own.excerpt = this.#excerptOf({ terms, timeField });
    if (timeField === '$record.time') this.#timing = { reader: undefined };
    const plan = path && isValueField(path) ? vectorPlanOf([path], source.format.value) : undefined;
    if (plan === undefined) return;
    this.#timing = { reader: new TimeReader(path!, source.format.value, plan) };
    this.#timed = this.#excerptOf({ timeField });
  }

  get excerpts(): Excerpt[] {
    const shareOf = ({ bytes, blockBytes }: Excerpt): number => bytes / (1 + blockBytes);
    const fitting = this.#isCurrent ? [...this.#parts.shelf.excerpts].filter((each) => this.#fits(each)) : [];
    return fitting.sort((a, b) => shareOf(a) - shareOf(b));
  }

  /** A query waits only for earlier ones, so none waits for itself. After its end, it has no leaders. */
  get leaders(): Leader[] {
    if (this.follower.hasWaitedInVain) return [];
    const { shelf, own } = this.#parts;
    const readers = [...shelf.readers];
    return readers
      .slice(0, Math.max(0, readers.indexOf(own)))
      .filter(({ user, isBackward }) => user === own.user && isBackward === own.isBackward)
      .filter(({ excerpt }) => excerpt !== undefined && this.#fits(excerpt));
  }

  /** Lets later queries wait for this one. It becomes the latest of the topic's readers, unless it has left them. */
  lead(scans: readonly (OffsetRange & { readonly partition: number })[]): void {
    const { shelf, own } = this.#parts;
    if (!shelf.readers.delete(own)) return;
    shelf.readers.add(own);
    for (const scan of scans) own.unread.set(scan.partition, scan);
  }

  isUsable(cutting: Cutting): boolean {
    const { times, limits } = cutting;
    if (!isWithin(this.#parts.bounds, cutting)) return false;
    if (times !== undefined) return this.#timeBounds.some(({ test }) => times.ruleOut(test));
    return limits.length === 0 || implies(this.#terms, limits);
  }

  noteUse(excerpt: Excerpt): void {
    this.#parts.all.noteUse(this.#parts.shelf, excerpt);
  }

  /** Counts the records that cuttings have left out within a range. It skips a cutting that a bound divides. */
  countLeftOut(cuttings: readonly Cutting[], { from, to }: OffsetRange): void {
    for (const cutting of cuttings) {
      this.hasLeftOut ||= cutting.leftOut > 0;
      const isWhole = cutting.from >= from && cutting.to <= to && isWithin(cutting.span, this.#parts.bounds);
      if (!isWhole || this.#counted.has(cutting)) continue;
      this.#counted.add(cutting);
      this.leftOut += cutting.leftOut;
    }
  }

  /** Estimates the offsets of a range that need no fetch. */
  offsetsIn(partition: number, range: OffsetRange): number {
    const counts = this.excerpts.map((excerpt) =>
      [...excerpt.within(partition, range)]
        .filter((cutting) => this.isUsable(cutting))
        .reduce((sum, { from, to }) => sum + Math.min(to, range.to) - Math.max(from, range.from), 0),
    );
    return Math.max(0, ...counts);
  }

  /** Returns the notes to take of a fetched block, unless the query keeps nothing more. */
  notesFor(partition: number, range: OffsetRange): BlockNotes | undefined {
    const { own, bounds, query, futureMs } = this.#parts;
    let timedTo = range.from;
    for (const each of this.#timed?.within(partition, range) ?? []) {
      if (each.from <= timedTo && isWithin(bounds, each)) timedTo = each.to;
    }
    const isOfAll = this.#timed !== undefined && timedTo < range.to;
    this.timeReader = isOfAll ? this.#timing!.reader : undefined;
    if (own.excerpt === undefined && !isOfAll) return undefined;
    const nowMs = query.filter.isRelative ? query.filter.nowMs : futureMs;
    return new BlockNotes(bounds, this.#timing && { ...this.#timing, isOfAll }, nowMs);
  }

  /** Keeps what the notes have picked. The range must have no committed records besides those of the batches. */
  keep(partition: number, range: OffsetRange, batches: readonly StretchBatch[], notes: BlockNotes | undefined): void {
    if (notes === undefined) return;
    const { all, shelf, own, source, futureMs } = this.#parts;
    const add = (excerpt: Excerpt, picks: Picks, limits: readonly Terms[]): boolean => {
      const cutting = notes.cuttingOf(picks, range, batches, futureMs, limits);
      return this.#isCurrent && (cutting === undefined || all.keep(shelf, excerpt, partition, cutting));
    };
    for (const { schemas } of [source.format.key, source.format.value]) {
      for (const path of schemas?.subjects ?? []) shelf.subjects.add(path);
    }
    if (notes.timing?.isOfAll && !add(this.#timed!, notes.untimed, [])) this.#timed = undefined;
    // A bound that has left out nothing here does not limit later queries, whose `$now` is later.
    const knowsTimes = notes.keepUntimed();
    const limits = this.#timeBounds.flatMap(({ test, term }) => (knowsTimes && notes.times.allPass(test) ? [] : term));
    if (own.excerpt && !add(own.excerpt, notes.matches, limits)) own.excerpt = undefined;
  }

  /** Whether records still decode as they did when the query began. */
  get #isCurrent(): boolean {
    return this.#parts.source.reading!() === this.#reading;
  }

  #fits(excerpt: Excerpt): boolean {
    const { scope, subject } = excerpt;
    return getOrAdd(this.#fitting, excerpt, () => {
      if (scope !== this.#scope) return false;
      return [undefined, this.#timeField].includes(subject.timeField) && implies(this.#terms, subject.terms ?? []);
    });
  }

  #excerptOf(subject: Subject): Excerpt {
    const { excerpts, readers } = this.#parts.shelf;
    const fresh = new Excerpt(this.#scope, subject);
    const known = [...excerpts, ...[...readers].flatMap(({ excerpt }) => excerpt ?? [])];
    const excerpt = known.find(({ scope, name }) => scope === fresh.scope && name === fresh.name) ?? fresh;
    this.#fitting.set(excerpt, true);
    return excerpt;
  }
}
