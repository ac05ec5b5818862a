import type { KeyValues } from '../../formats/key-values.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { KeyIndex } from '../index/key-index.ts';
import type { Basics } from '../parts.ts';
import { errorAsAnswer } from '../slices.ts';
import type { View } from '../view.ts';

export interface NewKeysOptions extends Pick<Basics, 'format' | 'store' | 'clock'> {
  readonly values: KeyValues;
  readonly index: KeyIndex;
}

/** Chooses the bytes for keys that a table does not have yet. */
export class NewKeys {
  readonly #options: NewKeysOptions;

  constructor(options: NewKeysOptions) {
    this.#options = options;
  }

  /** Encodes the text by the format alone, without regard to the table's existing keys. */
  encoded(text: Buffer): Promise<Buffer | BitacoraError> {
    return errorAsAnswer(() => this.#options.format.key.bytesOf(text, 'text'));
  }

  /**
   * Returns the stored key whose encoding new keys copy, normally the newest key. For a private view, it is one of the client's own keys,
   * because other clients' keys must not affect the result.
   */
  example(view: View): Buffer | undefined {
    const { index, values, store, clock } = this.#options;
    // With SHARD, this node may have no keys, so it falls back on an example that it has seen from another node.
    if (!view.isPrivate) return index.example ?? (store.size.values === 0 ? values.example : undefined);
    for (const prefix of store.isOrdered ? (view.granted ?? []) : []) {
      const [key] = store.scan({ prefix, limit: 1, keysOnly: true }, clock.nowMs()).entries[0] ?? [];
      if (key !== undefined && values.mayHaveValue(key) && !index.isSuperseded(key)) return key;
    }
    return undefined;
  }

  /**
   * Chooses the bytes of a new key. It first tries to encode the text like the example key, and then by the format alone. Last, it tries the encoding of
   * any stored key or, for a private view, of one of the client's prefixes. Returns undefined if no result is within the view. Rejects with
   * `parameter_invalid` or `schema_unavailable`.
   */
  async spell(text: Buffer, view: View): Promise<Buffer | undefined> {
    const { values, format } = this.#options;
    const example = this.example(view);
    const encoded = await this.encoded(text);
    // A text that begins with byte 0 or 1 is already encoded, and names its own schema.
    const isFramed = encoded === text && text[0]! < 2;
    const like = example && !isFramed ? values.spell(text, example, false) : undefined;
    if (!view.isPrivate) {
      const isUnfit = encoded instanceof BitacoraError && encoded.code === 'parameter_invalid' && !isFramed;
      return like ?? (isUnfit ? values.spellLikeAny(text) : undefined) ?? this.orThrow(encoded);
    }
    const own = [like, encoded].find((key) => Buffer.isBuffer(key) && view.grants(key));
    if (own !== undefined) return own as Buffer;
    for (const prefix of isFramed ? [] : (view.granted ?? [])) {
      if (prefix[0]! < 2) await values.prepare(prefix);
      const key = values.spellWith(text, prefix);
      if (key !== undefined) return key;
    }
    // With the format `connect`, the encoding error is not thrown. It depends on the keys of other clients, and so could reveal something about them.
    if (like === undefined && encoded instanceof BitacoraError && format.names.key !== 'connect') throw encoded;
    return undefined;
  }

  /** Returns the key, or throws its error. The error for an invalid key shows what the table's keys look like. */
  orThrow(key: Buffer | BitacoraError): Buffer {
    const { values, index } = this.#options;
    if (Buffer.isBuffer(key)) return key;
    // The registry has no schema for new keys, but the text did not fit the schema of the stored keys either. So report an invalid key, not a missing schema.
    if (key.code === 'schema_unavailable' && index.example !== undefined)
      throw values.refusal("The key does not fit the schema of the table's keys.");
    throw key.code === 'parameter_invalid' ? values.refusal(key.detail) : key;
  }
}
