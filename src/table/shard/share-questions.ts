import type { Path } from '../../formats/documents/path.ts';
import type { TableFormat } from '../../formats/format.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Consistency, Deadline, Timed } from '../consistency.ts';
import { narrowingOf } from '../execute/held-answers.ts';
import type { QueryFacts } from '../execute/result.ts';
import { comparingText, type HeldMatches, type HolderAnswer, type HolderQuery, outerMark } from '../peers.ts';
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

/** A node has answered, but has ignored a part of the question that its release does not know. */
export class OlderNodeError extends BitacoraError {}

/** Sends the questions of one query to nodes that together keep all partitions, and checks that each was understood. */
export class ShareQuestions {
  readonly session: ShardSession;
  /**
   * The consistency for the next request to other nodes. At first it is the client's. Afterwards it is a session with
   * the positions of the answers so far, so that no later answer is older.
   */
  consistency: Consistency;
  /** Whether nodes before 0.5.0 may answer for `$record.key` and `$record.value`. */
  acceptsOlderNodes = false;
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

  async ask(question: Question, holds?: Holds): Promise<Share[]> {
    const { filter, order, grouping, view } = this.#query;
    const compared = [...filter.fields, ...(question.sort === undefined ? [] : order.fields)].map(({ path }) => path);
    if ((question.group ?? question.rangeGroup) !== undefined) compared.push(...grouping!.paths);
    const outer = compared.filter(({ readsKeyOrValue }) => readsKeyOrValue);
    if (outer.length > 0 && !this.acceptsOlderNodes) {
      try {
        return await this.#askWith(comparingText(this.#format, compared, true), question, holds);
      } catch (error) {
        // Earlier releases refuse to read keys, but can answer for rows that have their own `$record`. Their
        // refusal has no code of its own, and only quotes the mark.
        const isRefusal =
          error instanceof OlderNodeError || (error instanceof BitacoraError && error.detail.includes(outerMark));
        const mayGoOn = isRefusal && !view.hidesFields && this.#deadline.leftMs > 0;
        if (!mayGoOn || !(await this.#anyValueHas(outer))) throw error;
        this.acceptsOlderNodes = true;
      }
    }
    return this.#askWith(comparingText(this.#format, compared, false), question, holds);
  }

  get #how(): Parameters<ShardSession['ask']>[0] {
    return { consistency: this.consistency, timeoutMs: Math.max(1, this.#deadline.leftMs), needsIndexes: true };
  }

  /** Whether a value within the client's prefixes has its own `$record`, or its own field at one of these paths. */
  async #anyValueHas(paths: readonly Path[]): Promise<boolean> {
    const names = new Set(['$record', ...paths.map(({ name }) => name)]);
    const where = JSON.stringify({ $or: [...names].map((name) => ({ [name]: { $exists: true } })) });
    const types = comparingText(this.#format, paths, false);
    const query = { where, limit: 1, types, prefixes: this.#query.view.prefixes };
    const shares = await this.session.ask(this.#how, (send) => send({ kind: 'query', query }));
    return shares.some(({ answer }) => answer.keys.length > 0);
  }

  /**
   * Asks the nodes, and checks that each understood the question. `types` names the settings by which fields are
   * compared (see `comparingText`), and each node must confirm it.
   */
  async #askWith(types: string | undefined, { withValues = false, ...question }: Question, holds?: Holds) {
    const query = { ...question, ...rowsOf(this.#query), types };
    const { nowMs, view: named } = query;
    const shares = await this.session.ask(this.#how, async (send) => {
      const answer = await send({ kind: 'query', query, withValues });
      if (answer instanceof BitacoraError) return named === undefined ? answer : discreet(answer);
      if (!answer?.matches?.groups1 || holds?.(answer.matches)) return answer;
      return { ...answer, matches: { ...answer.matches, groups1: [] } };
    });
    this.consistency = this.session.consistency;
    return shares.map(({ partitions, answer: { keys, copies, matches } }): Share => {
      const lacksGroups = (question.group ?? question.rangeGroup) !== undefined && matches?.groups1 === undefined;
      const isTooWide = (named ?? question.except) !== undefined && !matches?.narrows;
      if (matches === undefined || lacksGroups || isTooWide || matches.nowMs !== nowMs || matches.types !== types) {
        const detail = `The node with partition ${partitions[0]} is too old for this query. Upgrade it.`;
        throw new OlderNodeError('partition_unavailable', detail);
      }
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
