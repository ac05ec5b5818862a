import { apicurioIdIn } from './apicurio.ts';
import type { Part } from './codec.ts';

/*
 * Apicurio's headers, and Confluent's for a key. The store keeps one text beside a value, so they travel in the content type:
 * `;apicurio-value="globalId=7,encoding=BINARY"`, `;apicurio-key="globalId=6"` and `;key-schema-id=BASE64URL`.
 */

export type IdHeaders = readonly (readonly [name: string, value: Buffer])[];

export type ApicurioId = 'globalId' | 'contentId';

/** `msgType` is a class for Java. */
const textFields = ['encoding', 'msgType'] as const;
/** The short name of a Protobuf message. Keys and values share this header, and the value's comes last. */
const messageField = 'protobuf.type';
/** Apicurio's deserializers prefer the content id. */
const idFields = ['contentId', 'globalId'] as const;

/** What Apicurio's headers say of a key or value, by the ends of their names. */
export type ApicurioFields = Readonly<
  Partial<Record<ApicurioId | (typeof textFields)[number] | typeof messageField, string>>
>;

const keyHeader = '__key_schema_id';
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

/** The parameters for a record's headers. Most records have none. */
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

/** undefined: the record had no such headers. */
export function apicurioFields(contentType: string | undefined, part: Part): ApicurioFields | undefined {
  const fields = contentType === undefined ? undefined : patterns[part].exec(contentType)?.[1];
  return fields === undefined ? undefined : Object.fromEntries(fields.split(',').map((field) => field.split('=')));
}

export function apicurioName({ contentId, globalId }: ApicurioFields): { id: number; apicurio: ApicurioId } {
  return { id: Number(contentId ?? globalId), apicurio: contentId === undefined ? 'globalId' : 'contentId' };
}

/** The header `__key_schema_id`. */
export function keySchemaIdIn(contentType: string | undefined): Buffer | undefined {
  const text = /;key-schema-id=([\w-]+)/.exec(contentType ?? '')?.[1];
  return text === undefined ? undefined : Buffer.from(text, 'base64url');
}

/** The headers from which `idParameters` has made the content type. */
export function idHeadersIn(contentType: string | undefined, part: Part): IdHeaders {
  const confluent = part === 'key' ? keySchemaIdIn(contentType) : undefined;
  const headers = Object.entries(apicurioFields(contentType, part) ?? {}).map(([field, text]) => {
    const isId = (idFields as readonly string[]).includes(field);
    const bytes = isId ? Buffer.from(Number(text).toString(16).padStart(16, '0'), 'hex') : Buffer.from(text, 'latin1');
    return [nameOf(part, field), bytes] as const;
  });
  return confluent === undefined ? headers : [[keyHeader, confluent], ...headers];
}
