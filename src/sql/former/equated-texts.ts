// Finds the whole texts that a statement tests for equality. Equal times may have different texts. The result of a
// function such as `left` is meant as a text, and does not count.

import { getOrAdd } from '../../runtime/maps.ts';
import { type Origin, sourceOf } from '../advice/column-uses.ts';
import type { Definitions } from '../dialect/definitions.ts';
import { targetIndex } from '../dialect/scope.ts';
import { constantBytesOf } from '../dialect/translation.ts';
import type { Node } from '../dialect/tree.ts';
import type { Cell } from '../statement.ts';
import { sidesOf } from './ordered-texts.ts';

/** A column, or a constant that may be a time. */
export type EquatedText = Origin | string;

/** These kinds of expressions pass on the values of the listed fields unchanged. */
const passedFields: Readonly<Record<string, readonly string[]>> = {
  ARRAYCOERCEEXPR: ['arg'],
  ARRAYEXPR: ['elements'],
  CASEEXPR: ['args', 'defresult'],
  CASEWHEN: ['result'],
  COALESCEEXPR: ['args'],
  NULLIFEXPR: ['args'],
  QUERY: ['targetList'],
  RELABELTYPE: ['arg'],
  SUBLINK: ['subselect'],
  TARGETENTRY: ['expr'],
};

/** In the methods, `queries` lists the queries around the node, the outermost first. */
export class EquatedTexts {
  readonly #definitions: Definitions;
  readonly #parameters: readonly Cell[];
  readonly #known = new Map<Node, EquatedText[]>();

  constructor(definitions: Definitions, parameters: readonly Cell[] = []) {
    this.#definitions = definitions;
    this.#parameters = parameters;
  }

  /** Returns a list of texts for each comparison, and for each expression by which rows are grouped. */
  below(node: Node, outer: readonly Node[] = []): EquatedText[][] {
    const queries = node.kind === 'QUERY' ? [...outer, node] : outer;
    const sides = this.#comparedBy(node)
      .map((side) => this.#textsIn(side, queries))
      .filter((texts) => texts.length > 0);
    // The items of an array that is one value are not read, so they may be times.
    const hasUnreadItems = node.kind === 'SCALARARRAYOPEXPR' && node.list('args')[1]!.kind !== 'ARRAYEXPR';
    return [
      ...(sides.length > 1 || hasUnreadItems ? [sides.flat()] : []),
      ...groupedBy(node).map((each) => this.#textsIn(each, queries)),
      ...node.children().flatMap((child) => this.below(child, queries)),
    ];
  }

  #comparedBy(node: Node): Node[] {
    if (node.has('testexpr')) return [...this.#comparedBy(node.child('testexpr')), node];
    const operator = node.has('opno') ? this.#definitions.operator(node.number('opno')).name : '';
    return operator === '=' || operator === '<>' ? node.list('args') : [];
  }

  #textsIn(node: Node, queries: readonly Node[]): EquatedText[] {
    return getOrAdd(this.#known, node, () => [...new Set(this.#follow(node, queries))]);
  }

  #follow(node: Node, queries: readonly Node[]): EquatedText[] {
    if (node.kind === 'VAR') {
      const sources = sidesOf(node, queries) ?? [sourceOf(node, queries)];
      return sources.flatMap((source) => (Array.isArray(source) ? this.#textsIn(...source) : (source ?? [])));
    }
    const constant = this.#constantOf(node);
    if (/\d/.test(constant)) return [constant];
    const inner = node.kind === 'QUERY' ? [...queries, node] : queries;
    const passed = passedFields[node.kind]?.flatMap((field) => node.list(field)) ?? [];
    return passed.flatMap((each) => this.#textsIn(each, inner));
  }

  /** Returns the text of a constant or a parameter, and an empty text for all else. */
  #constantOf(node: Node): string {
    const field = ['consttype', 'paramtype'].find((name) => node.has(name));
    if (field === undefined || node.has('paramkind') || node.has('constisnull')) return '';
    if (!/^(text|varchar)$/.test(this.#definitions.type(node.number(field)))) return '';
    if (node.kind === 'CONST') return constantBytesOf(node).toString('utf8', 4);
    return Buffer.from(this.#parameters[node.number('paramid') - 1] ?? '').toString();
  }
}

function groupedBy(node: Node): Node[] {
  if (node.has('aggdistinct')) return node.list('args');
  const targets = node.list('targetList');
  if (node.list('setOperations').some((operation) => operation.has('groupClauses'))) return targets;
  const ofWindows = node.list('windowClause').flatMap((window) => window.list('partitionClause'));
  const clauses = [...node.list('groupClause'), ...node.list('distinctClause'), ...ofWindows];
  return clauses.map((clause) => targets[targetIndex(targets, clause)]!);
}
