import type { EncodingName } from '../encodings/encodings.ts';
import type { FileFormatName } from '../files/schema-files.ts';

/** The guess sorts each key and value into one of these kinds. A `scalar`, such as `42`, can be read both as JSON and as text. */
export type Kind =
  | 'text'
  | 'scalar'
  | 'JSON'
  | 'int'
  | 'long'
  | EncodingName
  | FileFormatName
  | 'Connect'
  | 'Debezium'
  | 'Avro'
  | 'Protobuf'
  | 'JSON Schema'
  | 'unknown schema'
  | 'binary';

export interface Finding {
  readonly kind: Kind;
  /** Set if a header names the schema, and not the bytes. */
  readonly isNamedInHeader?: boolean;
  /** Tells the user why the bytes cannot be decoded or may be of another kind, and what to do. */
  readonly problem?: string | undefined;
}

/** Whether the bytes are neither text nor known to name a schema. */
export function isUnread({ kind, isNamedInHeader }: Finding): boolean {
  return kind === 'binary' || (kind === 'unknown schema' && !isNamedInHeader);
}
