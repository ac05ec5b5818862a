import { apicurioFramingBytes, apicurioIdIn } from './apicurio.ts';
import {
  type ApicurioId,
  apicurioFields,
  type IdHeaders,
  idHeadersIn,
  idParameters,
  withoutIdParameters,
} from './id-headers.ts';

/** Where a value says by which schema it was written. */
export interface SchemaName {
  readonly id?: number;
  readonly guid?: string;
  /** Set if `id` is one of Apicurio's own. */
  readonly apicurio?: ApicurioId;
}

export interface Framed {
  readonly schema: SchemaName;
  /** What follows the schema's name: a Protobuf message has its indexes here. */
  readonly data: Buffer;
}

/** A record's header that names the schema of its value, in place of framing (Confluent's `HeaderSchemaIdSerializer`). */
export const schemaHeader = '__value_schema_id';
/** Room for a GUID and for the indexes of a deeply nested Protobuf message. */
const headerBytesMax = 96;
/** A byte and a GUID. */
export const framingBytesMax = 17;
const parameter = ';schema-id=';

/** The store keeps one text beside a value, so the schema's name travels in the content type, as a parameter. */
export function withSchemaId(
  contentType: string | undefined,
  headers: ReadonlyMap<string, Buffer>,
): string | undefined {
  const header = headers.get(schemaHeader);
  const own = header === undefined || header.length > headerBytesMax ? '' : parameter + header.toString('base64url');
  const added = idParameters(headers) + own;
  return added === '' ? contentType : (contentType ?? 'application/octet-stream') + added;
}

/** The headers that `withSchemaId` put into the content type. */
export function schemaHeadersIn(contentType: string | undefined): IdHeaders {
  if (!contentType?.includes(';')) return [];
  const own = confluentHeaderIn(contentType);
  const others = [...idHeadersIn(contentType, 'key'), ...idHeadersIn(contentType, 'value')];
  return own === undefined ? others : [...others, [schemaHeader, own]];
}

/** The header, of Confluent or Apicurio, that has the id of the value's schema. */
export function schemaIdIn(contentType: string | undefined): Buffer | undefined {
  const isApicurio = apicurioFields(contentType, 'value') !== undefined;
  return isApicurio ? idHeadersIn(contentType, 'value')[0]![1] : confluentHeaderIn(contentType);
}

export function confluentHeaderIn(contentType: string | undefined): Buffer | undefined {
  const at = contentType?.lastIndexOf(parameter) ?? -1;
  return at < 0 ? undefined : Buffer.from(contentType!.slice(at + parameter.length), 'base64url');
}

/** The content type as it was before `withSchemaId`. */
export function withoutSchemaId(contentType: string): string {
  const at = contentType.lastIndexOf(parameter);
  return withoutIdParameters(at < 0 ? contentType : contentType.slice(0, at));
}

/**
 * Reads Confluent's framing: byte 0 and an id of 4 bytes, or byte 1 and a GUID of 16 bytes. With `apicurio`, also byte 0 and such an id of
 * 8 bytes. undefined: there is none.
 */
export function framed(bytes: Buffer, apicurio?: ApicurioId): Framed | undefined {
  const longId = apicurio && apicurioIdIn(bytes);
  if (longId !== undefined)
    return { schema: { id: longId, apicurio: apicurio! }, data: bytes.subarray(apicurioFramingBytes) };
  if (bytes[0] === 0 && bytes.length >= 5) {
    const id = bytes.readInt32BE(1);
    return id > 0 ? { schema: { id }, data: bytes.subarray(5) } : undefined;
  }
  if (bytes[0] !== 1 || bytes.length < 17) return undefined;
  const guid = bytes.toString('hex', 1, 17).replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
  return { schema: { guid }, data: bytes.subarray(17) };
}

/** What `framed` reads. */
export function framingOf({ id, guid }: { readonly id: number | undefined; readonly guid?: string }): Buffer {
  if (id === undefined) return Buffer.from(`01${guid!.replaceAll('-', '')}`, 'hex');
  const head = Buffer.alloc(5);
  head.writeInt32BE(id, 1);
  return head;
}
