import type { Codec } from '../codec.ts';

/** A type that a schema file declares. */
export interface Declaration {
  readonly language: 'avro' | 'protobuf';
  /** The path of the file within the folder, with slashes. */
  readonly file: string;
  /** The full name of the type. An Avro schema such as `"string"` has none. */
  readonly name: string | undefined;
  /**
   * Returns the codec, and texts that identify all schemas that it needs. Throws if one of them is missing or invalid.
   */
  compile(): { readonly codec: Codec; readonly texts: readonly string[] };
}

export interface SchemaFile {
  /** The absolute path. */
  readonly path: string;
  /** The path within the folder, with slashes. */
  readonly name: string;
  readonly bytes: Buffer;
}

/** A callback for each file that cannot be parsed. */
export type OnBroken = (file: SchemaFile, error: unknown) => void;
