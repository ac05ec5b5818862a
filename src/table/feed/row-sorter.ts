import type { DeclaredFields, DeclaredType } from '../../formats/declared.ts';
import type { FieldTypes } from '../../formats/documents/types/types.ts';
import { firstRowsMax, longKind, noDigits, type Summary } from '../../formats/vectors/summary.ts';
import { valuesIn } from '../../formats/vectors/values.ts';
import { type RowSource, type VectorPlan, type Vectors, valueKinds } from '../../formats/vectors/vectors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { formCount, type UsualValues, usualValuesOf } from './usual-values.ts';
import { type FeedNeeds, type FieldTotals, pathKey, type RunSource } from './vector-batch.ts';

/** Says how the rows of one result of the decoder travel. */
export interface SortedBlock {
  readonly decoded: Vectors;
  /** For each row, its place in `sources` plus one, or 0 if it travels whole. */
  readonly sourceNumbers: Uint8Array;
  readonly sources: RunSource[];
  readonly fields: (FieldTotals & { readonly name: string })[];
  /** The places of the vectors that the reader gets. */
  readonly sent: Set<number>;
}

interface CheckedPath extends UsualValues {
  readonly place: number;
  readonly depth: number;
  /** Counts the values of each form, up to `firstRowsMax`. */
  readonly formCounts: Uint8Array;
}

/** The rules for one field in the rows of one schema. Vectors are named by their places in the plan. */
interface FieldRule {
  readonly usualKinds: number;
  readonly isFloat: boolean;
  readonly hasDigits: boolean;
  readonly checked: readonly CheckedPath[];
  readonly sent: readonly number[];
  /** A plan needs this many paths to serve the field. */
  readonly pathCount: number;
  readonly kindCounts: Float64Array;
}

interface KnownSource {
  readonly source: RunSource;
  readonly rules: Map<string, FieldRule>;
}

/** A vector has an item for each row, so rows with further needed fields are cheaper to send whole. */
const pathsMax = 512;
/** SQL drops columns if a table has more fields, and chooses them from whole rows. */
const fieldsMax = 1_500;
const rulesMax = 50_000;
const onlyNull = 1 << valueKinds.null;

/**
 * Sorts the rows of one pass into those that travel as vectors and those that travel whole. The first `firstRowsMax`
 * rows with each kind of value in each field travel whole, so the reader learns columns and rare kinds from whole rows.
 */
export class RowSorter {
  /** The keys of the plan's paths. Paths are only ever added, so an earlier plan has the first of them. */
  readonly pathKeys: string[] = [];
  readonly #paths: (readonly string[])[] = [];
  readonly #needs: FeedNeeds;
  readonly #types: FieldTypes;
  readonly #innerPaths: readonly string[];
  readonly #sources = new Map<string, KnownSource>();
  readonly #schemaTexts = new WeakMap<DeclaredFields, string>();
  readonly #fieldNames = new Set<string>();
  #ruleCount = 0;
  #plan: VectorPlan;

  constructor(needs: FeedNeeds, types: FieldTypes, hasRecords: boolean) {
    this.#needs = needs;
    this.#types = types;
    const typedPaths = [...types.keys()].filter((path) => this.#concerns(path));
    this.#innerPaths = typedPaths.filter((path) => path.includes('.'));
    this.#plan = {
      paths: [],
      summarizes: true,
      // Only the summary shows which rows have a needed field for which the plan has no room.
      mayOmitOthers: needs.knowsTypes === true && needs.paths.length <= pathsMax,
      hasRecords,
      joinsDots: this.#innerPaths.length > 0,
    };
    for (const path of needs.paths) this.#placeOf(path);
    for (const path of typedPaths) this.#placeOf(path.split('.'));
  }

  /** Whether the reader has to learn of unusual values at this field or dotted path. */
  #concerns(path: string): boolean {
    const { knowsTypes, paths } = this.#needs;
    return !knowsTypes || paths.some(([field]) => `${path}.`.startsWith(`${field}.`));
  }

  /** The plan for the next block. It is undefined once all rows have to travel whole. */
  get plan(): VectorPlan | undefined {
    if (this.#fieldNames.size > fieldsMax || this.#ruleCount > rulesMax) return undefined;
    if (this.#plan.paths.length < this.#paths.length) this.#plan = { ...this.#plan, paths: [...this.#paths] };
    return this.#plan;
  }

  /** The reader must get all rows of the block, in their order, before it gets a row of a later block. */
  sort(decoded: Vectors): SortedBlock {
    const sourceNumbers = decoded.sourceNumbers.slice();
    const block: SortedBlock = { decoded, sourceNumbers, sources: [], fields: [], sent: new Set() };
    for (const each of decoded.sources) {
      const known = this.#known(each);
      const number = block.sources.push(known.source);
      if (this.#sortSource(block, number, known, each.summary!)) continue;
      for (let row = 0; row < decoded.count; row += 1) if (sourceNumbers[row] === number) sourceNumbers[row] = 0;
    }
    // A dotted name at the top of a row may stop all paths there.
    const depths = this.#plan.joinsDots ? decoded.vectors[0]!.depths : [];
    for (let row = 0; row < depths.length; row += 1) if (depths[row] === 0) sourceNumbers[row] = 0;
    return block;
  }

  /** Counts the kinds anew, because the reader will not get all rows of the last block. */
  forgetRows(): void {
    this.#sources.clear();
    this.#ruleCount = 0;
  }

  /** Returns false if all rows of the source travel whole, because the summary does not list all unusual ones. */
  #sortSource(block: SortedBlock, number: number, known: KnownSource, { fields, firstRows }: Summary): boolean {
    const rules = fields.map(({ name }) => known.rules.get(name) ?? this.#newRule(known, name));
    const wholeKinds: number[] = [];
    const totals: SortedBlock['fields'] = [];
    if (this.plan === undefined) return false;
    for (const [field, { name, counts, digits, amountDigits, longCount }] of fields.entries()) {
      const rule = rules[field]!;
      const isServed = rule.pathCount <= block.decoded.vectors.length && !(rule.isFloat && digits.hasInexact);
      const usualKinds = isServed ? rule.usualKinds : onlyNull;
      let kinds = 0;
      let rowCount = 0;
      for (let kind = 0; kind < counts.length; kind += 1) {
        const count = counts[kind]!;
        if (count === 0) continue;
        const isUsual = (usualKinds & (1 << kind)) !== 0;
        if (!isUsual && count > firstRowsMax) return false;
        if (!isUsual || rule.kindCounts[kind]! < firstRowsMax) kinds |= 1 << kind;
        rule.kindCounts[kind]! += count;
        rowCount += count;
      }
      // The reader tells stray numbers from floats in whole rows, so the totals leave out the first long numbers.
      const mayHaveStrays = rule.hasDigits && longCount > 0 && rule.kindCounts[longKind]! < firstRowsMax;
      if (mayHaveStrays || kinds & (1 << valueKinds.number)) kinds |= 1 << longKind;
      rule.kindCounts[longKind]! += longCount;
      const measured = rule.kindCounts[longKind]! < firstRowsMax ? amountDigits : digits;
      wholeKinds.push(kinds);
      totals.push({ name, rowCount, digits: rule.hasDigits ? measured : noDigits });
      if (!isServed) continue;
      for (const path of rule.checked) checkValues(block, number, path);
      for (const place of rule.sent) block.sent.add(place);
    }
    if (wholeKinds.some((kinds) => kinds !== 0)) {
      const { sourceNumbers } = block;
      const fieldOf = (item: number): number => (item & 0xffff) >> 5;
      for (const item of firstRows) if (wholeKinds[fieldOf(item)]! & (1 << (item & 31))) sourceNumbers[item >> 16] = 0;
      for (const item of firstRows) if (sourceNumbers[item >> 16] === 0) totals[fieldOf(item)]!.rowCount -= 1;
    }
    block.fields.push(...totals.filter(({ rowCount }) => rowCount > 0));
    return true;
  }

  /** Schemas are compared by their contents, because each block from another thread has its own copy. */
  #known({ isTyped, schema }: RowSource): KnownSource {
    if (schema && !this.#schemaTexts.has(schema)) this.#schemaTexts.set(schema, JSON.stringify([...schema]));
    const key = schema ? this.#schemaTexts.get(schema)! : String(isTyped);
    return getOrAdd(this.#sources, key, () => ({ source: { isTyped, schema }, rules: new Map() }));
  }

  #newRule({ source, rules }: KnownSource, name: string): FieldRule {
    const { paths, otherFieldsBut } = this.#needs;
    const declared = source.schema?.get(name);
    const setting = this.#concerns(name) ? this.#types.get(name) : undefined;
    const usual: UsualValues = this.#concerns(name) ? usualValuesOf(declared, setting) : { kinds: -1 };
    const checked = this.#innerPaths
      .filter((path) => path.startsWith(`${name}.`))
      .map((path) => this.#checked([name, ...path.slice(name.length + 1).split('.')], undefined));
    const hidesTypedValues = declared === 'jsonText' && checked.length > 0;
    if (usual.check !== undefined) checked.push(this.#checked([name], declared));
    const sent = paths.filter((path) => path[0] === name).map((path) => this.#placeOf(path));
    // The reader measures a field with a type of numbers itself, because the summary lacks the digits of texts.
    if (setting?.isNumber || otherFieldsBut?.includes(name) === false) sent.push(this.#placeOf([name]));
    const rule: FieldRule = {
      usualKinds: hidesTypedValues ? onlyNull : usual.kinds,
      isFloat: declared === 'double',
      hasDigits: setting === undefined && declared !== 'double' && declared !== 'jsonText',
      checked,
      sent,
      pathCount: 1 + Math.max(-1, ...sent, ...checked.map(({ place }) => place)),
      kindCounts: new Float64Array(longKind + 1),
    };
    rules.set(name, rule);
    this.#fieldNames.add(name);
    this.#ruleCount += 1;
    return rule;
  }

  #checked(path: readonly string[], declared: DeclaredType | undefined): CheckedPath {
    const usual = usualValuesOf(declared, this.#types.get(path.join('.')));
    return { ...usual, place: this.#placeOf(path), depth: path.length, formCounts: new Uint8Array(formCount) };
  }

  /** Adds the path to the plan if needed. Returns a place that no plan has if there is no room. */
  #placeOf(path: readonly string[]): number {
    const key = pathKey(path);
    const place = this.pathKeys.indexOf(key);
    if (place >= 0) return place;
    if (this.#paths.length === pathsMax) return pathsMax;
    this.pathKeys.push(key);
    return this.#paths.push(path) - 1;
  }
}

/** Lets the rows of a source travel whole if their values at the path are unusual, or the first of their form. */
function checkValues({ decoded, sourceNumbers, sources }: SortedBlock, number: number, path: CheckedPath): void {
  const { check, depth, formCounts, kinds: usualKinds } = path;
  const vector = decoded.vectors[path.place]!;
  const { kinds, depths, offsets } = vector;
  const value = valuesIn(vector, sources[number - 1]!.isTyped);
  for (let row = 0; row < decoded.count; row += 1) {
    const kind = kinds[row]!;
    if (kind <= valueKinds.null || sourceNumbers[row] !== number) continue;
    if (depths[row] !== depth && kind !== valueKinds.object && kind !== valueKinds.array) continue;
    value.start = offsets[row]!;
    value.end = offsets[row + 1]!;
    const form = usualKinds & (1 << kind) ? check!(value) : 0;
    if (form !== 0 && formCounts[form] === firstRowsMax) continue;
    formCounts[form]! += 1;
    sourceNumbers[row] = 0;
  }
}
