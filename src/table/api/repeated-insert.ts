import { awaitSchema, DocumentReader } from '../../formats/documents/documents.ts';
import { Path } from '../../formats/documents/path.ts';
import type { Bytes } from '../../formats/format.ts';
import { membersOf } from '../../formats/json/text.ts';
import { Filter } from '../../query/filter.ts';
import { personalClaims } from '../../query/write-rule.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { local, timed } from '../consistency.ts';
import type { Row } from '../keys/row.ts';
import type { Version } from '../protocol/operation.ts';
import type { Rights } from '../rights.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';

/** An insert whose key has a record already. The table must have the schema of the unwritten value. */
interface Repetition {
  readonly row: Row;
  /** The key's last record, as its owner knows it. */
  readonly last: Version;
  /** The row that the insert would have written, as JSON and as bytes. */
  readonly json: string;
  readonly unwritten: Bytes;
}

/**
 * Rejects with `idempotency_key_reused` unless the key's row belongs, or last belonged, to the insert's claims. A row
 * that has left the view for another reason, such as its status, still makes the insert a retry. It also rejects if
 * the row is deleted, and the log no longer tells whose it was.
 */
export async function checkRepetition(rights: Rights, repetition: Repetition): Promise<void> {
  const { table, readable: view } = rights;
  const { format } = table;
  const { json, unwritten } = repetition;
  const { key } = repetition.row;
  const claimed = view.declaration!.where.owning.filter((field) => mayDiffer(view, field));
  const owning = owningFields(table, view);
  if (claimed.length + owning.length === 0) return;
  const found = (await table.stored(key)) ?? (await valueInLog(rights, repetition));
  if (found === undefined) {
    const detail =
      'You have used this Idempotency-Key for a row that was deleted since. Nothing was written. If this is a retry, the first insert has succeeded. For another row, send a new key.';
    throw new BitacoraError('idempotency_key_reused', detail);
  }
  await awaitSchema(format.value, found);
  const differs = (path: Path): boolean => {
    const filter = Filter.equal([path], [path.parts.reduce(memberOf, json)]).typed(format.value.types);
    const matches = (value: Bytes): boolean => {
      const document = new DocumentReader(format.value).ofRow(key, value);
      return typeof document !== 'string' && filter.matches(document, filter.rowOf(format, key, value));
    };
    return matches(unwritten) && !matches(found);
  };
  const fields = view.hasValue(format, key, found) === true ? owning : [...claimed, ...owning];
  if (!fields.map(Path.of).some(differs)) return;
  throw new BitacoraError(
    'idempotency_key_reused',
    'You have used this Idempotency-Key for a row that belongs to other claims, such as another company. Nothing was written. The first insert is stored, so do not send a retry under a new key. For another row, send a new key.',
  );
}

/** Returns the last value of a row that is deleted, or that this node has not read yet. */
async function valueInLog({ table, user }: Rights, { row, last }: Repetition): Promise<Bytes | undefined> {
  const { log: allowance } = table.working;
  // More than half of a user's share keeps that user to one search in the pool, and leaves room for another's.
  const bytes = 0.4 * allowance.poolBytes;
  const search = allowance.run(
    timed(local, table).deadline,
    async (fits) => (fits(bytes) ? { record: await table.history.lastValue(row, last) } : undefined),
    user,
  );
  const { record } = await search.catch((error: unknown) => {
    if (!hasCode(error, 'query_too_slow')) throw error;
    const detail =
      'You have used this Idempotency-Key before, and the node is too busy to look up its row. Try again with the same key.';
    throw new BitacoraError('too_many_log_queries', detail);
  });
  return record && { latin1: record.value!.toString('latin1'), contentType: record.contentType };
}

/**
 * Lists the fields by which an insert permanently assigns its row to a company. They are needed because a user in
 * several companies may see the rows of all of them in one view. Any claim in `set` may name the company, unless it
 * is personal and no view tests it. That may refuse a retry, which is better than losing a row.
 */
function owningFields(table: Table, view: View): string[] {
  const { rules, where } = view.declaration!;
  const { insert, update } = rules;
  const shownBy = [...table.views.values()].flatMap((each) => each.where.owning);
  const mayOwn = (field: string): boolean => shownBy.includes(field) || !personalClaims.has(insert!.claimSetIn(field));
  return [
    ...insert!.fields.filter((field) => where.pinned.includes(field)),
    ...insert!.claimsSet.filter((field) => mayDiffer(view, field) && mayOwn(field)),
  ].filter((field) => !update?.fields.includes(field) && !update?.set.has(field));
}

/** Whether two inserts with one key can differ in the field. A field set from `sub` cannot: `sub` decides the key. */
function mayDiffer(view: View, field: string): boolean {
  return view.declaration!.rules.insert!.claimSetIn(field) !== 'sub';
}

function memberOf(json: string, name: string): string {
  return (json.startsWith('{') ? new Map(membersOf(json)).get(name) : undefined) ?? 'null';
}
