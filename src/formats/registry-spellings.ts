import { BitacoraError } from '../runtime/errors.ts';
import { apicurioCodec, apicurioFramingBytes, apicurioIdIn } from './apicurio.ts';
import type { Codec } from './codec.ts';
import { latestOf, pathOf } from './registry/paths.ts';
import { isAbsent, type SchemaRegistry } from './registry.ts';
import { framed } from './schema-id.ts';
import type { Spelling, Spellings } from './spelling.ts';
import type { UsedSchemas } from './used-schemas.ts';

export interface RegistrySpellingsOptions {
  readonly subject: string;
  readonly registry: SchemaRegistry;
  readonly isAuto: boolean;
  readonly dialect?: string | undefined;
}

/**
 * With the format `auto`, the node stops fetching key schemas after this many have turned out not to exist. The limit is needed because binary keys may
 * each look like a different schema id by chance.
 */
const absentMax = 200;

/** The spellings of keys that were written with the schemas of a registry. Each schema is one spelling. */
export class RegistrySpellings implements Spellings {
  onChange: (() => void) | undefined;
  readonly takesText: boolean;
  readonly #options: RegistrySpellingsOptions;
  readonly #schemas: UsedSchemas;
  /**
   * Caches the key decoder (`Spelling`) of each schema. The map's key is the *framing*: the magic byte and schema id with which a key begins, as a Latin-1
   * string. The empty string stands for keys without such a prefix.
   */
  readonly #found = new Map<string, Spelling>();
  readonly #absent = new Set<string>();

  constructor(options: RegistrySpellingsOptions, schemas: UsedSchemas) {
    this.#options = options;
    this.#schemas = schemas;
    this.takesText = options.isAuto;
    schemas.onChange(() => {
      this.#found.clear();
      this.#absent.clear();
      this.onChange?.();
    });
  }

  /** Whether any key that does not begin with a schema id has been read with the subject's latest schema. */
  get hasUnframed(): boolean {
    return this.#found.has('');
  }

  of(key: Buffer): Spelling | 'unknown' | undefined {
    const { isAuto, registry } = this.#options;
    if (isAuto && key[0]! > 1) return undefined;
    const framing = framingOf(key, registry.apicurioId !== undefined);
    const spelling = this.#withFraming(framing);
    // If the registry lacks the id, treat the key as having no framing. It may only look framed, for example if its first field is the number 0.
    const isUnframed = spelling === undefined && !isAuto && isAbsent(this.#schemas.known(this.#pathOf(framing)));
    return isUnframed ? this.#withFraming('') : spelling;
  }

  #withFraming(framing: string): Spelling | 'unknown' | undefined {
    const { isAuto } = this.#options;
    const found = this.#found.get(framing);
    if (found !== undefined || (isAuto && framing === '')) return found;
    const answer = this.#schemas.known(this.#pathOf(framing));
    if ('codec' in answer) {
      const codec = (this.#options.dialect !== undefined && answer.codec.forConnect?.()) || answer.codec;
      const own = framing.length === apicurioFramingBytes ? apicurioCodec(codec, answer.type, {}) : codec;
      this.#found.set(framing, spellingOf(own, framing.length));
      if (this.#absent.delete(framing) || this.#absent.size >= absentMax) this.onChange?.();
      return this.#found.get(framing);
    }
    const isFull = this.#absent.size >= absentMax;
    if ((isFull && isAuto) || this.#absent.has(framing)) return undefined;
    if (!answer.isFinal) return 'unknown';
    if (!isFull) this.#absent.add(framing);
    return undefined;
  }

  async prepare(key: Buffer): Promise<void> {
    const { isAuto, registry } = this.#options;
    let answer = await registry.find(this.#pathOf(key.toString('latin1')));
    if (!isAuto && isAbsent(answer)) answer = await registry.find(this.#pathOf(''));
    if ('problem' in answer && !answer.isFinal) throw new BitacoraError('schema_unavailable', answer.problem);
  }

  #pathOf(latin1: string): string {
    const { subject, registry } = this.#options;
    const name = framed(Buffer.from(latin1, 'latin1'), registry.apicurioId)?.schema;
    return name === undefined ? latestOf(subject) : pathOf(name, subject);
  }
}

function framingOf(key: Buffer, isApicurio: boolean): string {
  if (isApicurio && apicurioIdIn(key) !== undefined) return key.toString('latin1', 0, apicurioFramingBytes);
  const length =
    key[0] === 0 && key.length >= 5 && key.readInt32BE(1) > 0 ? 5 : key[0] === 1 && key.length >= 17 ? 17 : 0;
  return key.toString('latin1', 0, length);
}

export function spellingOf(codec: Codec, framingBytes: number): Spelling {
  return {
    read: (key) => codec.comparable?.(key.subarray(framingBytes)) ?? codec.read(key.subarray(framingBytes)),
    write: (json, like, isStrict) => {
      const name = codec.nameOf?.(like.subarray(framingBytes));
      return Buffer.concat([
        like.subarray(0, framingBytes),
        codec.write(json, { name, key: isStrict ? 'strict' : 'loose' }),
      ]);
    },
  };
}
