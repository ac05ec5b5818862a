import { attempt, type Codec } from './codec.ts';
import type { ProtobufCodec } from './protobuf/codec.ts';
import { latestOf, versionOf } from './registry/paths.ts';
import type { Answer, Schema, SchemaRegistry } from './registry.ts';
import { type Spelling, spellingOf } from './spelling.ts';
import type { UsedSchemas } from './used-schemas.ts';

/** A key is tried with at most this many versions, because a key that fits none costs a request for each. */
const versionsMax = 32;
/** The message indexes by which Confluent's framing selects the first message of a .proto file. */
export const firstMessage = Buffer.of(0);

/** The version of the subject with which a key is read. */
export interface KeyVersion {
  readonly path: string;
  /** The key's bytes in the form that the schema's codec takes. */
  readonly data: Buffer;
  /** The schema, or undefined if the registry has not returned it. */
  readonly schema?: Schema | undefined;
}

/**
 * Finds the schema of a key that has no framing, because a header names its schema. That header is of no use here:
 * Kafka tells keys apart by their bytes alone, and a tombstone may lack it. So a key is read with the newest version of
 * its subject that it fits.
 */
export class UnframedKeys {
  readonly #subject: string;
  readonly #registry: SchemaRegistry;
  readonly #schemas: UsedSchemas;
  readonly #codecOf: (schema: Schema) => Codec;
  /** The spelling of each version, by its path. */
  readonly #spellings = new Map<string, Spelling>();

  constructor(subject: string, registry: SchemaRegistry, schemas: UsedSchemas, codecOf: (schema: Schema) => Codec) {
    this.#subject = subject;
    this.#registry = registry;
    this.#schemas = schemas;
    this.#codecOf = codecOf;
    schemas.onChange(() => this.#spellings.clear());
  }

  /** Whether any key has been tried with the subject's latest schema. */
  get areInUse(): boolean {
    return this.#spellings.size > 0;
  }

  /**
   * Returns the newest version that the key fits, or the latest one if it fits none. If a version has to be fetched
   * first, the result has its path and no schema.
   */
  versionOf(key: Buffer): KeyVersion {
    const latestPath = latestOf(this.#subject);
    const latest = this.#schemas.known(latestPath);
    if ('problem' in latest) return { path: latestPath, data: key };
    const { subjectVersion = 1 } = latest;
    for (let age = 0; age < Math.min(subjectVersion, versionsMax); age += 1) {
      const path = age === 0 ? latestPath : versionOf(this.#subject, subjectVersion - age);
      const schema = this.#schemas.known(path);
      if ('problem' in schema) {
        if (schema.isFinal) continue;
        return { path, data: key };
      }
      const spelling = this.spellingOf(path, schema);
      if (attempt(() => spelling.read(key)) === undefined) continue;
      return { path, schema, data: schema.type === 'PROTOBUF' ? Buffer.concat([firstMessage, key]) : key };
    }
    return { path: latestPath, schema: latest, data: key };
  }

  /**
   * Fetches the versions that `versionOf` needs for the key, and returns the registry's last answer. The result is a
   * promise only if the registry must be asked. Never rejects.
   */
  prepare(key: Buffer): Answer | Promise<Answer> {
    const { path } = this.versionOf(key);
    const answer = this.#registry.find(path);
    if (!(answer instanceof Promise)) return answer;
    return answer.then((found) => (this.versionOf(key).path === path ? found : this.prepare(key)));
  }

  spellingOf(path: string, schema: Schema): Spelling {
    const known = this.#spellings.get(path);
    if (known !== undefined) return known;
    const codec = this.#codecOf(schema);
    const own = schema.type === 'PROTOBUF' ? inProtobuf(codec as ProtobufCodec) : spellingOf(codec, 0);
    const latest = this.#spellings.get(latestOf(this.#subject)) ?? own;
    // A new key is always written with the latest schema, so that its bytes fit the header that was chosen for it. Only
    // look-ups leave `isStrict` out, and they need the bytes of this version.
    const spelling: Spelling = {
      read: own.read,
      write: (json, like, isStrict) => (isStrict === undefined ? own : latest).write(json, like, isStrict),
    };
    this.#spellings.set(path, spelling);
    return spelling;
  }
}

/** Protobuf's bytes do not tell one message from another, so no key fits a file that has several at its top level. */
function inProtobuf(codec: ProtobufCodec): Spelling {
  const [first = '', ...others] = codec.names ?? [];
  const message = first !== '' && others.every((name) => name.startsWith(`${first}.`)) ? codec.only(first) : undefined;
  const required = (): Codec => {
    if (message === undefined) throw new Error('its schema has several messages, and only its header names one');
    return message;
  };
  return {
    read: (key) => required().comparable!(key),
    // The whole codec writes, because it refuses a schema whose rules encrypt fields.
    write: (json, _like, isStrict) =>
      codec
        .write(json, { name: required().names![0], key: isStrict ? 'strict' : 'loose' })
        .subarray(firstMessage.length),
  };
}
