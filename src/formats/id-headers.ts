import { apicurioIdIn } from './apicurio.ts';
import type { Part } from './codec.ts';

/*
 * Handles the headers that name a schema: Apicurio's, and Confluent's for a key. The store keeps only the content type
 * beside a value, so the headers become parameters of the content type: `;apicurio-value="globalId=7,encoding=BINARY"`,
 * `;apicurio-key="globalId=6"` and `;key-schema-id=BASE64URL`.
 */

export type IdHeaders = readonly (readonly [name: string, value: Buffer])[];

export type ApicurioId = 'globalId' | 'contentId';

/** The headers that hold text. `msgType` names a Java class. */
const textFields = ['encoding', 'msgType'] as const;
/**
 * The header with the short name of a Protobuf message. Keys and values use the same header name. If both have one, the
 * value's comes last.
 */
const messageField = 'protobuf.type';
/** The headers that hold a schema id. The content id comes first, because Apicurio's deserializers prefer it. */
const idFields = ['contentId', 'globalId'] as const;

/**
 * The values of Apicurio's headers for a key or a value, by the end of the header's name. For example, `globalId` is
 * for `apicurio.value.globalId`.
 */
export type ApicurioFields = Readonly<
  Partial<Record<ApicurioId | (typeof textFields)[number] | typeof messageField, string>>
>;

const keyHeader = '__key_schema_id';
/** The names of all headers that `idParameters` reads begin with one of these. */
export const idHeaderPrefixes = [keyHeader, 'apicurio.'] as const;
const keyHeaderBytesMax = 96;
const fieldText = /^[\w.$]{1,255}$/;
const parameters = /;apicurio-(key|value)="[^"]*"|;key-schema-id=[\w-]*/g;
const patterns = {
  key: /;apicurio-key="((?:contentId|globalId)=[1-9]\d{0,9}(?:,[\w.]+=[\w.$]+)*)"/,
  value: /;apicurio-value="((?:contentId|globalId)=[1-9]\d{0,9}(?:,[\w.]+=[\w.$]+)*)"/,
};
const nameOf = (part: Part, field: string) =>
  field === messageField ? `apicurio.${field}` : `apicurio.${part}.${field}`;
const namesOf = (part: Part, fields: readonly string[]) => fields.map((field) => [field, nameOf(part, field)] as const);
const headerNames = {
  key: { ids: namesOf('key', idFields), texts: namesOf('key', textFields) },
  value: { ids: namesOf('value', idFields), texts: namesOf('value', [...textFields, messageField]) },
};

/**
 * Encodes a record's schema headers as parameters for its content type. The result is empty for most records, which
 * have no such headers.
 */
export function idParameters(headers: ReadonlyMap<string, Buffer>): string {
  const key = headers.get(keyHeader);
  const confluent =
    key === undefined || key.length > keyHeaderBytesMax ? '' : `;key-schema-id=${key.toString('base64url')}`;
  return confluent + apicurioParameter(headers, 'key') + apicurioParameter(headers, 'value');
}

function apicurioParameter(headers: ReadonlyMap<string, Buffer>, part: Part): string {
  for (const [idField, idName] of headerNames[part].ids) {
    const bytes = headers.get(idName);
    const id = bytes?.length === 8 ? apicurioIdIn(Buffer.concat([Buffer.of(0), bytes])) : undefined;
    if (id === undefined) continue;
    let fields = `${idField}=${id}`;
    for (const [field, name] of headerNames[part].texts) {
      const text = headers.get(name)?.toString('latin1');
      if (text !== undefined && fieldText.test(text)) fields += `,${field}=${text}`;
    }
    return `;apicurio-${part}="${fields}"`;
  }
  return '';
}

export function withoutIdParameters(contentType: string): string {
  return contentType.replace(parameters, '');
}

/**
 * Returns a record's Apicurio headers, or undefined if it had none. The store keeps no headers, so `idParameters` has
 * packed them into the stored content type.
 */
export function apicurioFields(contentType: string | undefined, part: Part): ApicurioFields | undefined {
  const fields = contentType === undefined ? undefined : patterns[part].exec(contentType)?.[1];
  return fields === undefined ? undefined : Object.fromEntries(fields.split(',').map((field) => field.split('=')));
}

export function apicurioName({ contentId, globalId }: ApicurioFields): { id: number; apicurio: ApicurioId } {
  return { id: Number(contentId ?? globalId), apicurio: contentId === undefined ? 'globalId' : 'contentId' };
}

/**
 * Returns a record's header `__key_schema_id`, or undefined if it had none. The store keeps no headers, so
 * `idParameters` has packed this header into the stored content type.
 */
export function keySchemaIdIn(contentType: string | undefined): Buffer | undefined {
  const text = /;key-schema-id=([\w-]+)/.exec(contentType ?? '')?.[1];
  return text === undefined ? undefined : Buffer.from(text, 'base64url');
}

/** Restores the headers that `idParameters` has put into a content type. */
export function idHeadersIn(contentType: string | undefined, part: Part): IdHeaders {
  const confluent = part === 'key' ? keySchemaIdIn(contentType) : undefined;
  const headers = Object.entries(apicurioFields(contentType, part) ?? {}).map(([field, text]) => {
    const isId = (idFields as readonly string[]).includes(field);
    const bytes = isId ? Buffer.from(Number(text).toString(16).padStart(16, '0'), 'hex') : Buffer.from(text, 'latin1');
    return [nameOf(part, field), bytes] as const;
  });
  return confluent === undefined ? headers : [[keyHeader, confluent], ...headers];
}
