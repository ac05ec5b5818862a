import { nextTurn } from '../../runtime/turns.ts';
import { extendedValue } from '../connect/mongodb.ts';
import { type Document, isValid, missing, passingDocumentOf } from '../json/bytes.ts';
import { itemsOf, membersOf } from '../json/text.ts';
import { Constant, shortNumberAt } from './constant.ts';
import { folded, foldedAt } from './fold.ts';
import { invalid, isFieldName, Path, shown, type Visitor } from './path.ts';
import { type Kind, kindAt, kinds, successor, textAt, timeMarkAt } from './value-text.ts';

/** Sort texts from `from` on, and before `to`. */
export type TextRange = readonly [from: string, to: string];

/** In every document that matches, the path leads to a value whose sort text is in one of the ranges. Whole arrays are not meant. */
export interface Condition {
  readonly path: Path;
  readonly ranges: readonly TextRange[];
  /** Set if each range is one value. */
  readonly points?: readonly string[] | undefined;
}

/** One operator on one field. It holds if `visit` returns true for a value of the path. */
export interface Test {
  readonly path: Path;
  readonly visit: Visitor;
  /** The nearest doubles to its constants. With one, the verdict on numbers changes only there; with several, no other number passes. */
  readonly numbers: readonly number[];
  /** Set if a text passes exactly if its folded text has this in it. */
  readonly sought?: string;
}

/** A clause as columns evaluate it. */
export type Logic = Test | { readonly all: readonly Logic[] } | { readonly not: Logic };

/** A filter, or a part of one. */
export interface Clause {
  /** The document need not be valid JSON, but then the result means nothing. */
  matches(document: Document): boolean;
  /** Like `matches`, but it awaits `pause` before each condition. The document must not change meanwhile. */
  matchesInSteps(document: Document, pause: () => Promise<void>): Promise<boolean>;
  /** What indexes can use. */
  readonly conditions: readonly Condition[];
  /** A document with no array on the paths of `conditions` matches if it meets them all. */
  readonly isExact: boolean;
  /** Of each list, one clause holds. */
  readonly alternatives: readonly (readonly Clause[])[];
  readonly logic: Logic;
}

/** A member of a filter that names a field, with the JSON of its value or operators. */
export interface FieldFilter {
  readonly path: Path;
  readonly json: string;
  readonly clause: Clause;
}

export const filterLimits = { bytes: 65_536, depth: 16, operators: 200, inValues: 1_000 } as const;

/** Conditions may search so many bytes together before other requests get a turn. That takes a few milliseconds, or tens for tiny items. */
export const searchBytesPerTurn = 512 * 1024;

/** With a longer text, V8's search may take as many steps as the product of both lengths. */
const soughtLengthMax = 250;

const known =
  '$eq, $ne, $gt, $gte, $lt, $lte, $in, $nin, $exists, $prefix, $contains and $not for a field, and $and and $or';

/** A subset of MongoDB's filters. docs/QUERIES.md describes it. */
export class Filter implements Clause {
  /** As the client has written it. */
  readonly json: string;
  readonly matches: Clause['matches'];
  readonly matchesInSteps: Clause['matchesInSteps'];
  readonly conditions: Clause['conditions'];
  readonly isExact: boolean;
  readonly alternatives: Clause['alternatives'];
  readonly logic: Logic;
  /** In the order of the text, from all levels of `$and` and `$or`. */
  readonly fields: FieldFilter[] = [];
  #operators = 0;
  #searches = 0;
  #searchedBytes = 0;

  /** Throws `parameter_invalid`. */
  static parse(json: string): Filter {
    const document = passingDocumentOf(json);
    if (document.end > filterLimits.bytes) throw invalid(`A filter may have up to ${filterLimits.bytes} bytes.`);
    if (!isValid(document))
      throw invalid('The filter is not JSON, or is nested too deeply. Write one like {"price":{"$lt":5}}.');
    return new Filter(json, (filter) => filter.#filter(json.trim(), 1));
  }

  /** Each field equals its value, which is valid JSON. Throws `parameter_invalid`. */
  static equal(paths: readonly Path[], values: readonly string[]): Filter {
    const members = paths.map(({ name }, i) => `${JSON.stringify(name)}:{"$eq":${values[i]}}`);
    return new Filter(`{${members.join()}}`, (filter) =>
      all(
        paths.map((path, i) => {
          const json = values[i]!;
          filter.fields.push({ path, json, clause: filter.#operator(path, '$eq', json, 1) });
          return filter.fields.at(-1)!.clause;
        }),
      ),
    );
  }

  static both(first: Filter, second: Filter): Filter {
    return new Filter(`{"$and":[${first.json},${second.json}]}`, (filter) => {
      filter.fields.push(...first.fields, ...second.fields);
      filter.#operators = first.#operators + second.#operators;
      filter.#searches = first.#searches + second.#searches;
      return all([first, second]);
    });
  }

  private constructor(json: string, clauseOf: (filter: Filter) => Clause) {
    this.json = json;
    const clause = clauseOf(this);
    this.matches = clause.matches;
    this.matchesInSteps = clause.matchesInSteps;
    this.conditions = clause.conditions;
    this.isExact = clause.isExact;
    this.alternatives = clause.alternatives;
    this.logic = clause.logic;
  }

  /** How often `matches` may search a document. */
  get passes(): number {
    return Math.max(1, this.#operators + 3 * this.#searches);
  }

  /** Like `matches`, for a loop over documents that do not change. After much work, it gives other requests turns. */
  matchesInTurns(document: Document): boolean | Promise<boolean> {
    const bytes = document.end - document.start;
    this.#searchedBytes += this.passes * bytes;
    if (this.#searchedBytes <= searchBytesPerTurn) return this.matches(document);
    this.#searchedBytes = 0;
    const conditionsPerTurn = Math.max(1, Math.floor(searchBytesPerTurn / bytes));
    let conditions = 0;
    return this.matchesInSteps(document, async () => {
      if (conditions++ % conditionsPerTurn === 0) await nextTurn();
    });
  }

  #filter(json: string, depth: number): Clause {
    if (!json.startsWith('{')) throw invalid(`A filter must be an object such as {"price":5}, not ${shown(json)}.`);
    checkDepth(depth);
    return all(
      membersOf(json).map(([name, value]) => {
        if (isFieldName(name)) {
          const path = new Path(name);
          this.fields.push({ path, json: value, clause: this.#field(path, value, depth) });
          return this.fields.at(-1)!.clause;
        }
        if (name !== '$and' && name !== '$or') throw unknown(name);
        this.#count();
        const items = value.startsWith('[') ? itemsOf(value) : [];
        if (items.length === 0) throw invalid(`${name} takes an array of one or more filters.`);
        const clauses = items.map((item) => this.#filter(item, depth + 1));
        return name === '$and' ? all(clauses) : any(clauses);
      }),
    );
  }

  #field(path: Path, json: string, depth: number): Clause {
    const operators = operatorsIn(json) ?? [['$eq', json]];
    return all(operators.map(([name, value]) => this.#operator(path, name, value, depth)));
  }

  #operator(path: Path, name: string, json: string, depth: number): Clause {
    this.#count();
    switch (name) {
      case '$eq':
      case '$ne': {
        const equal = equalTo(path, constantOf(json));
        return name === '$eq' ? equal : not(equal);
      }
      case '$in':
      case '$nin': {
        const listed = oneOf(path, constantsOf(name, json));
        return name === '$in' ? listed : not(listed);
      }
      case '$gt':
      case '$gte':
      case '$lt':
      case '$lte':
        return compared(path, constantOf(json, true), name.startsWith('$g'), name.endsWith('e'));
      case '$exists': {
        if (!['true', 'false', '1', '0'].includes(json)) throw invalid('$exists takes true or false.');
        const exists = clauseOf({ path, visit: (_, at) => at !== missing, numbers: [] });
        return json === 'true' || json === '1' ? exists : not(exists);
      }
      case '$prefix':
        return prefixed(path, constantOf(json));
      case '$contains':
        if (constantOf(json).kind !== kinds.string) throw invalid('$contains takes text.');
        // Folding takes longer than a comparison.
        this.#searches += 1;
        return containing(path, folded(JSON.parse(json) as string));
      case '$not':
        checkDepth(depth + 1);
        if (operatorsIn(json) === undefined) throw invalid('$not takes operators, such as {"$not":{"$gt":5}}.');
        return not(this.#field(path, json, depth + 1));
      default:
        throw name.startsWith('$')
          ? unknown(name)
          : invalid(`${shown(name)} stands among operators. Write "${path.name}.NAME" for a field inside.`);
    }
  }

  #count(): void {
    this.#operators += 1;
    if (this.#operators > filterLimits.operators)
      throw invalid(`A filter may have up to ${filterLimits.operators} conditions.`);
  }
}

function checkDepth(depth: number): void {
  if (depth > filterLimits.depth) throw invalid(`A filter may be nested up to ${filterLimits.depth} levels.`);
}

function unknown(name: string): Error {
  return invalid(`There is no operator ${shown(name)} at this place. There are ${known}.`);
}

/** undefined: it is a value. An object with any operator is not one, so that a mistake is refused instead of matching nothing. */
export function operatorsIn(json: string): [name: string, json: string][] | undefined {
  const members = json.startsWith('{') ? membersOf(json) : [];
  return members.some(([name]) => name.startsWith('$')) && extendedValue(json) === undefined ? members : undefined;
}

function constantOf(json: string, isBound = false): Constant {
  if (/^[-\d.]+e[+-]?0*[1-9]\d{4}/i.test(json))
    throw invalid('A number in a filter may have an exponent of up to four digits.');
  if (
    /\\ud[89a-f]|[\ud800-\udfff]/i.test(json) &&
    json.startsWith('"') &&
    /\p{Surrogate}/u.test(JSON.parse(json) as string)
  ) {
    throw invalid('A text in the filter has half of a surrogate pair.');
  }
  return new Constant(json, true, isBound);
}

function constantsOf(operator: string, json: string): Constant[] {
  const items = json.startsWith('[') ? itemsOf(json) : undefined;
  if (
    items === undefined ||
    items.length > filterLimits.inValues ||
    items.some((item) => operatorsIn(item) !== undefined)
  ) {
    throw invalid(`${operator} takes an array of up to ${filterLimits.inValues} values, without operators.`);
  }
  return items.map((item) => constantOf(item));
}

function clauseOf(test: Test, condition?: Omit<Condition, 'path'>, isExact = false): Clause {
  const { path, visit } = test;
  const conditions = condition === undefined ? [] : [{ path, ranges: condition.ranges, points: condition.points }];
  return {
    matches: (document) => path.some(document, visit),
    matchesInSteps: (document, pause) => pause().then(() => path.some(document, visit)),
    conditions,
    isExact,
    alternatives: [],
    logic: test,
  };
}

function all(clauses: readonly Clause[]): Clause {
  if (clauses.length === 1) return clauses[0]!;
  return {
    matches(document) {
      for (const clause of clauses) if (!clause.matches(document)) return false;
      return true;
    },
    matchesInSteps: untilFirst(false, clauses),
    conditions: clauses.flatMap(({ conditions }) => conditions),
    isExact: clauses.every(({ isExact }) => isExact),
    alternatives: clauses.flatMap(({ alternatives }) => alternatives),
    logic: { all: clauses.map(({ logic }) => logic) },
  };
}

function any(clauses: readonly Clause[]): Clause {
  if (clauses.length === 1) return clauses[0]!;
  return {
    matches: (document) => clauses.some((each) => each.matches(document)),
    matchesInSteps: untilFirst(true, clauses),
    conditions: [],
    isExact: false,
    alternatives: [clauses],
    logic: { not: { all: clauses.map(({ logic }) => ({ not: logic })) } },
  };
}

/** The first clause with this verdict decides. */
function untilFirst(verdict: boolean, clauses: readonly Clause[]): Clause['matchesInSteps'] {
  return async (document, pause) => {
    for (const clause of clauses) if ((await clause.matchesInSteps(document, pause)) === verdict) return verdict;
    return !verdict;
  };
}

function not(clause: Clause): Clause {
  return {
    matches: (document) => !clause.matches(document),
    matchesInSteps: async (document, pause) => !(await clause.matchesInSteps(document, pause)),
    conditions: [],
    isExact: false,
    alternatives: [],
    logic: { not: clause.logic },
  };
}

function equalTo(path: Path, constant: Constant): Clause {
  const { meanings, kind, isPlain } = constant;
  const points = isPlain ? [constant.text] : [...new Set(meanings.map(({ text }) => text))];
  const visit: Visitor = (document, at) => constant.compare(document, at) === 0;
  const condition = kind === kinds.array ? undefined : conditionOf(points);
  return clauseOf({ path, visit, numbers: numbersIn(meanings) }, condition, isPlain);
}

function conditionOf(points: readonly string[]): Omit<Condition, 'path'> {
  return { points, ranges: points.map((text) => [text, successor(text)]) };
}

function oneOf(path: Path, constants: readonly Constant[]): Clause {
  if (constants.length === 1) return equalTo(path, constants[0]!);
  const meanings = constants.flatMap((constant) => constant.meanings);
  const points = [...new Set(meanings.map(({ text }) => text))];
  const hasArray = constants.some(({ kind }) => kind === kinds.array);
  const condition = hasArray ? undefined : conditionOf(points);
  const numbers = numbersIn(meanings);
  const texts = new Set(constants.map(({ text }) => text));
  const typedTexts = new Set([...texts, ...constants.flatMap(({ typed }) => typed?.text ?? [])]);
  const timeTexts: Set<string>[] = [];
  for (const { times } of constants) {
    for (const [mark, time] of times.entries())
      if (time !== undefined) timeTexts[mark] = (timeTexts[mark] ?? new Set()).add(time.text);
  }
  const present = new Set(meanings.map(({ kind }) => kind));
  // NaN stands for the long numbers, which only their sort text tells apart.
  const listedNumbers = new Set([Number.NaN, ...numbers]);
  const lengthMax = Math.max(0, ...points.map(({ length }) => length)) + 1;
  const isListed: Visitor = (document, at) => {
    const kind = kindAt(document, at);
    if (!present.has(kind) || (kind === kinds.number && !listedNumbers.has(shortNumberAt(document, at)))) return false;
    const mark = timeMarkAt(document, at);
    const listed = mark > 0 ? timeTexts[mark] : document.isTyped ? typedTexts : texts;
    return listed?.has(textAt(document, at, lengthMax)) ?? false;
  };
  const isExact = constants.every(({ isPlain }) => isPlain);
  return clauseOf({ path, visit: isListed, numbers }, condition, isExact);
}

function numbersIn(meanings: Constant['meanings']): number[] {
  const numbers: number[] = [];
  for (const { nearest } of meanings) if (Number.isFinite(nearest)) numbers.push(nearest);
  return numbers;
}

function compared(path: Path, constant: Constant, isAbove: boolean, includes: boolean): Clause {
  // For each kind, the bound that lets most values in.
  const bounds = new Map<Kind, string>();
  for (const { text, kind } of constant.meanings) {
    const bound = isAbove === includes ? text : successor(text);
    const known = bounds.get(kind) ?? bound;
    bounds.set(kind, bound < known === isAbove ? bound : known);
  }
  const ranges = [...bounds].map(([kind, bound]): TextRange => (isAbove ? [bound, kind.to] : [kind.from, bound]));
  const holds: Visitor = (document, at) => {
    const order = constant.compare(document, at);
    return order === 0 ? includes : isAbove ? order > 0 : order < 0;
  };
  const test = { path, visit: holds, numbers: numbersIn(constant.meanings) };
  // A range of texts also has the entries of times, which compare only with times.
  return clauseOf(test, constant.kind === kinds.array ? undefined : { ranges }, constant.kind === kinds.number);
}

function prefixed(path: Path, { kind, text }: Constant): Clause {
  if (kind !== kinds.string) throw invalid('$prefix takes text.');
  // Without the two characters that end a string.
  const start = text.slice(0, -2);
  const begins: Visitor = (document, at) => kindAt(document, at) === kind && textAt(document, at).startsWith(start);
  return clauseOf({ path, visit: begins, numbers: [] }, { ranges: [[start, successor(start)]] }, true);
}

function containing(path: Path, sought: string): Clause {
  if (sought.length > soughtLengthMax) throw invalid(`$contains takes up to ${soughtLengthMax} characters.`);
  const visit: Visitor = (document, at) =>
    kindAt(document, at) === kinds.string && foldedAt(document, at).includes(sought);
  return clauseOf({ path, visit, numbers: [], sought });
}
