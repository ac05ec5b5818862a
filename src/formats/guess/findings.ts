import type { EncodingName } from '../encodings/encodings.ts';
import type { FileFormatName } from '../schema-files/schema-files.ts';

/**
 * The guess sorts each key and value into one of these kinds. A `scalar`, such as `42`, can be read both as JSON and as
 * text.
 */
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
  /** Whether the schema's id is in a record header, instead of in the bytes. */
  readonly isNamedInHeader?: boolean;
  /** Tells the user why the bytes cannot be decoded or may be of another kind, and what to do. */
  readonly problem?: string | undefined;
}

/**
 * Whether the sample is still unrecognized: it is binary, or its first bytes look like the id of a schema that cannot
 * decode it.
 */
export function isUnread({ kind, isNamedInHeader }: Finding): boolean {
  return kind === 'binary' || (kind === 'unknown schema' && !isNamedInHeader);
}
