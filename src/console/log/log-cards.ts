// Counts the cards of a result from the log, for a table's page and for the page Search.

import type { Place } from '../base/address.ts';
import type { Context } from '../base/time.ts';
import { type Card, chosenFields } from '../rows/cards/cards.ts';
import { readSummary } from '../rows/cards/summary.ts';
import type { Ask } from '../rows/query.ts';
import { type BodyOf, LogRead } from './read.ts';

interface PageWithLogCards {
  host: { render: () => void };
  place: Place;
  cards: Map<string, Card>;
}

/** Runs one query at a time, because all users of a process share four. A card is counted once for a question. */
export class LogCards {
  readonly page: PageWithLogCards;
  /** The card that is being counted, with its present read. */
  current: { field: string; stop: AbortController; read: LogRead } | undefined;
  /** The cards whose reads a limit has cut. */
  readonly cut = new WeakSet<Card>();

  constructor(page: PageWithLogCards) {
    this.page = page;
  }

  /** Gives the page the cards that its address names, and returns those that have to be counted. */
  waiting() {
    const { place, cards } = this.page;
    const fields = chosenFields(place);
    for (const field of cards.keys()) if (!fields.includes(field)) cards.delete(field);
    for (const field of fields) if (!cards.has(field)) cards.set(field, {});
    return [...cards].filter(([, { isBusy, summary, problem }]) => isBusy || !(summary || problem));
  }

  async load(bodyOf: BodyOf, context: Context): Promise<void> {
    const { place, host, cards } = this.page;
    const [next] = this.waiting();
    if (this.current && cards.has(this.current.field)) return;
    this.abort();
    if (next === undefined) return host.render();
    const [field, card] = next;
    const current = { field, stop: new AbortController(), read: new LogRead(() => host.render()) };
    const {
      read,
      stop: { signal },
    } = current;
    this.current = current;
    const gaps = new Map<string, string>();
    const askLog: Ask = async (members, also) => {
      await read.demand((own) => bodyOf(own, also), members, signal);
      if (read.wasCut) this.cut.add(card);
      for (const { code, table, message } of read.gaps) gaps.set(`${code} ${table}`, message);
      return { groups: read.groups ?? [], hasMore: read.result?.after !== undefined, note: undefined };
    };
    const view = { wantsRanges: card.wantsRanges, shown: [] };
    const outcome = await readSummary(place, field, view, { ...context, signal, askLog }).then(
      (summary) => ({ summary, problem: undefined, gaps: [...gaps.values()] }),
      (problem) => ({ summary: undefined, problem, gaps: [] }),
    );
    if (signal.aborted) return;
    // If the user has switched between values and ranges meanwhile, the card is counted again.
    Object.assign(card, outcome, { isBusy: card.wantsRanges !== view.wantsRanges });
    this.current = undefined;
    return this.load(bodyOf, context);
  }

  abort() {
    this.current?.stop.abort();
    this.current = undefined;
  }

  /** Ends the counting. The cards that are left say so, and offer another try. */
  stop() {
    this.abort();
    const problem = new Error('The read ended before this card was counted.');
    for (const [field] of this.waiting()) this.page.cards.set(field, { problem });
  }

  /** Lets the next load count the cards that were stopped or cut, or have failed. */
  retry() {
    for (const [field, card] of this.page.cards) if (card.problem || this.cut.has(card)) this.page.cards.delete(field);
  }

  /** Forgets the counts, which belong to another question or to memory. */
  reset() {
    this.abort();
    this.page.cards.clear();
  }
}
