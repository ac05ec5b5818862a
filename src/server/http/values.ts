import type { Encoded, Form } from '../../formats/format.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { GivenKey, HeaderList } from '../../table/table.ts';
import type { ClientTable } from '../tables.ts';

export type ValueTable = Pick<ClientTable, 'format' | 'likenessOf'>;

/** The bytes to store under the key. `recordName`: the type that the client has named. */
export function valueBytes(
  table: ValueTable,
  key: GivenKey,
  { text, form, recordName }: { readonly text: Buffer; readonly form: Form; readonly recordName?: string | undefined },
): Encoded | Promise<Encoded> {
  const { value, deletions } = table.format;
  // The table refuses the write.
  if (deletions !== undefined) return text;
  if (recordName !== undefined && value.jsonOf === undefined) throw noRecordNames();
  if (!value.followsStored) return value.bytesOf(text, form);
  return table
    .likenessOf(key)
    .then(({ stored, others }) => value.bytesOf(text, form, { stored, others, name: recordName }));
}

/** The client's headers, and those that name the schemas of the key and the value, where the table's producers write such. */
export function recordHeaders(
  table: ValueTable,
  key: GivenKey,
  value: Encoded | null,
  given: HeaderList | undefined,
): HeaderList | undefined | Promise<HeaderList | undefined> {
  const headers = value?.headers === undefined ? given : replaced(given, value.headers);
  const ofKey = 'text' in key ? table.format.key.keyHeaders?.(() => table.likenessOf(key)) : undefined;
  return ofKey === undefined ? headers : ofKey.then((added) => replaced(headers, added));
}

function replaced(headers: HeaderList | undefined, added: HeaderList): HeaderList | undefined {
  if (added.length === 0) return headers;
  return [...(headers ?? []).filter(([name]) => !added.some(([other]) => other === name)), ...added];
}

export function noRecordNames(): BitacoraError {
  return new BitacoraError(
    'parameter_invalid',
    '"recordName" is for values that the node encodes with a schema of the registry.',
  );
}
