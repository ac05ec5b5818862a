import { extendedValue } from '../formats/connect/mongodb.ts';
import { Constant } from '../formats/documents/constant.ts';
import { folded, soughtLengthMax } from '../formats/documents/fold.ts';
import { invalid, Path, shown } from '../formats/documents/path.ts';
import { type RowFormat, ShownRow } from '../formats/documents/shown-row.ts';
import { Sought } from '../formats/documents/sought.ts';
import type { FieldType } from '../formats/documents/types/field-type.ts';
import type { FieldTypes } from '../formats/documents/types/types.ts';
import type { Bytes } from '../formats/format.ts';
import { type Document, isValid, missing, passingDocumentOf } from '../formats/json/bytes.ts';
import { itemsOf, membersOf } from '../formats/json/text.ts';
import { nextTurn } from '../runtime/turns.ts';
import {
  type Clause,
  clauseOf,
  type Expr,
  hasSearch,
  holds,
  holdsInSteps,
  joined,
  needsShownRow,
  not,
  rowTest,
} from './expr.ts';
import { anyItem } from './item-match.ts';
import { compared, comparedAsTime, containing, equalTo, noArray, ofOtherKind, oneOf, prefixed } from './operators.ts';
import { comparedWithTime, isRelative, relativeExample, relativeMs } from './relative.ts';

/** A member of a filter that names a field, with the JSON of its value or operators. */
export interface FieldFilter {
  /** Whether the condition lies in an `$elemMatch` that `$not` negates. */
  readonly isNegated: boolean;
  readonly path: Path;
  readonly json: string;
  readonly expr: Expr;
  readonly type?: FieldType | undefined;
}

export const filterLimits = { bytes: 65_536, depth: 16, operators: 200, inValues: 1_000 } as const;

/**
 * A filter yields to other requests after scanning this many bytes, summed over its conditions. That takes a few ms, or
 * tens if array items are tiny.
 */
export const searchBytesPerTurn = 512 * 1024;

const known =
  '$eq, $ne, $gt, $gte, $lt, $lte, $in, $nin, $exists, $prefix, $contains, $elemMatch and $not for a field, and $and, $or and $search';

/** Matches our operators, and MongoDB's operators for a whole filter. */
const operatorName =
  /^\$(and|n?or|not|eq|ne|gte?|lte?|n?in|exists|prefix|contains|expr|where|text|comment|jsonSchema|regex|search)$/i;

/** A subset of MongoDB's filters. docs/QUERIES.md describes it. */
export class Filter implements Clause {
  /** The filter's JSON as the client has written it. */
  readonly json: string;
  readonly expr: Expr;
  readonly conditions: Clause['conditions'];
  readonly isExact: boolean;
  readonly alternatives: Clause['alternatives'];
  readonly hasSearch: boolean;
  readonly needsShownRow: boolean;
  /** Lists the conditions on fields from all levels of `$and`, `$or` and `$elemMatch`, with their whole paths. */
  readonly fields: FieldFilter[] = [];
  /** Lists the fields that have an `$elemMatch`. */
  readonly arrays: string[] = [];
  /** Lists the texts of all `$search` conditions as the client has written them. */
  readonly searches: string[] = [];
  /** The time from which relative constants count. */
  readonly nowMs: number;
  /**
   * Whether the filter has a `$now` constant. Such a filter cannot be used until `at` has given it the current time.
   */
  isRelative = false;
  /**
   * If this filter was made by `Filter.both(a, b)`, this is `b`, with the same `nowMs` and field types as this filter.
   */
  second: Filter | undefined;
  readonly #parse: (filter: Filter) => Expr;
  readonly #types: FieldTypes | undefined;
  /** Caches the last result of `typed`, because all facets of a query share its filter. */
  #typed: Filter | undefined;
  /** Whether the condition that is being parsed lies inside an odd number of `$not`. */
  #isNegated = false;
  /** Whether the condition that is being parsed lies inside `$sameKinds`. See `withSameKinds`. */
  #needsSameKinds = false;
  /** The field whose `$elemMatch` is being parsed. */
  #array: Path | undefined;
  #operators = 0;
  #searches = 0;
  #searchedBytes = 0;

  /** Throws `parameter_invalid`. */
  static parse(json: string, nowMs = 0): Filter {
    const document = passingDocumentOf(json);
    if (document.end > filterLimits.bytes) throw invalid(`A filter may have up to ${filterLimits.bytes} bytes.`);
    if (!isValid(document)) {
      throw invalid('The filter is not JSON, or is nested too deeply. Write one like {"price":{"$lt":5}}.');
    }
    return new Filter(json, (filter) => filter.#filter(json.trim(), 1), nowMs);
  }

  /**
   * Returns a filter in which each path must equal its value in `values`, which must be valid JSON. Throws
   * `parameter_invalid`.
   */
  static equal(paths: readonly Path[], values: readonly string[]): Filter {
    const members = paths.map(({ name }, i) => `${JSON.stringify(name)}:{"$eq":${values[i]}}`);
    return new Filter(`{${members.join()}}`, (filter) =>
      joined(
        'and',
        paths.map((path, i) => filter.#recordField(path, values[i]!, filter.#operator(path, '$eq', values[i]!, 1))),
      ),
    );
  }

  static both(first: Filter, second: Filter): Filter {
    return new Filter(
      `{"$and":[${first.json},${second.json}]}`,
      (filter) => {
        const parts = [first, second].map((part) => part.typed(filter.#types).at(filter.nowMs));
        filter.second = parts[1];
        filter.isRelative = first.isRelative || second.isRelative;
        filter.fields.push(...parts.flatMap(({ fields }) => fields));
        filter.arrays.push(...first.arrays, ...second.arrays);
        filter.searches.push(...first.searches, ...second.searches);
        filter.#operators = first.#operators + second.#operators;
        filter.#searches = first.#searches + second.#searches;
        return joined(
          'and',
          parts.map(({ expr }) => expr),
        );
      },
      Math.max(first.nowMs, second.nowMs),
    );
  }

  private constructor(json: string, parse: (filter: Filter) => Expr, nowMs = 0, types?: FieldTypes) {
    this.json = json;
    this.nowMs = nowMs;
    this.#parse = parse;
    this.#types = types;
    this.expr = parse(this);
    this.hasSearch = hasSearch(this.expr);
    this.needsShownRow = needsShownRow(this.expr);
    ({ conditions: this.conditions, isExact: this.isExact, alternatives: this.alternatives } = clauseOf(this.expr));
  }

  /** Returns the filter with its `$now` constants resolved for the time `nowMs`. */
  at(nowMs: number): Filter {
    if (!this.isRelative || Math.floor(nowMs) === this.nowMs) return this;
    return new Filter(this.json, this.#parse, Math.floor(nowMs), this.#types);
  }

  /**
   * Returns the filter, or throws `parameter_invalid` if it has `$now`. `user` names the feature that does not support
   * `$now`, such as "A watch".
   */
  fixedFor(user: string): Filter {
    if (!this.isRelative) return this;
    throw invalid(`${user} cannot follow the clock, so its filter cannot have $now. Write a fixed time.`);
  }

  /** Returns the filter with its constants converted to the table's field types. */
  typed(types: FieldTypes | undefined): Filter {
    if (types === undefined || types === this.#types || !this.fields.some(({ path }) => path.typeIn(types))) {
      return this;
    }
    if (this.#typed === undefined || this.#typed.#types !== types) {
      this.#typed = new Filter(this.json, this.#parse, this.nowMs, types);
    }
    return this.#typed;
  }

  matches(document: Document, row?: ShownRow): boolean {
    return holds(this.expr, document, row);
  }

  /** Whether the filter has a `$search` or a `$contains`. */
  get seeksText(): boolean {
    return this.#searches > 0;
  }

  /** Estimates the cost of `matches`, as a number of passes over a document. */
  get passes(): number {
    return Math.max(1, this.#operators + 3 * this.#searches);
  }

  /**
   * Returns the row as responses show it, which `matches` needs for operators such as `$search`. Returns undefined if
   * this filter does not need it.
   */
  rowOf(format: RowFormat, key: Buffer, value: Bytes): ShownRow | undefined {
    return this.needsShownRow ? ShownRow.of(format, key.toString('latin1'), value) : undefined;
  }

  /**
   * Returns whether the document matches the filter, without blocking other requests in a long loop over documents. The
   * filter counts the bytes that it scans across calls. When they exceed `searchBytesPerTurn`, this method yields to
   * the event loop and returns a promise. The document must not change until that promise settles.
   */
  matchesInTurns(document: Document, row?: ShownRow): boolean | Promise<boolean> {
    this.#searchedBytes += this.passes * (document.end - document.start);
    if (this.#searchedBytes <= searchBytesPerTurn) return this.matches(document, row);
    this.#searchedBytes = 0;
    let turnBytes = Number.POSITIVE_INFINITY;
    const pause = async (bytes: number): Promise<void> => {
      turnBytes += bytes;
      if (turnBytes <= searchBytesPerTurn) return;
      turnBytes = bytes;
      await nextTurn();
    };
    return holdsInSteps(this.expr, document, pause, row);
  }

  #filter(json: string, depth: number): Expr {
    if (!json.startsWith('{')) throw invalid(`A filter must be an object such as {"price":5}, not ${shown(json)}.`);
    checkDepth(depth);
    const members = membersOf(json).map(([name, value]) => {
      if (isFieldName(name, value)) {
        const path = this.#array === undefined ? Path.of(name) : pathInItems(this.#array, name);
        return this.#recordField(path, value, this.#field(path, value, depth));
      }
      if (name === '$search') return this.#search(value);
      if (name !== '$and' && name !== '$or' && name !== '$sameKinds') throw unknown(name);
      this.#countOperator();
      const items = value.startsWith('[') ? itemsOf(value) : [];
      if (items.length === 0) throw invalid(`${name} takes an array of one or more filters.`);
      const outer = this.#needsSameKinds;
      this.#needsSameKinds ||= name === '$sameKinds';
      const filters = items.map((item) => this.#filter(item, depth + 1));
      this.#needsSameKinds = outer;
      return joined(name === '$or' ? 'or' : 'and', filters);
    });
    return joined('and', members);
  }

  #search(json: string): Expr {
    if (this.#array !== undefined) {
      throw invalid('$elemMatch cannot have $search. Name a field, and use $contains.');
    }
    this.#countOperator();
    const text = this.#sought('$search', json);
    if (text.includes('\0')) throw invalid('$search takes text without the character NUL.');
    this.searches.push(JSON.parse(json) as string);
    return { op: 'search', sought: new Sought(text) };
  }

  /** Validates the operand of `$search` or `$contains`, and returns its text with case and accents normalized. */
  #sought(operator: string, json: string): string {
    if (!json.startsWith('"')) throw invalid(`${operator} takes text.`);
    // `constantOf` throws if the text has half of a surrogate pair.
    constantOf(json);
    // Count the `$search` and `$contains` operators for the estimate of the filter's cost. They cost more than other
    // operators, because they normalize case and accents.
    this.#searches += 1;
    const text = folded(JSON.parse(json) as string);
    if (text.length > soughtLengthMax) throw invalid(`${operator} takes up to ${soughtLengthMax} characters.`);
    return text;
  }

  #recordField(path: Path, json: string, expr: Expr): Expr {
    this.fields.push({ path, json, expr, isNegated: this.#isNegated, type: path.typeIn(this.#types) });
    return expr;
  }

  #field(path: Path, json: string, depth: number): Expr {
    const operators = operatorsIn(json) ?? [['$eq', json]];
    // `{"$now":…}` stands for a relative time, except as the operand of `$eq` or `$ne`, which compare it as an ordinary
    // object.
    const tests = operators.map(([name, value]) =>
      name === '$now' || (name !== '$eq' && name !== '$ne' && isRelative(value))
        ? this.#relative(path, name, value)
        : this.#narrowed(path, name, value, this.#operator(path, name, value, depth)),
    );
    return joined('and', tests);
  }

  /** Inside `$sameKinds`, makes a negated operator reject the values that it cannot compare. */
  #narrowed(path: Path, name: string, json: string, expr: Expr): Expr {
    const isNegation = name === '$ne' || name === '$nin';
    if (!this.#needsSameKinds || isNegation === this.#isNegated || /^\$(not|exists|isKey)$/.test(name)) return expr;
    if (name === '$elemMatch') return joined('or', [expr, noArray(path)]);
    const type = name === '$prefix' || name === '$contains' ? undefined : path.typeIn(this.#types);
    const constants = (/^\$n?in$/.test(name) ? itemsOf(json) : [json])
      .filter((each) => !/^[[{n]/.test(each))
      .map((each) => constantOf(each, /^\$[gl]te?$/.test(name), type));
    if (constants.length === 0) return expr;
    const odd = ofOtherKind(path, constants, type);
    return isNegation ? joined('and', [expr, not(odd)]) : joined('or', [expr, odd]);
  }

  #operator(path: Path, name: string, json: string, depth: number): Expr {
    this.#countOperator();
    const type = path.typeIn(this.#types);
    switch (name) {
      case '$eq':
        return equalTo(path, constantOf(json, false, type));
      case '$ne':
        return not(equalTo(path, constantOf(json, false, type)));
      case '$in':
        return oneOf(path, constantsOf(name, json, type));
      case '$nin':
        return not(oneOf(path, constantsOf(name, json, type)));
      case '$gt':
      case '$gte':
      case '$lt':
      case '$lte':
        return (type?.isTime ? comparedAsTime : compared)(
          path,
          constantOf(json, true, type),
          name.startsWith('$g'),
          name.endsWith('e'),
        );
      case '$exists': {
        if (!['true', 'false', '1', '0'].includes(json)) throw invalid('$exists takes true or false.');
        const exists: Expr = { op: 'test', path, visit: (_, at) => at !== missing, numbers: [] };
        return json === 'true' || json === '1' ? exists : not(exists);
      }
      case '$isKey':
        return this.#isKey(path, json);
      case '$prefix':
        return prefixed(path, constantOf(json), type);
      case '$contains':
        return containing(path, this.#sought(name, json), type);
      case '$elemMatch':
        return this.#itemMatch(path, json, depth + 1);
      case '$not':
        checkDepth(depth + 1);
        if (operatorsIn(json) === undefined) throw invalid('$not takes operators, such as {"$not":{"$gt":5}}.');
        return this.#negated(path, json, depth + 1);
      default:
        throw name.startsWith('$')
          ? unknown(name)
          : invalid(`${shown(name)} stands among operators. Write "${path.name}.NAME" for a field inside.`);
    }
  }

  #negated(path: Path, json: string, depth: number): Expr {
    this.#isNegated = !this.#isNegated;
    const expr = this.#field(path, json, depth);
    this.#isNegated = !this.#isNegated;
    return not(expr);
  }

  /** Tests whether the path reads the row's real key, and not a field of the value that has the same path. */
  #isKey(path: Path, json: string): Expr {
    if (!path.readsKey || this.#array !== undefined || (json !== 'true' && json !== 'false')) {
      throw invalid('$isKey takes true or false, and is only for $record.key and its fields, outside of $elemMatch.');
    }
    const test = rowTest(path, (document) => !path.isInValue(document));
    return json === 'true' ? test : not(test);
  }

  #itemMatch(array: Path, json: string, depth: number): Expr {
    if (!json.startsWith('{')) throw invalid('$elemMatch takes an object, such as {"key":"env"} or {"$gt":5}.');
    checkDepth(depth);
    const hasFields = namesItemFields(json);
    const outer = this.#array;
    const passesBefore = this.passes;
    this.#array = array;
    const expr = hasFields
      ? this.#filter(json, depth)
      : this.#recordField(array, json, this.#field(array, json, depth));
    this.#array = outer;
    this.arrays.push(array.name);
    return anyItem({ array, expr, hasFields, passes: 1 + this.passes - passesBefore });
  }

  #relative(path: Path, name: string, json: string): Expr {
    this.#countOperator();
    if (!/^\$[gl]te?$/.test(name)) {
      throw invalid(`$now stands only as the bound of $gt, $gte, $lt or $lte, as in ${relativeExample}.`);
    }
    this.isRelative = true;
    const boundMs = relativeMs(json, this.nowMs);
    return comparedWithTime(path, boundMs, name.startsWith('$g'), name.endsWith('e'), path.typeIn(this.#types));
  }

  #countOperator(): void {
    this.#operators += 1;
    if (this.#operators > filterLimits.operators) {
      throw invalid(`A filter may have up to ${filterLimits.operators} conditions.`);
    }
  }
}

/**
 * Narrows a filter that hides rows, so that only values of its constant's kind pass a negation. Otherwise `"true"`
 * would pass `$ne: true`, and every number would pass `$ne` of a claim that is a text. The JSON has this demand,
 * because other nodes get only that.
 */
export function withSameKinds(json: string): string {
  return /"\$(ne|nin|not)"/.test(json) ? `{"$sameKinds":[${json}]}` : json;
}

/**
 * Whether a member of a filter names a field rather than an operator. Even a name such as `$type` is a field, unless it
 * is a known operator or its value looks like a filter or a list of filters.
 */
function isFieldName(name: string, json: string): boolean {
  if (!name.startsWith('$') || /^\$record(\.|$)/.test(name)) return true;
  const hasFilters = /^\[\s*\{/.test(json) || (json.startsWith('{') && operatorsIn(json) === undefined);
  return !hasFilters && !operatorName.test(name);
}

/** Whether the operand of `$elemMatch` is a filter on an item's fields, and not operators for the item itself. */
export function namesItemFields(json: string): boolean {
  return membersOf(json).every(([name]) => !name.startsWith('$') || /^\$(and|or|search)$/.test(name));
}

/** Returns the whole path of a field of the array's items. */
function pathInItems(array: Path, name: string): Path {
  const path = Path.of(`${array.name}.${name}`);
  if (path.parts.length > array.parts.length) return path;
  throw invalid(`$elemMatch cannot reach ${shown(path.name)}, which has an empty part. Compare the whole item.`);
}

function checkDepth(depth: number): void {
  if (depth > filterLimits.depth) throw invalid(`A filter may be nested up to ${filterLimits.depth} levels.`);
}

function unknown(name: string): Error {
  return invalid(`There is no operator ${shown(name)} at this place. There are ${known}.`);
}

/**
 * Returns the operators in `json`, or undefined if it is a plain value. If any member's name begins with `$`, all
 * members count as operators. A mix of operators and fields then causes an error instead of silently matching nothing.
 */
export function operatorsIn(json: string): [name: string, json: string][] | undefined {
  const members = json.startsWith('{') ? membersOf(json) : [];
  return members.some(([name]) => name.startsWith('$')) && extendedValue(json) === undefined ? members : undefined;
}

function constantOf(json: string, isBound = false, type?: FieldType): Constant {
  if (/^[-\d.]+e[+-]?0*[1-9]\d{4}/i.test(json)) {
    throw invalid('A number in a filter may have an exponent of up to four digits.');
  }
  const mayHaveHalf = json.startsWith('"') && /\\ud[89a-f]|[\ud800-\udfff]/i.test(json);
  if (mayHaveHalf && /\p{Surrogate}/u.test(JSON.parse(json) as string)) {
    throw invalid('A text in the filter has half of a surrogate pair.');
  }
  return new Constant(type?.constant(json, isBound) ?? json, true, isBound);
}

function constantsOf(operator: string, json: string, type: FieldType | undefined): Constant[] {
  const items = json.startsWith('[') ? itemsOf(json) : undefined;
  if (items === undefined || items.length > filterLimits.inValues || items.some(operatorsIn)) {
    throw invalid(`${operator} takes an array of up to ${filterLimits.inValues} values, without operators.`);
  }
  return items.map((item) => constantOf(item, false, type));
}
