import type { Part } from '../codec.ts';
import type { EncodingName } from '../encodings/encodings.ts';
import type { SchemaRegistry } from '../registry.ts';
import type { FileFormatName, SchemaFiles } from '../schema-files/schema-files.ts';

/** Says where the samples come from, and where their schemas may be. */
export interface Source {
  readonly topic: string;
  readonly part: Part;
  readonly registry: SchemaRegistry | undefined;
  readonly schemaFiles?: SchemaFiles | undefined;
}

export const registryWithinMs = 10_000;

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
  /** Whether the bytes name no schema, and fit the latest one of the topic's subject. */
  readonly isUnframed?: boolean;
  /** Tells the user why the bytes cannot be decoded or may be of another kind, and what to do. */
  readonly problem?: string | undefined;
}

/** Spells the choice of a format for a note, both as a setting and as a flag. */
export function choosing({ topic, part }: Pick<Source, 'topic' | 'part'>, format: string): string {
  return `"${part}Format: ${format}" (--${part}-format ${topic}:${format})`;
}

/**
 * Whether the sample is still unrecognized: it is binary, or its first bytes look like the id of a schema that cannot
 * decode it.
 */
export function isUnread({ kind, isNamedInHeader }: Finding): boolean {
  return kind === 'binary' || (kind === 'unknown schema' && !isNamedInHeader);
}
