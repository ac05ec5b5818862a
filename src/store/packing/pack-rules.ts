/** The sizes that decide when a store packs values, and when it trains a model. Tests use smaller ones. */
export interface PackRules {
  /** A store trains its first model once its values have this many bytes. */
  readonly fromBytes: number;
  /** The store judges how well values shrink each time that this many bytes have been written. */
  readonly windowBytes: number;
  readonly sampleBytes: number;
  /** A model has no text of several bytes that fewer keys share. */
  readonly rowsMin: number;
  /** A store with models rounds its memory to this, so that no single packed size can be read from it. */
  readonly grainBytes: number;
  /** If this is set, the store packs even values that grow, and replaces its model after this many writes. */
  readonly stressWrites?: number;
}

const mebibyte = 1024 * 1024;

export const nodeRules: PackRules = {
  fromBytes: 16 * mebibyte,
  windowBytes: 4 * mebibyte,
  sampleBytes: 2 * mebibyte,
  rowsMin: 8,
  grainBytes: mebibyte / 4,
};

export const stressRules: PackRules = {
  fromBytes: 0,
  windowBytes: 4_096,
  sampleBytes: 8_192,
  rowsMin: 2,
  grainBytes: 1,
  stressWrites: 50,
};

/** The variable lets whole suites of tests, with the nodes that they start, run on packed values. */
export const usualRules = process.env.TEST_PACKING === 'stress' ? stressRules : nodeRules;
