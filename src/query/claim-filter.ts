import { invalid, shown } from '../formats/documents/path.ts';
import type { FieldTypes } from '../formats/documents/types/types.ts';
import { itemsOf, membersOf } from '../formats/json/text.ts';
import { type Claims, claimOf, isClaimValue, kindOfClaim, prefixWith } from '../runtime/claims.ts';
import { BitacoraError, orError } from '../runtime/errors.ts';
import { neededBy } from './expr.ts';
import { type FieldFilter, Filter, operatorsIn, withSameKinds } from './filter.ts';

/** This constant takes the place of each claim while a view's filter is checked. */
const exampleClaim = '"$claim"';
/** Matches a condition by which a field equals a claim, or one of its items. */
const equalsClaim = /^("\$claim"|\{"\$eq":"\$claim"\}|\{"\$in":\["\$claim"(,"\$claim")*\]\})$/;
/** Matches `$isKey: true` beside another operator, whose matches it only narrows. */
const keyTest = /"\$isKey":true,|,"\$isKey":true/;

/** A filter of a view, in which `{"$claim":NAME}` may stand for a constant. */
export class ClaimFilter {
  readonly hasClaims: boolean;
  /** Lists the fields that the filter names. */
  readonly tested: readonly string[];
  /** Lists the fields that the filter compares with a claim. */
  readonly claimed: readonly string[];
  /**
   * Lists the fields in `claimed` that identify a row's owner. A field that a claim only bounds or excludes is not
   * listed.
   */
  readonly owning: readonly string[];
  /** Lists the fields that equal a claim in every match. */
  readonly pinned: readonly string[];
  /** Lists the fields in `pinned` whose claim is `sub`, so that they name a user and not a company. */
  readonly pinnedToUser: readonly string[];
  /** The filter with an arbitrary text in place of each claim. */
  readonly example: Filter;
  readonly #view: string;
  readonly #json: string;

  /** `view` is the name of the view. Throws `parameter_invalid`. */
  constructor(view: string, json: string) {
    const claims = new Set<string>();
    const example = withClaims(json, (name, operator) => {
      claims.add(name);
      return takesList(operator) ? `[${exampleClaim}]` : exampleClaim;
    });
    const hasClaims = claims.size > 0;
    const filter = Filter.parse(example).fixedFor('A view');
    if (filter.hasSearch) throw invalid('The filter of a view cannot have $search. Name a field, and use $contains.');
    filter.fields.forEach(checkConstants);
    const claimed = filter.fields.filter((field) => hasClaims && field.json.includes(exampleClaim));
    const namesOf = (fields: readonly FieldFilter[]): string[] => fields.map(({ path }) => path.name);
    this.example = filter;
    this.hasClaims = hasClaims;
    this.tested = namesOf(filter.fields);
    this.claimed = namesOf(claimed);
    this.owning = [...new Set(namesOf(claimed.filter(({ json, isNegated }) => isOwning(json, '', isNegated))))];
    this.pinned = pinnedBy(filter);
    const onlyUser = (name: string, operator: string): string => {
      const constant = name === 'sub' ? exampleClaim : '""';
      return takesList(operator) ? `[${constant}]` : constant;
    };
    this.pinnedToUser = claims.has('sub') ? pinnedBy(Filter.parse(withClaims(json, onlyUser))) : [];
    this.#view = view;
    this.#json = json;
  }

  /**
   * Returns the filter with each placeholder replaced by that claim. Returns the error `access_denied` if a claim is
   * missing, or has a value that the filter cannot use.
   */
  bind(claims: Claims | undefined, types: FieldTypes | undefined): Filter | BitacoraError {
    const refusal = (need: string): BitacoraError => lacksClaim(this.#view, need);
    const where = orError(() =>
      withClaims(this.#json, (name, operator, separator) => {
        const claim = claimOf(claims, name);
        const items = takesList(operator) && Array.isArray(claim) ? claim : [claim];
        if (separator === undefined) {
          if (items.every(isClaimValue)) return JSON.stringify(takesList(operator) ? items : claim);
        } else {
          const prefix = prefixWith(claim, separator);
          if (prefix !== undefined) return JSON.stringify(prefix);
        }
        const kind =
          separator === undefined
            ? 'a text, a number or a boolean'
            : `an integer, or a text that is not empty and has no ${shown([...separator][0]!)}`;
        const need = `whose claim ${shown(name)} is ${kind}${takesList(operator) ? ', or a list of these' : ''}`;
        if (claims === undefined) throw refusal(`${need}. This request has no JWT`);
        const cure = takesList(operator) ? ' with other items' : ', for which the view needs $in';
        throw refusal(`${need}. In this token, it is ${kindOfClaim(claim)}${Array.isArray(claim) ? cure : ''}`);
      }),
    );
    if (where instanceof BitacoraError) return where;
    const filter = orError(() => Filter.parse(withSameKinds(where)).typed(types));
    // The client must not get the filter's own error, which may name hidden fields.
    if (filter instanceof BitacoraError) return refusal('whose claims are valid text, within the limits of a filter');
    return filter;
  }
}

/** Lists the fields that equal `exampleClaim` in every match. */
function pinnedBy({ expr, fields }: Filter): string[] {
  const needed = new Set<unknown>(neededBy(expr));
  const isPinned = (field: FieldFilter): boolean =>
    neededBy(field.expr).some((test) => needed.has(test)) && equalsClaim.test(field.json.replace(keyTest, ''));
  return fields.filter(isPinned).map(({ path }) => path.name);
}

/**
 * Whether a condition uses a claim to identify a row's owner. A condition that many values pass does not, such as all
 * levels up to the user's own, or all roles but one. `operator` is the name of the member whose value is `json`.
 */
function isOwning(json: string, operator = '', isNegated = false): boolean {
  if (json === exampleClaim) return !/^\$[gl]te?$/.test(operator) && /^\$n(e|in)$/.test(operator) === isNegated;
  if (json.startsWith('[')) return itemsOf(json).some((item) => isOwning(item, operator, isNegated));
  if (!json.startsWith('{')) return false;
  const members = membersOf(json);
  if (/^\$(eq|ne|in|nin)$/.test(operator)) return members.some(([, value]) => isOwning(value, operator, isNegated));
  return members.some(([name, value]) => isOwning(value, name, isNegated !== (name === '$not')));
}

export function lacksClaim(view: string, need: string): BitacoraError {
  return new BitacoraError('access_denied', `The view "${view}" needs a JWT ${need}.`);
}

/**
 * Matches the JSON of a constant that is probably a mistyped `{ $claim: NAME }` in the configuration file. There are
 * three such mistakes: `{ claim: NAME }`, the string `"{NAME}"`, and an unquoted `{NAME}`, which YAML parses as
 * `{"NAME":null}`.
 */
const likeClaim = /^(\{"claim":"[^"]*"\}|"\$?\{+[\w.:/-]+\}+"|\{"[^"]*":null\})$/;

/**
 * Throws `parameter_invalid` if a view's filter has a constant that looks like a mistyped `{ $claim: NAME }`, such as
 * `"{NAME}"`. The operand of an explicit `$eq` is not checked, so that users can still write such a constant on
 * purpose.
 */
function checkConstants({ path, json }: FieldFilter): void {
  const constants = operatorsIn(json)?.flatMap(([name, value]) =>
    takesList(name) ? itemsOf(value) : name === '$ne' ? value : [],
  );
  const doubtful = (constants ?? [json]).find((each) => likeClaim.test(each));
  if (doubtful === undefined) return;
  throw invalid(
    `${shown(path.name)} is compared with the constant ${doubtful}. For a claim, write { $claim: NAME }. If you mean the constant, write { $eq: ${doubtful} }.`,
  );
}

function takesList(operator: string): boolean {
  return operator === '$in' || operator === '$nin';
}

/**
 * Replaces each `{"$claim":NAME}` with the JSON that `constantOf` returns. `operator` is the name of the member whose
 * value is `json`. The claim of a `$prefix` has a `separator`, and no other has. Throws `parameter_invalid`.
 */
export function withClaims(
  json: string,
  constantOf: (claim: string, operator: string, separator?: string) => string,
  operator = '',
): string {
  if (json.startsWith('[')) return `[${itemsOf(json).map((item) => withClaims(item, constantOf))}]`;
  if (!json.startsWith('{')) return json;
  const members = membersOf(json);
  const textOf = (member: string): string | undefined => {
    const value = members.find(([name]) => name === member)?.[1];
    return value !== undefined && /^"[^"]/.test(value) ? JSON.parse(value) : undefined;
  };
  if (members.every(([name]) => name !== '$claim')) {
    return `{${members.map(([name, value]) => `${JSON.stringify(name)}:${withClaims(value, constantOf, name)}`)}}`;
  }
  if (operator === '$contains') {
    throw invalid(
      'With $contains, the claim "acme" would also match "acme2". Compare the claim with a whole value or with the items of an array, or use $prefix with a separator.',
    );
  }
  const claim = textOf('$claim');
  const separator = operator === '$prefix' ? textOf('separator') : undefined;
  if (operator === '$prefix' && separator === undefined) {
    throw invalid(
      'As a $prefix, the claim "acme" would also match "acme2". Name the text that follows the claim, as in { $prefix: { $claim: company, separator: "/" } }.',
    );
  }
  if (claim === undefined || members.length > (separator === undefined ? 1 : 2)) {
    throw invalid('$claim stands alone in place of a constant, and takes a name, as in { $claim: company }.');
  }
  return constantOf(claim, operator, separator);
}
