/** A shorter key is parsed in little more time than it takes to look it up. */
const longBytes = 256;
const examplesMax = 4;

/** Keeps what was parsed from the last few long example keys. Otherwise each new key would cost as much as the key that it is spelled like. */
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
