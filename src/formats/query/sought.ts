/** The state of a search has a bit for each of so many characters. */
const bitsMax = 30;

/** The folded text of a `$search`. */
export class Sought {
  readonly text: string;
  /** For each byte of ASCII, the places in the end of the text that it fits, as bits. */
  readonly #places = new Int32Array(128);
  readonly #lastPlace: number;

  constructor(text: string) {
    this.text = text;
    const end = text.slice(-bitsMax);
    this.#lastPlace = 1 << (end.length - 1);
    for (let place = 0; place < end.length; place += 1) {
      if (end.charCodeAt(place) > 0x7f) continue;
      for (const spelling of [end[place]!, end[place]!.toUpperCase()])
        this.#places[spelling.charCodeAt(0)]! |= 1 << place;
    }
  }

  /** Rules out most JSON and text in one pass, without parsing it. Bytes with an escape or a character beyond ASCII may have any text. */
  mayBeIn(bytes: Buffer, start: number, end: number): boolean {
    const places = this.#places;
    const lastPlace = this.#lastPlace;
    for (let at = start, matched = 0; at < end; at += 1) {
      const byte = bytes[at]!;
      if (byte > 0x7f || byte === 0x5c) return true;
      matched = ((matched << 1) | 1) & places[byte]!;
      if ((matched & lastPlace) !== 0) return true;
    }
    return this.text === '';
  }
}
