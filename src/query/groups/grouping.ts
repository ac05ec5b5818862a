import { invalid, Path, shown } from '../../formats/documents/path.ts';
import type { FieldTypes } from '../../formats/documents/types/types.ts';
import { type Document, documentOf, isValid } from '../../formats/json/bytes.ts';
import { itemsOf, membersOf } from '../../formats/json/text.ts';
import { uniqueMembers } from '../include.ts';
import { groupLimits } from './limits.ts';
import { type Ranges, rangesOf } from './ranges.ts';

const operators = ['$count', '$sum', '$avg', '$min', '$max'] as const;
const example = '{"by":["category"],"values":{"products":{"$count":{}},"worth":{"$sum":"price"}}}';

/**
 * One aggregate that a query computes for each group, such as `"worth":{"$sum":"price"}`. A query lists them in
 * `group.values`.
 */
export interface Aggregate {
  readonly name: string;
  readonly operator: (typeof operators)[number];
  /** The field that the operator reads. It is undefined for `$count`. */
  readonly path: Path | undefined;
}

/** The member `group` of a query. */
export class Grouping {
  /** The grouping's JSON as the client has written it. */
  readonly json: string;
  readonly by: readonly Path[];
  /** For each field of `by`, its `every`, if it has one. */
  readonly ranges: readonly (Ranges | undefined)[];
  /** For each field of `by`, whether its ranges take a plain string that looks like a time. */
  readonly readsText: readonly boolean[];
  readonly values: readonly Aggregate[];
  /** The names of the output fields of each group: first the fields to group by, then the aggregates. */
  readonly names: readonly string[];

  /** Parses a query's `group`, such as `{"by":["category"]}`. Throws `parameter_invalid` if it is not valid. */
  constructor(json: string, types?: FieldTypes) {
    if (Buffer.byteLength(json) > groupLimits.bytes) {
      throw invalid(`"group" may have up to ${groupLimits.bytes} bytes.`);
    }
    if (!json.trim().startsWith('{') || !isValid(documentOf(json))) {
      throw invalid(`"group" must be an object such as ${example}.`);
    }
    this.json = json;
    const { by = '[]', values = '{}' } = Object.fromEntries(uniqueMembers(json.trim(), '"group"', ['by', 'values']));
    const fields = fieldsIn(by);
    this.by = fields.map(([path]) => path);
    this.ranges = fields.map(([, ranges]) => ranges);
    this.readsText = this.by.map((path) => readsTextAt(path, types));
    this.values = aggregatesIn(values);
    this.names = [...this.by, ...this.values].map(({ name }) => name);
    if (this.names.length === 0) {
      throw invalid(`"group" needs a field in "by" or a member in "values", as in ${example}.`);
    }
    const repeated = this.names.find((name, i) => this.names.indexOf(name) < i);
    if (repeated !== undefined) throw invalid(`"group" has the name ${shown(repeated)} twice. Rename or remove one.`);
  }

  /** Returns the grouping for a table with these field types. */
  typed(types: FieldTypes | undefined): Grouping {
    return this.by.some((path) => path.typeIn(types)?.isFixedTime) ? new Grouping(this.json, types) : this;
  }

  get hasRanges(): boolean {
    return this.ranges.some((ranges) => ranges !== undefined);
  }

  /** All fields that the grouping reads. */
  get paths(): Path[] {
    return [...this.by, ...this.values.flatMap(({ path }) => path ?? [])];
  }
}

export function readsTextAt(path: Path, types: Document['types']): boolean {
  return !path.typeIn(types)?.isFixedTime;
}

function fieldsIn(json: string): [Path, Ranges?][] {
  const items = json.startsWith('[') ? itemsOf(json) : undefined;
  if (items === undefined || items.length > groupLimits.fields || items.some((item) => !/^["{]/.test(item))) {
    throw invalid(`"by" must be an array of up to ${groupLimits.fields} fields, such as ["category"].`);
  }
  return items.map((item) => {
    if (item.startsWith('"')) return [Path.of(JSON.parse(item) as string)];
    const members = uniqueMembers(item, 'An object in "by"', ['field', 'every', 'zone']);
    const field = members.get('field');
    if (!field?.startsWith('"')) {
      throw invalid('An object in "by" needs "field" and "every", such as {"field":"ts","every":"1h"}.');
    }
    return [Path.of(JSON.parse(field) as string), rangesOf(members.get('every'), members.get('zone'))];
  });
}

function aggregatesIn(json: string): Aggregate[] {
  const members = json.startsWith('{') ? membersOf(json) : undefined;
  if (members === undefined || members.length > groupLimits.values) {
    throw invalid(
      `"values" must be an object with up to ${groupLimits.values} members, such as {"worth":{"$sum":"price"}}.`,
    );
  }
  return members.map(([name, value]) => {
    // The name must be usable in `sort`, where a leading minus means descending order.
    if (name.startsWith('-')) throw invalid(`The name ${shown(name)} in "values" must not begin with "-".`);
    Path.of(name);
    const [only, other] = value.startsWith('{') ? membersOf(value) : [];
    const operator = operators.find((each) => each === only?.[0]);
    if (operator === undefined || other !== undefined) {
      throw invalid(`${shown(name)} in "values" must have one of ${operators.join(', ')}, such as {"$sum":"price"}.`);
    }
    const operand = only![1];
    if (operator === '$count' ? !/^\{\s*\}$/.test(operand) : !operand.startsWith('"')) {
      throw invalid(`Write {"$count":{}} to count rows. The other operators take a field, such as {"$sum":"price"}.`);
    }
    return { name, operator, path: operator === '$count' ? undefined : Path.of(JSON.parse(operand) as string) };
  });
}
