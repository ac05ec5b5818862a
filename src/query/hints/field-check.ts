import { dateAdvice, decimalAdvice, mayBeDays, mayBeDecimal } from '../../formats/connect/advice.ts';
import { Constant } from '../../formats/documents/constant.ts';
import { hexIdOf } from '../../formats/documents/hex-id.ts';
import { type Path, shown, type Visitor } from '../../formats/documents/path.ts';
import { momentAt } from '../../formats/documents/time-value.ts';
import { epochUnitOf } from '../../formats/documents/types/field-sample.ts';
import { type Kind, kindAt, kinds, timeMarkAt } from '../../formats/documents/value-text.ts';
import { type Document, documentOf, missing, skipValue } from '../../formats/json/bytes.ts';
import { itemsOf } from '../../formats/json/text.ts';
import { pluralOf, timeForms } from '../../formats/times/time.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import { holds } from '../expr.ts';
import { type FieldFilter, operatorsIn } from '../filter.ts';
import { isRelative } from '../relative.ts';
import type { FieldNames } from './field-names.ts';

export const hintCodes = [
  'field_unknown',
  'kind_differs',
  'time_invalid',
  'conditions_joined',
  'not_a_number',
  'not_a_time',
  'include_unmatched',
  'values_undecoded',
  'value_unavailable',
  'field_unfilled',
  'type_unfit',
  'time_as_text',
  'search_misses',
  'records_without_key',
  'name_repeated',
  'key_shadowed',
  'keys_as_text',
] as const;

/** A reason why a result may be empty, incomplete, or not what was meant. */
export interface Hint {
  readonly code: (typeof hintCodes)[number];
  /** The field that the hint concerns. It is empty if the hint concerns the whole table. */
  readonly field: string;
  /** Explains the problem to a person. */
  readonly message: string;
  /** Lists similar field names that the sampled values have. Only the code `field_unknown` has suggestions. */
  readonly suggestions?: readonly string[];
  /** With `search_misses`, the JSON of a filter to use in place of the search, and why the search fails. */
  readonly remedy?: { readonly where: string; readonly reason: string };
}

export interface CheckedField extends FieldFilter {
  /** If true, a field that holds only null or empty arrays causes no hint. */
  readonly mayBeUnset?: boolean;
  /** If true, the constants may be claims of a token. They are personal data, so no hint quotes them. */
  readonly isClaimed?: boolean;
}

/** Describes the sample of values on which a hint is based. */
export interface Evidence {
  readonly values: number;
  /** Whether the sample has all values that the query covers. */
  readonly isAll: boolean;
  /** Whether the sample was cut so short that it may well lack a rare field. */
  readonly isShort?: boolean;
  readonly names: FieldNames;
}

/** Examines a sample of rows for a reason why a query has found nothing. */
export interface Check {
  /** Whether the caller should go on sampling, because more values may change the hint. */
  readonly isOpen: boolean;
  /** Whether the caller should collect the field names of the sampled rows. */
  readonly needsNames: boolean;
  /** Checks one document of the sample, which must be valid JSON. */
  see(document: Document): void;
  hint(evidence: Evidence): Hint | undefined;
}

/**
 * An operator such as `$eq` or `$gt`, with its constants. It can match only values that are comparable with one of
 * those constants.
 */
interface Comparison {
  readonly needsText: boolean;
  /** Whether the constant is a relative time (`$now`), which only times can be compared with. */
  readonly needsTime: boolean;
  readonly constants: readonly (readonly [json: string, constant: Constant])[];
}

const comparing: ReadonlySet<string> = new Set(['$eq', '$in', '$gt', '$gte', '$lt', '$lte', '$prefix', '$contains']);
const noFields = documentOf('{}');
const words = new Map<Kind, readonly [many: string, one: string]>([
  [kinds.null, ['null', 'null']],
  [kinds.number, ['numbers', 'a number']],
  [kinds.string, ['text', 'text']],
  [kinds.object, ['objects', 'an object']],
  [kinds.array, ['arrays', 'an array']],
  [kinds.boolean, ['true or false', 'true or false']],
]);
/** Matches the start of a further condition in the short filter syntax: a separator, a field name and an operator. */
const laterCondition = /([\s,;&])"?([^\s,;&=<>!^"]+)"?\s*[!^]?[=<>]/;
const searchedLengthMax = 1_000;
const exampleBytesMax = 100;
const dayMs = 86_400_000;
/** The constants of a longer `$in` list are not checked, because parsing them again would take too long. */
const listItemsMax = 100;
const timeExamples = new Map([
  ['times', '"2026-03-01T10:00:00Z" or "2026-03-01"'],
  ['times of day', '"10:00:00"'],
  ['durations', '"90s" or "1h30m"'],
]);

const claimAdvice =
  'and a claim does not fit that. If either has a number as text, give the field the type number in the table\'s setting "types".';
const textAdvice =
  ' It lies in a text that holds JSON. To let paths lead into such texts, set "valueFormat: connect" for the table (--value-format connect).';

/** Finds out from a sample whether any value has a field. */
export class PresenceCheck implements Check {
  /** Whether no value has had the field so far. */
  isOpen = true;
  readonly #path: Path;
  readonly #studiedMax: number;
  #seen = 0;
  #isInText = false;

  /** Advice takes far longer to find than the field, so it rests on the first `studiedMax` values. */
  constructor(path: Path, studiedMax = Number.POSITIVE_INFINITY) {
    this.#path = path;
    this.#studiedMax = studiedMax;
  }

  get needsNames(): boolean {
    return this.isOpen && this.#seen <= this.#studiedMax;
  }

  see(document: Document): void {
    this.#seen += 1;
    this.isOpen &&= !hasField(document, this.#path);
    // Paths lead into texts only in a decoded document.
    if (this.needsNames && !document.isTyped) this.#isInText ||= hasField({ ...document, isTyped: true }, this.#path);
  }

  hint({ values, isAll, isShort, names }: Evidence): Hint | undefined {
    if (!this.isOpen) return undefined;
    const field = this.#path.name;
    const suggestions = names.like(field);
    const question = suggestions.length === 0 ? '' : ` Did you mean ${suggestions.map(shown).join(' or ')}?`;
    const caution = isShort ? ' Check its name, unless few values have it.' : '';
    const advice = this.#isInText ? textAdvice : question || caution;
    const lack = isAll
      ? `No value has the field ${shown(field)}.`
      : `${shown(field)} is no field in ${examinedText(values)}.`;
    return { code: 'field_unknown', field, message: lack + advice, suggestions };
  }
}

export function hasField(document: Document, path: Path): boolean {
  return path.some(document, (_, at) => at !== missing);
}

function examinedText(values: number): string {
  return values === 1 ? 'the one value examined' : `the ${withCommas(values)} values examined`;
}

/** Finds out from a sample of values whether the conditions on one field can match at all. */
export class FieldCheck implements Check {
  readonly #path: Path;
  /**
   * Whether the filter's conditions on the checked field reject a row that lacks this field. It is true for
   * `{"$gt":5}`, and false for `{"$ne":5}`.
   */
  readonly #needsField: boolean;
  readonly #presence: PresenceCheck;
  readonly #mayBeUnset: boolean;
  readonly #isClaimed: boolean;
  /** A text constant that seems to contain a second condition, such as `bikes price<5`. */
  readonly #joined: { readonly text: string; readonly separator: string; readonly field: string } | undefined;
  /** A text constant in single quotes, as SQL has them. A filter takes those for a part of the text. */
  readonly #quoted: string | undefined;
  /**
   * The filter's comparisons that no sampled value could have matched so far, because the values were of another kind,
   * such as text instead of numbers.
   */
  #unmet: readonly Comparison[];
  #isPresent = false;
  /** The constants that are ids in hex, each with its bytes. */
  readonly #ids: (readonly [json: string, bytes: Buffer])[] = [];
  /** The JSON of the field's first number or text that is not empty. Advice depends on what it looks like. */
  #example = '';
  /** Names the kinds of values that were seen in the field, such as "numbers". */
  readonly #held = new Set<string>();
  /**
   * The types of values that were tried already. All values of one type are comparable with the same constants, so only
   * the first one is tried.
   */
  readonly #tried = new Set<string>();

  constructor({ path, json, expr, type, mayBeUnset = false, isClaimed = false }: CheckedField) {
    this.#isClaimed = isClaimed;
    this.#mayBeUnset = mayBeUnset;
    this.#path = path;
    this.#needsField = !holds(expr, noFields);
    this.#presence = new PresenceCheck(path);
    const comparisons = (operatorsIn(json) ?? [['$eq', json]])
      .filter(([name]) => comparing.has(name))
      .map(([name, value]): Comparison => {
        const items = name === '$in' ? itemsOf(value) : [value];
        const checked = items.length > listItemsMax ? [] : items;
        const isBound = /^\$[gl]t/.test(name);
        return {
          needsText: name === '$prefix' || name === '$contains',
          needsTime: isBound && isRelative(value),
          constants: checked.map((item) => [item, new Constant(type?.constant(item, isBound) ?? item, true, isBound)]),
        };
      });
    // `#unmet` lists the comparisons that cause a hint unless a sampled row has a value of a comparable kind. Leave out
    // comparisons with `null`: they also match rows that lack the field, so they can match whatever kinds of values the
    // field holds.
    this.#unmet = comparisons.filter(
      ({ constants }) => constants.length > 0 && constants.every(([, { kind }]) => kind !== kinds.null),
    );
    for (const [item] of this.#unmet.flatMap(({ constants }) => (constants.length === 1 ? constants : []))) {
      const text = item.startsWith('"') ? (JSON.parse(item) as string) : '';
      const [, separator, field] = laterCondition.exec(text.slice(0, searchedLengthMax)) ?? [];
      if (field !== undefined) this.#joined ??= { text, separator: separator!, field };
      if (text.length <= exampleBytesMax && /^'.*'$/.test(text)) this.#quoted ??= text;
    }
    for (const [item] of this.#unmet.flatMap(({ constants }) => constants)) {
      const bytes = item.startsWith('"') ? hexIdOf(JSON.parse(item) as string) : undefined;
      if (bytes !== undefined) this.#ids.push([item, bytes]);
    }
  }

  get isOpen(): boolean {
    return this.#isPresent ? this.#unmet.length > 0 || (this.#ids.length > 0 && !this.#example) : this.#needsField;
  }

  /**
   * Two hints need the names of fields. One suggests a similar name for an unknown field.
   * The other warns that `category=bikes,price<5` was read as a single condition,
   * and must know whether `price` is a field.
   */
  get needsNames(): boolean {
    return !this.#isPresent || this.#joined !== undefined;
  }

  see(document: Document): void {
    this.#path.some(document, this.#visit);
    if (!this.#isPresent) this.#presence.see(document);
  }

  readonly #visit: Visitor = (document, at) => {
    if (at === missing) return false;
    this.#isPresent = true;
    const kind = kindAt(document, at);
    const mark = timeMarkAt(document, at);
    if (this.#example === '' && (kind === kinds.number || kind === kinds.string)) {
      const end = skipValue(document.bytes, at, Math.min(document.end, at + exampleBytesMax));
      this.#example = document.bytes.toString('latin1', at, end).replace(/^""$/, '');
    }
    const held = mark === 0 ? words.get(kind)![0] : pluralOf(timeForms[mark - 1]!);
    const isTime = !Number.isNaN(momentAt(document, at));
    const type = `${document.isTyped} ${isTime} ${held}`;
    if (this.#tried.has(type)) return false;
    this.#tried.add(type);
    this.#held.add(held);
    const compares = ({ needsText, constants }: Comparison): boolean =>
      needsText ? kind === kinds.string : constants.some(([, each]) => !Number.isNaN(each.compare(document, at)));
    this.#unmet = this.#unmet.filter((comparison) => !(comparison.needsTime ? isTime : compares(comparison)));
    return this.#unmet.length === 0;
  };

  hint({ values, isAll, names }: Evidence): Hint | undefined {
    const field = this.#path.name;
    const examined = examinedText(values);
    if (!this.#isPresent) return this.#needsField ? this.#presence.hint({ values, isAll, names }) : undefined;
    const joined = this.#joined;
    // Warn if a constant seems to contain a second condition, as `bikes price<5` does. URLs and similar texts often
    // look like that with `&`, `,` or `;` in place of the space. In those cases, warn only if the second condition
    // names an existing field.
    if (joined !== undefined && (joined.separator.trim() === '' || names.has(joined.field))) {
      if (this.#isClaimed) return undefined;
      const message = `${shown(joined.text)} was read as one value of ${shown(field)}. If it has a condition on ${shown(joined.field)}, give that separately.`;
      return { code: 'conditions_joined', field, message };
    }
    const [unmet] = this.#unmet;
    if (unmet === undefined) return this.#quoteHint() ?? this.#hexHint();
    const [json, { kind }] = unmet.constants[0]!;
    const held = heldText(this.#held);
    if (this.#mayBeUnset && (held === 'only null' || held === 'only arrays')) return undefined;
    const holds = `${shown(field)} holds ${held}${isAll ? '' : ` in ${examined}`}`;
    const constant = json.length > 100 ? `${json.slice(0, 100)}…` : json;
    if (unmet.needsTime) {
      const message = `${holds}, but $now compares only with times, such as "2026-03-01T10:00:00Z". ${epochAdvice(this.#example)}`;
      return { code: 'kind_differs', field, message };
    }
    if (this.#isClaimed) return { code: 'kind_differs', field, message: `${holds}, ${claimAdvice}` };
    if (timeExamples.has(held)) {
      const message = `${holds}, and ${constant} is no such time. Write one like ${timeExamples.get(held)}.`;
      return { code: 'time_invalid', field, message };
    }
    const message = `${holds}, and you compared it with ${words.get(kind)![1]}.${adviceOn(held, kind, constant, unmet.needsText, this.#example)}`;
    return { code: 'kind_differs', field, message };
  }

  /** Returns a hint if a constant has single quotes, unless the field's values seem to have them too. */
  #quoteHint(): Hint | undefined {
    const text = this.#quoted;
    if (text === undefined || this.#example.startsWith(`"'`)) return undefined;
    const message = this.#isClaimed
      ? `The single quotes of a claim were read as a part of the text that ${shown(this.#path.name)} must have. Remove them.`
      : `The single quotes of ${text} were read as a part of the text. Write ${JSON.stringify(text.slice(1, -1))}.`;
    return { code: 'kind_differs', field: this.#path.name, message };
  }

  /** Returns a hint if the field holds base64 of the size of an id that the filter has in hex. */
  #hexHint(): Hint | undefined {
    const text = this.#example.slice(1, -1);
    const held = Buffer.from(text, 'base64');
    const id = this.#ids.find(([, { length }]) => length === held.length);
    if (id === undefined || held.toString('base64') !== text || /^[\da-f]+$/i.test(text)) return undefined;
    const field = this.#path.name;
    const advice = `and you compared it with hex. Write "${id[1].toString('base64')}" for ${id[0]}.`;
    const message = `${shown(field)} seems to hold bytes in base64, ${this.#isClaimed ? claimAdvice : advice}`;
    return { code: 'kind_differs', field, message };
  }
}

/**
 * Names the kinds of values in a field, such as "numbers and text". Arrays and null are named only if the field has
 * nothing else: filters compare an array's items, and null does not explain a mismatch.
 */
function heldText(held: ReadonlySet<string>): string {
  const telling = [...held].filter((each) => each !== 'null' && each !== 'arrays').sort();
  if (telling.length > 0) return telling.join(' and ');
  return held.has('null') ? 'only null' : 'only arrays';
}

/** `example` is the JSON of one of the field's values. */
function adviceOn(held: string, kind: Kind, constant: string, needsText: boolean, example: string): string {
  if (held === 'objects') return ' Name a field inside, after a dot.';
  if (needsText) return ' $prefix and $contains find only text.';
  if (held === 'text' && kind === kinds.number) {
    // Base64 without padding must have a small letter before a capital, or it is more likely a word or a number.
    if (mayBeDecimal(example) && /=|[a-z\d+/][A-Z]|^"A[A-Z][a-z\d]/.test(example)) {
      return ` If the texts are decimals that Kafka Connect or Debezium has written in base64, ${decimalAdvice}.`;
    }
    return ` Write "${constant}" to compare texts, among which "10" comes before "9", or give the field the type number in the table's setting "types".`;
  }
  if (held === 'numbers' && /^"\d{4}-\d\d/.test(constant)) {
    const days = Date.parse(constant.slice(1, -1).slice(0, 10)) / dayMs;
    if (!mayBeDays(example) || Number.isNaN(days)) return ` ${epochAdvice(example)}`;
    return ` If the numbers are days since 1970, write ${days}. For dates from Kafka Connect or Debezium, ${dateAdvice}.`;
  }
  if (held === 'true or false') return /^"(true|false)"$/.test(constant) ? ' Leave the quotes out.' : '';
  const [, sign, zeros, digits] = (held === 'numbers' && /^"(-?)(0*)(\d+(?:\.\d+)?)"$/.exec(constant)) || [];
  if (digits === undefined) return '';
  return zeros === '' ? ' Leave the quotes out.' : ` Write ${sign}${digits}.`;
}

/** Names the type that makes a time of a number such as `example`. Any other unit would give a wrong result. */
function epochAdvice(example: string): string {
  const type = epochUnitOf(example);
  const which = type === undefined ? 'a type such as epoch_s or epoch_ms' : `the type ${type}`;
  return `If the field counts from 1970, give it ${which} in the table's setting "types".`;
}
