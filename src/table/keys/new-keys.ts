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

/** Spells the keys that a table does not have yet. */
export class NewKeys {
  readonly #options: NewKeysOptions;

  constructor(options: NewKeysOptions) {
    this.#options = options;
  }

  /** What the format makes of the text without regard to the table. */
  encoded(text: Buffer): Promise<Buffer | BitacoraError> {
    return errorAsAnswer(() => this.#options.format.key.bytesOf(text, 'text'));
  }

  /** A key to spell new ones like: the newest, or one of the client's own, since those of others must not change what it gets. */
  example(view: View): Buffer | undefined {
    const { index, values, store, clock } = this.#options;
    // With SHARD, only other nodes may have keys.
    if (!view.isPrivate) return index.example ?? (store.size.values === 0 ? values.example : undefined);
    for (const prefix of store.isOrdered ? (view.granted ?? []) : []) {
      const [key] = store.scan({ prefix, limit: 1, keysOnly: true }, clock.nowMs()).entries[0] ?? [];
      if (key !== undefined && values.mayHaveValue(key) && !index.isSuperseded(key)) return key;
    }
    return undefined;
  }

  /**
   * As the example is written, or else as the format does it, or else like any key or as a prefix of the client begins. undefined: none of these is
   * within the view. Rejects with `parameter_invalid` or `schema_unavailable`.
   */
  async spell(text: Buffer, view: View): Promise<Buffer | undefined> {
    const { values, format } = this.#options;
    const example = this.example(view);
    const encoded = await this.encoded(text);
    // These bytes name their schema themselves.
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
    // Whether Connect's format takes a text depends on the keys of others.
    if (like === undefined && encoded instanceof BitacoraError && format.names.key !== 'connect') throw encoded;
    return undefined;
  }

  /** A refusal shows what the keys of the table look like. */
  orThrow(key: Buffer | BitacoraError): Buffer {
    const { values, index } = this.#options;
    if (Buffer.isBuffer(key)) return key;
    // The keys of the table show that the text is none, even if the registry has no schema for new ones.
    if (key.code === 'schema_unavailable' && index.example !== undefined)
      throw values.refusal("The key does not fit the schema of the table's keys.");
    throw key.code === 'parameter_invalid' ? values.refusal(key.detail) : key;
  }
}
