import type { TableFormat } from '../../formats/format.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Consistency, Deadline, Timed } from '../consistency.ts';
import { narrowingOf } from '../execute/held-answers.ts';
import type { QueryFacts } from '../execute/result.ts';
import { comparingText, type HeldMatches, type HolderAnswer, type HolderQuery } from '../peers.ts';
import type { ViewedQuery } from '../view.ts';
import { type ShardParts, ShardSession } from './sharded-reads.ts';

export interface Question extends Omit<HolderQuery, 'where' | 'prefixes' | 'view'> {
  readonly withValues?: boolean;
}

/** One node's matches in some partitions. */
export interface Share extends HeldMatches, Pick<HolderAnswer, 'keys' | 'copies'> {
  readonly partitions: readonly number[];
}

/**
 * Called for each answer with groups as it arrives. Returns false if memory is short and the groups must be discarded.
 */
type Holds = (matches: HeldMatches) => boolean;

/** Sends the questions of one query to nodes that together keep all partitions. */
export class ShareQuestions {
  readonly session: ShardSession;
  /**
   * The consistency for the next request to other nodes. At first it is the client's. Afterwards it is a session with
   * the positions of the answers so far, so that no later answer is older.
   */
  consistency: Consistency;
  readonly #format: TableFormat;
  readonly #query: ViewedQuery;
  readonly #deadline: Deadline;
  readonly #indexes = new Set<string>();
  #examined = 0;
  #notJson = 0;

  constructor(parts: ShardParts, format: TableFormat, query: ViewedQuery, first: Timed) {
    this.#format = format;
    this.#query = query;
    this.#deadline = first.deadline;
    this.session = new ShardSession(parts, first);
    this.consistency = first;
  }

  get facts(): QueryFacts {
    const index = this.#indexes.size === 0 ? undefined : [...this.#indexes].join(' or ');
    return { index, examined: this.#examined, notJson: this.#notJson, positions: this.session.positions };
  }

  async ask({ withValues = false, ...question }: Question, holds?: Holds): Promise<Share[]> {
    const { filter, order, grouping } = this.#query;
    const compared = [...filter.fields, ...(question.sort === undefined ? [] : order.fields)].map(({ path }) => path);
    if (question.group !== undefined) compared.push(...grouping!.paths);
    const query = { ...question, ...rowsOf(this.#query), types: comparingText(this.#format, compared) };
    const how = { consistency: this.consistency, timeoutMs: Math.max(1, this.#deadline.leftMs), needsIndexes: true };
    const shares = await this.session.ask(how, async (send) => {
      const answer = await send({ kind: 'query', query, withValues });
      if (answer instanceof BitacoraError) return query.view === undefined ? answer : discreet(answer);
      if (!answer?.matches?.groups || holds?.(answer.matches)) return answer;
      return { ...answer, matches: { ...answer.matches, groups: [] } };
    });
    this.consistency = this.session.consistency;
    return shares.map(({ partitions, answer }): Share => {
      const { keys, copies } = answer;
      const matches = answer.matches!;
      if (matches.index !== undefined) this.#indexes.add(matches.index);
      this.#examined += matches.examined;
      this.#notJson += matches.notJson;
      return { ...matches, keys, copies, partitions };
    });
  }
}

/** Returns the members of a query for a holder that say which rows to select. */
export function rowsOf({ filter, view }: ViewedQuery): Pick<HolderQuery, 'where' | 'nowMs' | 'prefixes' | 'view'> {
  // Send the client's filter and the view's filter separately, because only the view's filter may see hidden fields.
  // The holder joins them again.
  const { prefixes, view: named } = narrowingOf(view);
  const where = named === undefined ? filter.json : filter === view.filter ? '{}' : filter.second!.json;
  return { where, nowMs: filter.isRelative ? filter.nowMs : undefined, prefixes, view: named };
}

/** Returns a query's sort as a client spells it, or undefined if it has none. */
export function sortOf({ order: { fields } }: ViewedQuery): string[] | undefined {
  return fields.length === 0
    ? undefined
    : fields.map(({ path, isDescending }) => (isDescending ? '-' : '') + path.name);
}

/** Replaces a holder's `topic_unusable` error by a general one, because it may name a field that a named view hides. */
function discreet(error: BitacoraError): BitacoraError {
  if (error.code !== 'topic_unusable') return error;
  return new BitacoraError(error.code, 'The nodes of this table differ in its settings. Give all nodes the same.');
}
