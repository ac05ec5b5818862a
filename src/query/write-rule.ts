import { invalid, Path, pathLengthMax, shown } from '../formats/documents/path.ts';
import { epochDigits, type FieldType, oddCharacter } from '../formats/documents/types/field-type.ts';
import type { FieldTypes } from '../formats/documents/types/types.ts';
import { itemsOf, membersOf } from '../formats/json/text.ts';
import { type Claims, claimOf, isClaimValue, kindOfClaim } from '../runtime/claims.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { ClaimFilter, lacksClaim, withClaims } from './claim-filter.ts';
import { isRelative, relativeMs } from './relative.ts';

/** Lists the settings that each kind of write through a view may have. */
export const ruleMembers = {
  insert: ['fields', 'nested', 'set', 'check'],
  update: ['fields', 'nested', 'set', 'where', 'check'],
  delete: ['where'],
} as const;
export type WriteKind = keyof typeof ruleMembers;

/** Holds `insert`, `update` or `delete` of a view. `set`, `where` and `check` are JSON. */
export interface RuleSettings {
  readonly fields?: readonly string[];
  readonly nested?: readonly string[];
  readonly set?: string;
  readonly where?: string;
  readonly check?: string;
}

export interface WriteSettings extends Partial<Record<WriteKind, RuleSettings>> {
  readonly rowBytesMax?: number;
  readonly rowsMax?: number;
  readonly bytesMax?: number;
  /** The field that names a row's company, if several fields equal claims. */
  readonly companyField?: string;
  /** Lists the tables whose rows belong to no company, so that a writable field may link to them. */
  readonly sharedTables?: readonly string[];
}

/** docs/VIEWS.md states these defaults. */
export const writeLimits = { rowBytesMax: 16_384, rowsMax: 10_000, bytesMax: 16 * 2 ** 20 } as const;

export const writtenMax = 200;

/** These standard claims describe a person or a login. They name no company, and may change before a retry. */
export const personalClaims: ReadonlySet<string | undefined> = new Set([
  ...['sub', 'name', 'given_name', 'middle_name', 'family_name', 'nickname', 'preferred_username', 'picture'],
  ...['email', 'email_verified', 'phone_number', 'locale', 'zoneinfo', 'updated_at'],
  ...['iat', 'nbf', 'exp', 'jti', 'sid', 'auth_time', 'acr'],
]);

export type WriteRules = Partial<Record<WriteKind, WriteRule>>;

/** The members of a `NamedView` that its rules need. */
interface RuledView {
  readonly name: string;
  readonly settings: WriteSettings;
  readonly where: ClaimFilter;
  shows(field: string): boolean;
}

/** Maps the name of a member to its listed field, or to the members that lead to listed fields. */
type Members = Map<string, Path | Members>;

/** Returns the rules of a view. Throws `parameter_invalid`. */
export function rulesOf(view: RuledView): WriteRules {
  const rules = (Object.keys(ruleMembers) as WriteKind[]).flatMap((kind) => {
    const settings = view.settings[kind];
    return settings === undefined ? [] : new WriteRule(view.name, kind, settings);
  });
  const set = rules.flatMap((rule) => [...rule.set.keys()]);
  for (const { kind, fields, where, check } of rules) {
    const unshown = fields.find((name) => !view.shows(name));
    if (unshown !== undefined) throw invalid(`"${kind}" lists ${shown(unshown)}, so add that to "fields" of the view.`);
    const written = view.where.example.arrays.filter((name) => fields.some((field) => overlap(field, name)));
    const [array] = [...check.example.arrays, ...written];
    if (array !== undefined) {
      throw invalid(
        `$elemMatch on ${shown(array)} cannot guard "${kind}", because one item would let all others pass. Remove it from "check", or the field from those that "${kind}" lists.`,
      );
    }
    const hidden = [...where.tested, ...check.tested].find((name) => !view.shows(name) && !set.includes(name));
    if (hidden === undefined) continue;
    throw invalid(
      `A condition of "${kind}" names ${shown(hidden)}, whose value a refusal would reveal. Name only fields that are shown or in "set".`,
    );
  }
  return Object.fromEntries(rules.map((rule) => [rule.kind, rule]));
}

/** Says what clients may write through a view with one kind of write. See docs/adr/0058-writes-through-views.md. */
export class WriteRule {
  readonly kind: WriteKind;
  /** Lists the fields whose values the client chooses. */
  readonly fields: readonly string[];
  /** Maps each field that the node sets to the JSON of a constant, a claim or a relative time. */
  readonly set: ReadonlyMap<string, string>;
  /** The row must match this before the write. */
  readonly where: ClaimFilter;
  /** The row must match this after the write. */
  readonly check: ClaimFilter;
  readonly #view: string;
  readonly #nested: readonly string[];
  readonly #members: Members;
  readonly #setMembers: Members;

  /** Throws `parameter_invalid`. */
  constructor(view: string, kind: WriteKind, settings: RuleSettings) {
    const { fields = [], nested = [], set = '{}', where = '{}', check = '{}' } = settings;
    this.kind = kind;
    this.fields = fields;
    this.set = new Map(membersOf(set));
    this.where = new ClaimFilter(view, where);
    this.check = new ClaimFilter(view, check);
    this.#view = view;
    this.#nested = nested;
    const written = [...fields, ...this.set.keys()];
    if (kind !== 'delete' && written.length === 0) throw invalid(`"${kind}" needs "fields" or "set".`);
    const twice = written.find((name, i) => written.slice(0, i).some((other) => overlap(name, other)));
    if (twice !== undefined) throw invalid(`"${kind}" writes ${shown(twice)} twice. Name each field once.`);
    const unlisted = nested.find((name) => !fields.includes(name));
    if (unlisted !== undefined) throw invalid(`"nested" has ${shown(unlisted)}, so add that to "fields" of "${kind}".`);
    for (const [name, json] of this.set) checkSetting(name, json);
    if (written.length > writtenMax) throw invalid(`"${kind}" may write up to ${writtenMax} fields.`);
    this.#members = treeOf(fields);
    this.#setMembers = treeOf([...this.set.keys()]);
  }

  /** Lists the fields that `set` gives the value of a claim. */
  get claimsSet(): string[] {
    return [...this.set].flatMap(([name, json]) => (json.startsWith('{"$claim"') ? name : []));
  }

  /** Returns the name of the claim that `set` writes to the field, if there is one. */
  claimSetIn(field: string): string | undefined {
    return JSON.parse(this.set.get(field) ?? 'null')?.$claim;
  }

  /**
   * Returns the fields that a client's row or patch writes. Throws `value_mismatch` unless it is an object that has
   * only listed fields, with fitting values. `json` must be valid. All texts and names must be ones that SQL can
   * hold.
   */
  writtenBy(json: string, types: FieldTypes | undefined): Path[] {
    const within = (object: string, members: Members, place: string): Path[] =>
      uniqueMembers(object).flatMap(([name, value]) => {
        const member = members.get(name);
        if (member instanceof Path) {
          if (/^[[{]/.test(value) && !this.#nested.includes(member.name)) {
            throw misfit(`${shown(member.name)} takes no object or array.`);
          }
          checkTypes(member.name, value, types);
          return member;
        }
        if (member === undefined || !/^\{\s*"/.test(value)) {
          const listed = this.fields.map(shown).join(', ') || 'no fields';
          const how = name.includes('.') ? ' A dot stands for a nested object.' : '';
          throw misfit(
            `The view "${this.#view}" cannot ${this.kind} ${shown(place + name)}. It takes ${listed}.${how}`,
          );
        }
        return within(value, member, `${place}${name}.`);
      });
    if (!json.startsWith('{')) throw misfit('A write through a view takes a JSON object.');
    return within(json, this.#members, '');
  }

  /** Returns the merge patch that applies `set`. Throws `access_denied` if a claim is missing or does not fit. */
  patchFor(claims: Claims | undefined, types: FieldTypes | undefined, nowMs: number): string {
    const jsonAt = (path: Path): string => {
      const setting = this.set.get(path.name)!;
      const type = path.declaredIn(types);
      const claimJson = (name: string): string => {
        const claim = claimOf(claims, name);
        if (isClaimValue(claim) && fits(JSON.stringify(claim), type)) return JSON.stringify(claim);
        const need = type === undefined ? 'is a text, a number or a boolean' : `fits the type ${type.name}`;
        throw lacksClaim(this.#view, `whose claim ${shown(name)} ${need}. In this token, it is ${kindOfClaim(claim)}`);
      };
      return isRelative(setting) ? timeJson(relativeMs(setting, nowMs), type) : withClaims(setting, claimJson);
    };
    const objectOf = (members: Members): string =>
      `{${[...members].map(([name, each]) => `${JSON.stringify(name)}:${each instanceof Path ? jsonAt(each) : objectOf(each)}`)}}`;
    return objectOf(this.#setMembers);
  }

  /** Throws `parameter_invalid` if a constant or a time of `set` does not fit its field's type. */
  checkSet(types: FieldTypes | undefined): void {
    for (const [name, json] of this.set) {
      const type = Path.of(name).declaredIn(types);
      if (json.startsWith('{"$claim"')) continue;
      if (isRelative(json) ? type === undefined || (type.isTime && type.name !== 'duration') : fits(json, type)) {
        continue;
      }
      throw invalid(`"set" gives ${shown(name)} a value that does not fit its type ${type!.name}.`);
    }
  }
}

/** Whether two fields are the same, or one lies inside the other. */
export function overlap(a: string, b: string): boolean {
  return a === b || a.startsWith(`${b}.`) || b.startsWith(`${a}.`);
}

function treeOf(fields: readonly string[]): Members {
  const tree: Members = new Map();
  for (const path of fields.map(Path.of)) {
    let members = tree;
    for (const part of path.parts.slice(0, -1)) {
      if (!members.has(part)) members.set(part, new Map());
      members = members.get(part) as Members;
    }
    members.set(path.parts.at(-1)!, path);
  }
  return tree;
}

function checkSetting(name: string, json: string): void {
  Path.of(name);
  if (isRelative(json)) relativeMs(json, 0);
  else if (/^[[{]/.test(withClaims(json, () => '0')) || /^"\$?\{.*\}"$/.test(json)) {
    throw invalid(
      `"set" must give ${shown(name)} a text, a number, a boolean, null, { $claim: NAME } or { $now: 0s }.`,
    );
  }
}

/** Programs disagree on which of two members with one name counts, so a written object has each name once. */
function uniqueMembers(object: string): [name: string, json: string][] {
  const members = membersOf(object);
  if (new Map(members).size < members.length) throw misfit('An object has the same name twice.');
  return members;
}

function checkTypes(field: string, json: string, types: FieldTypes | undefined): void {
  // A longer path has no type, and a look-up would copy it for each field below it.
  const type = field.length > pathLengthMax ? undefined : types?.get(field);
  if (json.startsWith('"') && json.includes('\\u')) checkText(field, JSON.parse(json) as string);
  // A type applies to the items of an array, but a column with a fixed type holds no array.
  const takesArray = type?.fixed === undefined || field.includes('.');
  if (json.startsWith('[') && takesArray) for (const item of itemsOf(json)) checkTypes(field, item, types);
  else if (!fits(json, type)) throw misfit(`${shown(field)} must fit the type ${type!.name}.`);
  else if (json.startsWith('{')) {
    for (const [name, value] of uniqueMembers(json)) {
      checkText(field, name);
      checkTypes(`${field}.${name}`, value, types);
    }
  }
}

/** Refuses a text that SQL cannot hold. */
function checkText(field: string, text: string): void {
  if (!oddCharacter.test(text)) return;
  const odd = text.includes('\0') ? 'the character NUL' : 'half of a surrogate pair. Cut texts between characters';
  throw misfit(`${shown(field)} must not have ${odd}.`);
}

function fits(json: string, type: FieldType | undefined): boolean {
  return type === undefined || json === 'null' || type.fitted(json) !== undefined;
}

/** Returns the time as a number if the field's type counts from 1970, and else in ISO 8601. */
function timeJson(timeMs: number, type: FieldType | undefined): string {
  if (type?.name === 'date') return JSON.stringify(new Date(timeMs).toISOString().split('T')[0]);
  const digits = type && epochDigits.get(type.name);
  if (digits === undefined) return JSON.stringify(new Date(timeMs));
  return String((BigInt(timeMs) * 10n ** BigInt(digits)) / 1_000n);
}

function misfit(detail: string): BitacoraError {
  return new BitacoraError('value_mismatch', `${detail} Nothing was written.`);
}
