import { Constant } from '../../formats/documents/constant.ts';
import { hexIdOf } from '../../formats/documents/hex-id.ts';
import { shown } from '../../formats/documents/path.ts';
import { visitLeaves } from '../../formats/documents/types/leaves.ts';
import { timeMarkAt } from '../../formats/documents/value-text.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { isJson, membersOf } from '../../formats/json/text.ts';
import { isClock, parseTime, timeForms } from '../../formats/times/time.ts';
import type { Filter } from '../filter.ts';
import { filterOf } from '../short-filter.ts';
import type { Check, Evidence, Hint } from './field-check.ts';
import type { FieldNames } from './field-names.ts';

/** A field, and the JSON of the value or the operators with which a filter compares it. */
type Condition = readonly [field: string, json: string];

/** The check looks at fewer rows than that of a field, because a search box asks again for each typed word. */
const rowsMax = 100;
const dayMs = 86_400_000;
/** Matches a field, a sign and a value, such as `status: failed`, `'status': 'failed'` or `price>5`. */
const comparison = /^["']?([^\s"':=<>!]+)["']?\s*(?:(:|==?)|(!=|[<>]=?))\s*([^\s=<>].*)$/s;
const literal = /^(-?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d{1,3})?|true|false|null)$/;
/** A short number equals these members of some record by chance. */
const placeField = /^\$record\.(partition|offset)$/;

/**
 * Finds the filter that the user may have meant by a `$search` without a match. A search reads values as responses show
 * them. So it misses the names of fields, other spellings of times and numbers, and the defaults that Protobuf omits.
 */
export class SearchCheck implements Check {
  /** The texts of all searches, joined again, because shells and search boxes split what is pasted at spaces. */
  readonly #text: string;
  readonly #pasted: readonly (readonly Condition[])[];
  /**
   * The values that the text may stand for. The list is empty if the filter has other conditions, because these may be
   * the reason why a row with such a value has not matched.
   */
  readonly #constants: readonly (readonly [json: string, constant: Constant])[];
  #equal: Condition | undefined;
  #timeField: string | undefined;
  #rows = 0;

  /** Returns undefined if the filter has no `$search`. */
  static of({ searches, fields }: Filter): SearchCheck | undefined {
    return searches.length === 0 ? undefined : new SearchCheck(searches, fields.length === 0);
  }

  private constructor(searches: readonly string[], isAlone: boolean) {
    const text = searches.join(' ').trim();
    const values = [
      literal.test(text) && text,
      JSON.stringify(text),
      JSON.stringify(hexIdOf(text)?.toString('base64')),
    ];
    this.#text = text;
    this.#pasted = [...new Set([...searches, text])].map(conditionsIn).filter(({ length }) => length > 0);
    this.#constants = values.flatMap((json) => (json && isAlone ? [[json, new Constant(json)] as const] : []));
  }

  get isOpen(): boolean {
    return this.#rows < rowsMax && this.#equal === undefined;
  }

  get needsNames(): boolean {
    return this.#pasted.length > 0 && this.#rows <= rowsMax;
  }

  see(row: Document): void {
    this.#rows += 1;
    visitLeaves(row, (field, stored, storedAt) => {
      if (placeField.test(field)) return;
      const converted = row.types?.get(field)?.convert(stored, storedAt);
      const [document, at] = converted === undefined ? [stored, storedAt] : [converted, 0];
      const form = timeForms[timeMarkAt(document, at) - 1];
      if (form !== undefined && !isClock(form)) this.#timeField ??= field;
      const equal = this.#constants.find(([, constant]) => constant.compare(document, at) === 0);
      if (equal !== undefined) this.#equal ??= [field, equal[0]];
    });
  }

  hint({ names }: Evidence): Hint | undefined {
    const text = this.#text;
    const pasted = this.#pasted.map((each) => resolved(each, names)).find((each) => each !== undefined);
    if (pasted !== undefined) return hintWith('A search reads only values, and not the names of fields.', pasted);
    const time = /^\d{4}-\d\d-\d\d/.test(text) ? parseTime(text) : undefined;
    const timeField = time && (this.#equal?.[0] ?? this.#timeField);
    if (timeField !== undefined) {
      const nextDay = time!.form === 'date' && new Date(Date.parse(text) + dayMs).toJSON()?.slice(0, 10);
      const json = JSON.stringify(nextDay ? { $gte: text, $lt: nextDay } : text);
      return hintWith('A search finds a time only as the row spells it.', [[timeField, json]]);
    }
    if (this.#equal !== undefined) {
      const reason = `A row has this value in ${shown(this.#equal[0])}, but reads spell it differently or omit it, so a search misses it.`;
      return hintWith(reason, [this.#equal]);
    }
    const shorter = /^(-?\d+\.\d*[1-9])0+$|^(-?\d+)\.0+$/.exec(text);
    if (shorter === null) return undefined;
    const message = `A search finds a number only as the row spells it. Search for "${shorter[1] ?? shorter[2]}".`;
    return { code: 'search_misses', field: '$search', message };
  }
}

function hintWith(reason: string, conditions: readonly Condition[]): Hint {
  const where = `{${conditions.map(([field, json]) => `${JSON.stringify(field)}:${json}`)}}`;
  const message = `${reason} Use the filter ${where}.`;
  return { code: 'search_misses', field: conditions[0]![0], message, remedy: { where, reason } };
}

/** Reads a text as members of a JSON object, or as one comparison. Returns no conditions if it is neither. */
function conditionsIn(text: string): Condition[] {
  const inner = text.trim().replace(/^\{|,$/g, '');
  const object = [`{${inner}`, `{${inner}}`].find(isJson);
  if (object !== undefined) return membersOf(object);
  const [, field, , sign = '=', given = ''] =
    comparison.exec(inner.includes('{') ? inner : inner.replace(/\}$/, '')) ?? [];
  if (field === undefined) return [];
  // A search box takes the quotes off the first of the pasted words, and a selection may end before a closing quote.
  const quoted = /^["'](.*?)["']?$/s.exec(given)?.[1];
  const value = literal.test(given) || isJson(given) ? given : JSON.stringify(quoted ?? given);
  if (value.startsWith('{')) return sign === '=' ? [[field, value]] : [];
  const isOfList = value.startsWith('[') && sign !== '=';
  return isOfList ? [] : [[field, membersOf(filterOf([`x${sign}${value}`], () => new Error()))[0]![1]]];
}

/** Returns the conditions with the names that the rows have for their fields, or undefined if one has no such name. */
function resolved(conditions: readonly Condition[], names: FieldNames): Condition[] | undefined {
  const found = conditions.map(([field, json]) => [names.has(field) ? field : names.like(field)[0], json] as const);
  return found.every((each): each is Condition => each[0] !== undefined) ? (found as Condition[]) : undefined;
}
