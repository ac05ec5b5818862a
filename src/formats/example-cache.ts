/** Keys below this length are not cached, because parsing them is almost as fast as a cache look-up. */
const longBytes = 256;
const examplesMax = 4;

/**
 * Caches the parsed form of the last few long example keys. An example is a stored key whose layout, such as its order
 * of fields, is copied when a new key is encoded. Without the cache, each new key would cause its example to be parsed
 * again.
 */
export class ExampleCache<Parsed> {
  #known: { readonly example: Buffer; readonly parsed: Parsed }[] = [];

  get(example: Buffer, parse: () => Parsed): Parsed {
    if (example.length < longBytes) return parse();
    const known = this.#known.find((each) => each.example.equals(example));
    if (known !== undefined) return known.parsed;
    const parsed = parse();
    this.#known = [{ example: Buffer.from(example), parsed }, ...this.#known].slice(0, examplesMax);
    return parsed;
  }

  clear(): void {
    this.#known = [];
  }
}
