import { type TypeList, typesProblem } from '../formats/documents/types/types.ts';
import { columnsProblem, indexesProblem } from '../query/index-list.ts';
import {
  type Aggregates,
  checkOptions,
  fieldNames,
  type GroupBy,
  groupJson,
  refuseOption,
  type Where,
  whereJson,
} from '../query/javascript.ts';
import type { QueryTexts } from '../query/query.ts';
import { BitacoraError } from '../runtime/errors.ts';
import type { IndexList } from '../table/table.ts';

const standsAlone =
  'a table of the library knows no other tables. Open the other table and call its get or find, or ask a node';

export interface CountOptions {
  /** The filter. By default, every value that is JSON matches. */
  readonly where?: Where;
  /** Restricts the query to keys whose bytes begin with this prefix. */
  readonly prefix?: string | Uint8Array;
}

export interface FindOptions extends CountOptions {
  /** The fields to sort by. A minus, as in `-price`, sorts in descending order. The bytes of the keys break ties. */
  readonly sort?: readonly string[];
  /** The most entries to return. Unlimited by default. */
  readonly limit?: number;
}

export interface GroupOptions<By extends string = string, Values extends Aggregates = Aggregates>
  extends CountOptions,
    GroupBy<By, Values> {
  /**
   * The fields of `by` and names of `values` to sort by. A minus, as in `-worth`, sorts in descending order. The fields
   * of `by` break ties.
   */
  readonly sort?: readonly string[];
  /** The most groups to return. Unlimited by default. */
  readonly limit?: number;
}

export interface ChangesOptions extends CountOptions {
  /** Whether to begin with the entries that exist. The default is true. */
  readonly initial?: boolean;
}

/** A list of indexes, each given by its field or fields. */
export type Indexes = readonly (string | readonly string[])[];

/**
 * Validates the options of `find`, and converts them for `parseQuery`. Throws `parameter_invalid`. The returned limit
 * is the total for all pages.
 */
export function findTexts(options: FindOptions): QueryTexts & { readonly limit: number } {
  refuseIncludes(options);
  return checked(() => {
    checkOptions('find', options, ['where', 'sort', 'limit', 'prefix']);
    return sortedTexts(options);
  });
}

/**
 * Validates the options of `groups`, and converts them for `parseQuery`. Throws `parameter_invalid`. The returned limit
 * is the total for all pages.
 */
export function groupTexts(options: GroupOptions): QueryTexts & { readonly limit: number } {
  refuseIncludes(options);
  return checked(() => {
    checkOptions('groups', options, ['by', 'values', 'where', 'sort', 'limit', 'prefix']);
    return { ...sortedTexts(options), group: groupJson(options) };
  });
}

/** Validates the options of `count`, and converts them for `parseQuery`. Throws `parameter_invalid`. */
export function countTexts(options: CountOptions): QueryTexts {
  refuseIncludes(options);
  return checked(() => {
    checkOptions('count', options, ['where', 'prefix']);
    return { ...filterTexts(options), count: true };
  });
}

/** Validates the options of `changes`, and converts them for `parseQuery`. Throws `parameter_invalid`. */
export function changesTexts(options: ChangesOptions): QueryTexts {
  refuseIncludes(options);
  return checked(() => {
    checkOptions('changes', options, ['where', 'prefix', 'initial']);
    return filterTexts(options);
  });
}

/** Validates the option `indexes`, and returns each index as a list of fields. Throws `parameter_invalid`. */
export function indexListOf(indexes: Indexes): IndexList {
  return checked(() => {
    if (!Array.isArray(indexes)) {
      throw new TypeError("indexes must be an array, such as ['ean', ['category', 'price']]");
    }
    const list = Array.from(indexes, (index) => fieldNames('an index', typeof index === 'string' ? [index] : index));
    const problem = indexesProblem(list);
    if (problem !== undefined) throw new TypeError(`indexes: ${problem.replace(/\.$/, '')}`);
    return list;
  });
}

/** Validates and returns the option `columns`. Throws `parameter_invalid`. */
export function columnListOf(columns: readonly string[]): readonly string[] {
  return checked(() => {
    const list = fieldNames('columns', columns);
    const problem = columnsProblem(list);
    if (problem !== undefined) throw new TypeError(`columns: ${problem.replace(/\.$/, '')}`);
    return list;
  });
}

/** Validates and returns the option `types`. Throws `parameter_invalid`. */
export function checkedTypes(types: TypeList): TypeList {
  return checked(() => {
    if (typeof types !== 'object' || Symbol.iterator in types) {
      throw new TypeError("types must be an object, such as { ts: 'time', price: 'number' }");
    }
    const problem = typesProblem(types);
    if (problem !== undefined) throw new TypeError(`types: ${problem}`);
    return types;
  });
}

/** Throws `parameter_invalid` if the options have `include`, which only nodes support. */
export function refuseIncludes(options: object): void {
  if ((options as { include?: unknown } | null)?.include === undefined) return;
  throw new BitacoraError('parameter_invalid', `Leave out include: ${standsAlone}.`);
}

/** Throws `parameter_invalid` for the options that only nodes support. */
export function refuseNodeSettings(options: { readonly topic: string; readonly keep?: unknown }): void {
  const keepsWhole = 'a table of the library keeps each record whole. To keep only rows, use a node';
  checked(() => {
    refuseOption('openTable', options, 'relations', standsAlone);
    if (options.keep !== 'all') refuseOption('openTable', options, 'keep', keepsWhole);
    refuseOption('openTable', options, 'keepFields', keepsWhole);
    for (const name of ['keepWhere', 'maxAge', 'views']) {
      refuseOption('openTable', options, name, 'a table of the library shows all rows. To hide some, use a node');
    }
  });
}

function sortedTexts(options: FindOptions): QueryTexts & { readonly limit: number } {
  const { sort = [], limit = Number.MAX_SAFE_INTEGER } = options;
  if (!Number.isSafeInteger(limit) || limit < 1) throw new TypeError('limit must be an integer of 1 or more');
  return { ...filterTexts(options), sort: fieldNames('sort', sort), limit };
}

function filterTexts({ where, prefix = '' }: CountOptions): QueryTexts {
  return { where: whereJson(where), prefix: Buffer.from(prefix as string) };
}

/** Calls `read` and returns its result. If it throws a `TypeError`, this throws `parameter_invalid` instead. */
export function checked<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw error instanceof TypeError ? new BitacoraError('parameter_invalid', `${error.message}.`) : error;
  }
}
