import { DocumentReader } from '../../formats/documents/documents.ts';
import { Path } from '../../formats/documents/path.ts';
import type { Bytes } from '../../formats/format.ts';
import { membersOf } from '../../formats/json/text.ts';
import { Filter } from '../../query/filter.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';

/** These standard claims describe a person or a login. They name no company, and may change before a retry. */
const personalClaims = new Set([
  ...['name', 'given_name', 'middle_name', 'family_name', 'nickname', 'preferred_username', 'picture'],
  ...['email', 'email_verified', 'phone_number', 'locale', 'zoneinfo', 'updated_at'],
  ...['iat', 'nbf', 'exp', 'jti', 'sid', 'auth_time', 'acr'],
]);

/** An insert whose key has a row already. The table must have the schemas of both values. */
interface Repetition {
  readonly key: Buffer;
  /** The row that the insert would have written, as JSON and as bytes. */
  readonly json: string;
  readonly unwritten: Bytes;
  readonly found: Bytes;
}

/**
 * Throws `idempotency_key_reused` if the key's row belongs to other claims than the insert's row would. A row that has
 * left the view for another reason, such as its status, still makes the insert a retry.
 */
export function checkRepetition(table: Table, view: View, { key, json, unwritten, found }: Repetition): void {
  const { format } = table;
  const differs = (path: Path): boolean => {
    const filter = Filter.equal([path], [path.parts.reduce(memberOf, json)]).typed(format.value.types);
    const matches = (value: Bytes): boolean => {
      const document = new DocumentReader(format.value).of(value);
      return typeof document !== 'string' && filter.matches(document, filter.rowOf(format, key, value));
    };
    return matches(unwritten) && !matches(found);
  };
  const excluding = view.hasValue(format, key, found) === true ? [] : view.claimedFields;
  // The key follows from `sub`, so the first insert had the same one, whoever has the row now.
  const fields = [...excluding, ...owningFields(table, view)].filter((field) => claimSetIn(view, field) !== 'sub');
  if (!fields.map(Path.of).some(differs)) return;
  throw new BitacoraError(
    'idempotency_key_reused',
    'You have used this Idempotency-Key for a row that belongs to other claims, such as another company. Nothing was written. Send a new key for each row.',
  );
}

/**
 * Lists the fields by which an insert gives its row to a company for good. A user in several companies may see the rows
 * of all in one view. A personal claim counts only if a view tests its field.
 */
function owningFields(table: Table, view: View): string[] {
  const { rules, where } = view.declaration!;
  const { insert, update } = rules;
  const isTested = (field: string): boolean => [...table.views.values()].some(({ claimed }) => claimed.includes(field));
  const given = [
    ...insert!.fields.filter((field) => where.pinned.includes(field)),
    ...insert!.claimsSet.filter((field) => isTested(field) || !personalClaims.has(claimSetIn(view, field)!)),
  ];
  return given.filter((field) => !update?.fields.includes(field) && !update?.set.has(field));
}

/** Returns the name of the claim that an insert writes to the field, if there is one. */
function claimSetIn(view: View, field: string): string | undefined {
  return JSON.parse(view.declaration!.rules.insert!.set.get(field) ?? 'null')?.$claim;
}

function memberOf(json: string, name: string): string {
  return (json.startsWith('{') ? new Map(membersOf(json)).get(name) : undefined) ?? 'null';
}
