import { BitacoraError } from '../../runtime/errors.ts';
import {
  backslash,
  type Document,
  documentInText,
  documentOf,
  findMember,
  firstItem,
  missing,
  nextItem,
  openBrace,
  openBracket,
  quote,
  skipString,
  unescaped,
  type ValueType,
  valueAfter,
} from '../json/bytes.ts';
import { rowParts } from '../records/record-row.ts';
import { unshared } from './unshared.ts';

/**
 * A callback for each value that a path leads to. `at` is the value's byte offset in `document`, or `missing`.
 * Returning true skips the remaining values. `document` may be JSON that is nested in a string. `isSpread` says that
 * the value is an array whose items were visited already, and `isItem` that it is one of those items.
 */
export type Visitor = (document: Document, at: number, isSpread: boolean, isItem?: boolean) => boolean;

/**
 * The result of walking down a field path in a JSON document. The walk stops at the field's value, or earlier at an
 * array, where the path may branch into several items. `at` is the byte offset of that value or array, or `missing` if
 * the field does not exist. `depth` counts the parts of the path that were walked.
 */
export interface Reached {
  document: Document;
  at: number;
  depth: number;
  /** The `dottedDepth` of the walk. It may be absent if the walk has led through no member with a dot in its name. */
  readonly dottedDepth?: number;
}

const dot = 0x2e;
const partsMax = 16;
export const pathLengthMax = 1_000;
/** Caches parsed paths, because queries name the same few fields again and again. */
const knownPaths = new Map<string, Path>();
const knownPathsMax = 128;

/**
 * Returns a bit mask that says which parts of a Kafka record must be decoded to read the field `name`:
 * - `rowParts.fields` for a field of the value;
 * - `rowParts.place` for the time, partition or offset;
 * - `rowParts.labels` for the key or headers;
 * - `rowParts.all` for `$record` itself and its other members.
 */
function rowPartsOf(name: string): number {
  if (!/^\$record(\.|$)/.test(name)) return rowParts.fields;
  if (/^\$record\.(time|partition|offset)$/.test(name)) return rowParts.place;
  return /^\$record\.(key|headers|headerValues)(\.|$)/.test(name) ? rowParts.labels : rowParts.all;
}

export function invalid(detail: string): BitacoraError {
  return new BitacoraError('parameter_invalid', detail);
}

/** Quotes a client's text for an error message, and cuts it to 100 characters. */
export function shown(text: string): string {
  return JSON.stringify(text.slice(0, 100));
}

/**
 * Returns the JSON inside the document if the document is a text that holds JSON, as the payload of an outbox is.
 * Otherwise returns the document.
 */
export function rootOf(document: Document): Document {
  if (document.bytes[document.start] === openBrace) return document;
  return documentInText(document, document.start) ?? document;
}

export function itemAt({ bytes, end }: Document, at: number, index: number): number {
  let item = index < 0 ? missing : firstItem(bytes, at, end);
  for (let i = 0; i < index && item !== missing; i += 1) item = nextItem(bytes, item, end);
  return item;
}

/**
 * The path of a field, such as `price`, `address.city` or `items.0.price`. As in MongoDB, a path through an array may
 * lead to several values.
 */
export class Path {
  readonly name: string;
  readonly rowParts: number;
  readonly parts: readonly string[];
  /** Whether the path is `$record.key`, or leads into it. */
  readonly readsKey: boolean;
  /** Whether the path is `$record.key` or `$record.value`, or leads into one of them. */
  readonly readsKeyOrValue: boolean;
  /** Whether the path came across an array in the last document that `some` has walked. */
  hasMetArray = false;
  /**
   * If the last walk has led through a member with a dot in its name, this is how many parts of the path lie before the
   * outermost such member: 0 for "a.b", and 1 for a member "b.c" of "a". Otherwise it is infinite.
   */
  dottedDepth = Number.POSITIVE_INFINITY;
  /** Each dot-separated part of the path, encoded as UTF-8. */
  readonly names: readonly Buffer[];
  /** Each suffix of the path, encoded as UTF-8. For `a.b.c`, they are `a.b.c`, `b.c` and `c`. */
  readonly #rests: readonly Buffer[];
  /**
   * Every part of the path with a dot appended, encoded as UTF-8. For `a.b`, they are `a.` and `b.`. They serve to find
   * members with dots in their names.
   */
  readonly #stems: readonly Buffer[];
  /** For each part, the array index that it may mean, or -1 if the part is not a number. */
  readonly indexes: readonly number[];
  /**
   * The arrays that the current walk through a document has already visited. A numeric part such as `0` may mean both
   * an array item and a field, so two routes may lead to the same array. Without this set, each such part would double
   * the work. The set is created only when such a part is met.
   */
  #searched: Set<number> | undefined;
  /** A second result of `#inObjects`: how many parts of the path its last call has followed. */
  #depth = 0;
  /** These two fields cache the last argument and result of `typeIn`. */
  #types: Document['types'];
  #type: ValueType | undefined;

  /**
   * Returns the path with this name, or throws `parameter_invalid`. Paths are cached and shared, and a path keeps state
   * while it walks a document. So a callback that runs during such a walk must not start another walk.
   */
  static of(name: string): Path {
    if (knownPaths.size > knownPathsMax) knownPaths.clear();
    // The name is cloned, because a slice of a string would keep the whole request in memory.
    const path = knownPaths.get(name) ?? new Path(unshared(name));
    knownPaths.set(path.name, path);
    return path;
  }

  private constructor(name: string) {
    // A field name with a leading, trailing or doubled dot, such as `Order no.`, is taken literally instead of being
    // split at its dots.
    const parts = /^\.|\.\.|\.$/.test(name) ? [name] : name.split('.', partsMax + 1);
    if (name.length > pathLengthMax || parts.length > partsMax) {
      const allowed = `up to ${pathLengthMax} characters in ${partsMax} parts are allowed`;
      throw invalid(`The field ${shown(name)} is too long: ${allowed}.`);
    }
    if (name === '') throw invalid('The name of a field is empty.');
    if (/\p{Surrogate}/u.test(name)) throw invalid('The name of a field has half of a surrogate pair.');
    this.name = name;
    this.rowParts = rowPartsOf(name);
    this.parts = parts;
    this.readsKeyOrValue = parts[0] === '$record' && (parts[1] === 'key' || parts[1] === 'value');
    this.readsKey = this.readsKeyOrValue && parts[1] === 'key';
    this.names = parts.map((part) => Buffer.from(part));
    this.#stems = parts.map((part) => Buffer.from(`${part}.`));
    this.#rests = parts.map((_, first) => Buffer.from(parts.slice(first).join('.')));
    this.indexes = parts.map((part) => (/^(0|[1-9]\d*)$/.test(part) ? Number(part) : -1));
  }

  /** Returns the type of the field. The type of `items.at` also applies to `items.0.at`. */
  typeIn<Type extends ValueType>(types: ReadonlyMap<string, Type> | undefined): Type | undefined {
    const type = this.declaredIn(types);
    return type?.keepsValues ? undefined : type;
  }

  /** Returns the field's type, also if `typeIn` leaves it out because it converts no value. */
  declaredIn<Type extends ValueType>(types: ReadonlyMap<string, Type> | undefined): Type | undefined {
    if (types === undefined) return undefined;
    if (types !== this.#types) {
      this.#types = types;
      this.#type =
        types.get(this.name) ?? types.get(this.parts.filter((_, i) => i === 0 || this.indexes[i]! < 0).join('.'));
    }
    return this.#type as Type | undefined;
  }

  /**
   * Returns the value at `at` converted to the field's type, or undefined if the value stays as it is. See `ValueType`.
   */
  converted(document: Document, at: number): Document | undefined {
    return this.typeIn(document.types)?.convert(document, at);
  }

  /**
   * If the path means the row's key or its bare value, this returns a document that has it under `$record`. A field of
   * the value wins if the path leads to one, as in a row that was exported from a table of records.
   */
  outerRoot(document: Document): Document | undefined {
    if (!this.readsKeyOrValue) return undefined;
    const { bytes, start, end, isTyped, types, key } = document;
    if (this.readsKey && key === undefined) return undefined;
    const root = rootOf(document);
    const hasFields = root.bytes[root.start] === openBrace;
    if (hasFields && (!this.readsKey || this.#leads(root, root.start, 0, new Set()))) return undefined;
    const json = this.readsKey ? key!.json : bytes.toString('utf8', start, end);
    const outer = documentOf(`{"$record":{"${this.parts[1]}":${json}}}`, this.readsKey || isTyped);
    outer.types = types;
    return outer;
  }

  /** Whether this path of the key leads to a field of the value, which then counts instead of the key. */
  isInValue(document: Document): boolean {
    // A record's document has no separate key, and its value cannot pose as one.
    if (document.key === undefined) return false;
    const root = rootOf(document);
    return root.bytes[root.start] === openBrace && this.#leads(root, root.start, 0, new Set());
  }

  /**
   * Calls `visit` for each value that the path leads to, until a call returns true. Returns whether one did. If the
   * document is not an object, `visit` is called once, with `missing`.
   */
  some(document: Document, visit: Visitor): boolean {
    this.hasMetArray = false;
    this.dottedDepth = Number.POSITIVE_INFINITY;
    this.#searched = undefined;
    const outer = this.outerRoot(document);
    // A view that shows `$record` hides a bare value, as it would a member named "$record.value".
    if (outer !== undefined && !this.readsKey) this.dottedDepth = 0;
    const root = outer ?? rootOf(document);
    return root.bytes[root.start] === openBrace ? this.#from(root, root.start, 0, visit) : visit(root, missing, false);
  }

  /**
   * Does what `some` does, but continues from the place that `reach` has returned instead of starting at the top of the
   * document.
   */
  someFrom({ document, at, depth }: Reached, visit: Visitor): boolean {
    this.#searched = undefined;
    return at === missing ? visit(document, missing, false) : this.#from(document, at, depth, visit);
  }

  reach(document: Document): Reached {
    const outer = this.outerRoot(document);
    if (outer !== undefined && !this.readsKey) {
      this.dottedDepth = 0;
      return this.#reachFrom(outer, outer.start, 0);
    }
    const root = outer ?? rootOf(document);
    return root.bytes[root.start] === openBrace
      ? this.reachFrom(root, root.start, 0)
      : { document, at: missing, depth: 0 };
  }

  /**
   * Continues a result of `reach` that stopped at an array, for as long as the path's next part is an index such as the
   * `0` in `items.0.price`.
   */
  throughItems(first: Reached): Reached {
    let reached = first;
    while (reached.at !== missing && (this.indexes[reached.depth] ?? -1) >= 0) {
      const { document, at, depth } = reached;
      reached = this.reachFrom(document, itemAt(document, at, this.indexes[depth]!), depth + 1);
    }
    return reached;
  }

  /**
   * Follows the rest of the path from the value at `start`, until it reaches the field's value or an array. `first` is
   * the number of parts that have already been followed.
   */
  reachFrom(document: Document, start: number, first: number): Reached {
    this.dottedDepth = Number.POSITIVE_INFINITY;
    return this.#reachFrom(document, start, first);
  }

  #reachFrom(document: Document, start: number, first: number): Reached {
    const at = this.#inObjects(document, start, first);
    const depth = this.#depth;
    const { dottedDepth } = this;
    const converted = depth === this.names.length ? this.converted(document, at) : undefined;
    if (converted !== undefined) return { document: converted, at: 0, depth, dottedDepth };
    if (at === missing || depth === this.names.length || document.bytes[at] === openBracket) {
      return { document, at, depth, dottedDepth };
    }
    const inner = documentInText(document, at);
    return inner === undefined
      ? { document, at: missing, depth, dottedDepth }
      : this.#reachFrom(inner, inner.start, depth);
  }

  /**
   * Handles JSON members with dots in their names: the path `a.b.c` may lead through a member "a.b" or "a.b.c" as well
   * as through "a". Returns such a dotted member of the object at `start`, or undefined if the path should not use one.
   * `first` is the number of path parts that led to this object.
   *
   * Only members through which the path reaches a value count. The plain member "a" normally wins, and otherwise the
   * longest name does. As an exception, the exact name "a.b.c" beats a member "a" that is a string with JSON inside.
   */
  dottedMember(document: Document, start: number, first: number): Reached | undefined {
    if (findMember(document.bytes, start, document.end, this.#stems[first]!, true) === missing) return undefined;
    const members = this.#members(document, start, first);
    const leads = (depth: number): boolean =>
      members[depth] !== undefined && this.#leads(document, members[depth], depth, new Set());
    const isText = document.bytes[members[first + 1] ?? missing] === quote;
    for (let depth = members.length - 1; depth > first + 1; depth -= 1) {
      if (!leads(depth)) continue;
      const counts = (isText && depth === this.names.length) || !leads(first + 1);
      return counts ? { document, at: members[depth]!, depth } : undefined;
    }
    return undefined;
  }

  /**
   * Follows the path through nested objects, and returns the position at which it stops, or `missing`. It sets `#depth`
   * to the number of parts followed.
   */
  #inObjects(document: Document, start: number, first: number): number {
    const { bytes, end } = document;
    const { length } = this.names;
    this.#depth = first;
    if (start === missing || first === length || bytes[start] !== openBrace) return start;
    const at = this.#inObjects(document, findMember(bytes, start, end, this.names[first]!), first + 1);
    if (first + 1 === length || (at !== missing && this.#depth === length)) return at;
    if (at === missing) {
      // The path `a.b.c` has found nothing through the member "a", so look for a member named "a.b.c". Only if that is
      // missing too, and the path has more than two parts left, does the slower code below try names such as "a.b".
      const whole = findMember(bytes, start, end, this.#rests[first]!);
      this.#depth = length;
      if (whole !== missing) this.dottedDepth = Math.min(this.dottedDepth, first);
      if (whole !== missing || first + 2 === length) return whole;
    }
    // The slow search below, for members with dots in their names, matters only if following the path part by part
    // finds no value. Skip it in a common case where a value surely exists: the path has reached an array whose first
    // item has the path's last part.
    const item =
      at !== missing && this.#depth + 1 === length && bytes[at] === openBracket ? firstItem(bytes, at, end) : missing;
    if (
      item !== missing &&
      bytes[item] === openBrace &&
      findMember(bytes, item, end, this.names[length - 1]!) !== missing
    ) {
      return at;
    }
    const dotted = this.dottedMember(document, start, first);
    if (dotted === undefined) return at;
    this.dottedDepth = Math.min(this.dottedDepth, first);
    return this.#inObjects(document, dotted.at, dotted.depth);
  }

  /**
   * Finds the members of the object at `start` through which the path may continue. A member's name may contain dots,
   * so the path `a.b.c` may continue through "a", "a.b" or "a.b.c". `first` is the number of path parts that led to
   * this object. Returns a sparse array: for a member whose name covers `n` parts, index `first + n` has the byte
   * offset of its value.
   */
  #members({ bytes, end }: Document, start: number, first: number): number[] {
    const members: number[] = [];
    const rest = this.#rests[first]!;
    for (let at = firstItem(bytes, start, end); at !== missing && bytes[at] === quote; ) {
      const nameEnd = skipString(bytes, at, end);
      const value = valueAfter(bytes, nameEnd, end);
      if (value === missing) break;
      let parts = partsIn(bytes, at + 1, nameEnd - 1, rest);
      if (parts < 0) {
        const name = unescaped(bytes, at, nameEnd);
        parts = partsIn(name, 0, name.length, rest, true);
      }
      if (parts > 0) members[first + parts] ??= value;
      at = nextItem(bytes, value, end);
    }
    return members;
  }

  /**
   * Whether the path's parts from `depth` on lead from `at` to any value. `seen` prevents searching an array twice,
   * which could happen because a part such as `0` may mean an item or a field.
   */
  #leads(document: Document, at: number, depth: number, seen: Set<number>): boolean {
    const { bytes, end } = document;
    if (depth === this.names.length) return true;
    if (bytes[at] === openBrace) {
      return this.#members(document, at, depth).some((value, next) => this.#leads(document, value, next, seen));
    }
    if (bytes[at] !== openBracket) {
      const inner = documentInText(document, at);
      return inner !== undefined && this.#leads(inner, inner.start, depth, new Set());
    }
    if (seen.size === seen.add(at * (partsMax + 1) + depth).size) return false;
    for (let item = firstItem(bytes, at, end), i = 0; item !== missing; item = nextItem(bytes, item, end), i += 1) {
      if (bytes[item] === openBrace && this.#leads(document, item, depth, seen)) return true;
      const isNamed = i === this.indexes[depth] && (depth + 1 === this.names.length || bytes[item] !== quote);
      if (isNamed && this.#leads(document, item, depth + 1, seen)) return true;
    }
    return false;
  }

  #from(document: Document, start: number, first: number, visit: Visitor): boolean {
    const { bytes, end } = document;
    const at = this.#inObjects(document, start, first);
    if (at === missing) return visit(document, missing, false);
    const depth = this.#depth;
    const isLast = depth === this.names.length;
    if (bytes[at] !== openBracket) {
      return isLast ? this.#visitEnd(document, at, visit) : this.#inText(document, at, depth, visit);
    }
    this.hasMetArray = true;
    const place = at * (partsMax + 1) + depth;
    if (this.#searched?.has(place)) return false;
    this.#searched?.add(place);
    for (let item = firstItem(bytes, at, end), i = 0; item !== missing; item = nextItem(bytes, item, end), i += 1) {
      if (isLast ? this.#visitEnd(document, item, visit, true) : this.#inItem(document, item, i, depth, visit)) {
        return true;
      }
    }
    return isLast && visit(document, at, true);
  }

  #visitEnd(document: Document, at: number, visit: Visitor, isItem = false): boolean {
    const converted = this.converted(document, at);
    return converted === undefined ? visit(document, at, false, isItem) : visit(converted, 0, false, isItem);
  }

  #inText(document: Document, at: number, depth: number, visit: Visitor): boolean {
    const inner = documentInText(document, at);
    if (inner === undefined) return visit(document, missing, false);
    // `#searched` holds the byte positions of the arrays already visited in the outer document. The JSON inside the
    // string is a separate document with positions of its own, so search it without that set.
    const searched = this.#searched;
    this.#searched = undefined;
    const isFound = this.#from(inner, inner.start, depth, visit);
    this.#searched = searched;
    return isFound;
  }

  #inItem(document: Document, item: number, index: number, depth: number, visit: Visitor): boolean {
    const first = document.bytes[item];
    if (first === openBrace && this.#from(document, item, depth, visit)) return true;
    if (index !== this.indexes[depth]) return false;
    if (depth + 1 === this.names.length) return this.#visitEnd(document, item, visit);
    if (first === openBrace) this.#searched ??= new Set();
    return (first === openBrace || first === openBracket) && this.#from(document, item, depth + 1, visit);
  }
}

/**
 * Compares the member name in `bytes` with the path `rest`, and returns how many parts it covers: 2 for the name "a.b"
 * and the path `a.b.c`. Returns 0 if the path does not begin with that name, and -1 if the name must be unescaped
 * first.
 */
function partsIn(bytes: Buffer, start: number, end: number, rest: Buffer, isUnescaped = false): number {
  let parts = 1;
  for (let at = start; at < end; at += 1) {
    if (bytes[at] === backslash && !isUnescaped) return -1;
    if (bytes[at] !== rest[at - start]) return 0;
    if (bytes[at] === dot) parts += 1;
  }
  return (rest[end - start] ?? dot) === dot ? parts : 0;
}
