import type { Outcome } from '../../query/hints/proven-fields.ts';
import type { Query } from '../../query/query.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { MarkedSlices } from './blocks/marked-slices.ts';
import type { Collected, Collector } from './collectors.ts';
import type { Gap, TopicReport } from './report.ts';
import { TopicMatcher, type TopicMatcherOptions } from './topic-matcher.ts';

export type FacetResult =
  | BitacoraError
  | { readonly groups: Collected['groups']; readonly hasMore: boolean; readonly gaps: readonly Gap[] };

type GapsOf = (tables: readonly TopicReport[]) => readonly Gap[];

/** Limits the groups of all facets of one query. docs/LOG.md states this limit. */
const bytesMax = 64 * 1024 * 1024;
const tooLarge = 'The groups of all facets need too much memory. Narrow the filter, or ask for fewer facets.';

/** Groups a query's matches in further ways during its read. A facet that is refused leaves the others running. */
export class Facets {
  readonly #all: (Facet | BitacoraError)[];
  readonly #pace = paced();
  /** Many topics open at once, so their checks wait for each other, and give way to other work. */
  #checked = Promise.resolve();

  constructor(queries: readonly (Query | BitacoraError)[], collectorFor: (query: Query) => Collector) {
    this.#all = queries.map((each) => (each instanceof BitacoraError ? each : new Facet(each, collectorFor(each))));
  }

  get bytes(): number {
    return this.#sizes.reduce((sum, bytes) => sum + bytes, 0);
  }

  /** Refuses the facets that a topic's view or types do not allow, even if none of its records is examined. */
  check(topic: TopicMatcherOptions): Promise<void> {
    this.#checked = this.#checked.then(async () => {
      await this.#pace();
      await this.#forEach((facet) => facet.matcherFor(topic));
    });
    return this.#checked;
  }

  /** Examines the records with these indexes, which exist for the query and have passed its sieves. */
  async examine(topic: TopicMatcherOptions, slices: MarkedSlices, chosen: Uint16Array): Promise<void> {
    await this.#forEach(async (facet) => {
      await facet.examine(topic, slices, chosen);
      while (this.bytes > bytesMax) {
        const sizes = this.#sizes;
        this.#all[sizes.indexOf(Math.max(...sizes))] = new BitacoraError('too_many_groups', tooLarge);
      }
    });
  }

  async results(tables: readonly TopicReport[], gapsOf: GapsOf): Promise<FacetResult[]> {
    const results = new Map<Facet, FacetResult>();
    await this.#forEach(async (facet) => results.set(facet, await facet.result(tables, gapsOf)));
    return this.#all.map((each) => (each instanceof Facet ? results.get(each)! : each));
  }

  /** Lists what the facets have found, once `results` has resolved. */
  get outcomes(): Outcome[] {
    return this.#all.flatMap((each) => (each instanceof Facet ? (each.outcome ?? []) : []));
  }

  get #sizes(): number[] {
    return this.#all.map((each) => (each instanceof Facet ? each.collector.bytes : 0));
  }

  async #forEach(step: (facet: Facet) => unknown): Promise<void> {
    for (const [index, facet] of this.#all.entries()) {
      try {
        if (facet instanceof Facet) await step(facet);
      } catch (error) {
        if (!hasCode(error, 'too_many_groups') && !hasCode(error, 'parameter_invalid')) throw error;
        this.#all[index] = error as BitacoraError;
      }
    }
  }
}

class Facet {
  readonly collector: Collector;
  outcome: Outcome | undefined;
  readonly #query: Query;
  /** The undecoded records of each topic. A facet may need values that its query does not read. */
  readonly #undecoded = new Map<string, number>();
  /** The topics that the facet has given up, because a value that it needs lacks its schema. */
  readonly #errors = new Map<string, BitacoraError>();
  /** A query may have thousands of topics, so only the one that is being read has a matcher. */
  #matcher: TopicMatcher | undefined;

  constructor(query: Query, collector: Collector) {
    this.#query = query;
    this.collector = collector;
  }

  matcherFor(topic: TopicMatcherOptions): TopicMatcher {
    if (this.#matcher?.source === topic.source) return this.#matcher;
    const { collector } = this;
    const sink: TopicMatcherOptions['sink'] = {
      paths: collector.paths,
      add(_, document, row) {
        collector.add(document, row);
        return true;
      },
      vectorsFor: collector.vectorsFor,
      countMatches() {},
      addFlaw: ({ count }) => this.#undecoded.set(topic.name, count + (this.#undecoded.get(topic.name) ?? 0)),
    };
    this.#matcher = new TopicMatcher({ ...topic, query: this.#query, sink });
    return this.#matcher;
  }

  async examine(topic: TopicMatcherOptions, slices: MarkedSlices, chosen: Uint16Array): Promise<void> {
    if (this.#errors.has(topic.name)) return;
    try {
      await this.matcherFor(topic).examineChosen(slices, chosen.slice());
    } catch (error) {
      if (!hasCode(error, 'schema_unavailable')) throw error;
      this.#errors.set(topic.name, error);
    }
  }

  async result(tables: readonly TopicReport[], gapsOf: GapsOf): Promise<FacetResult> {
    const { groups, groupedRows, after, idleFields = [] } = await this.collector.result();
    this.outcome = { query: this.#query, isEmpty: !groupedRows, idleFields };
    const own = tables.map((each) => ({
      ...each,
      undecoded: this.#undecoded.get(each.table) ?? 0,
      error: this.#errors.get(each.table) ?? each.error,
    }));
    return { groups, hasMore: after !== undefined, gaps: gapsOf(own) };
  }
}
