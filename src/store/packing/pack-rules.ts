/** The sizes that decide when a store packs values, and when it trains a model. Tests use smaller ones. */
export interface PackRules {
  /** A store trains its first model once its values have this many bytes. */
  readonly fromBytes: number;
  /** The store judges how well values shrink each time that this many bytes have been written. */
  readonly windowBytes: number;
  readonly sampleBytes: number;
  /** A text of several bytes gets into a model only if the values of at least this many keys contain it. */
  readonly rowsMin: number;
  /** A store with models reports its memory in multiples of this, so that no value's packed size can be inferred. */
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

/** The default rules. TEST_PACKING=stress makes whole test suites, and the nodes that they start, pack values. */
export const usualRules = process.env.TEST_PACKING === 'stress' ? stressRules : nodeRules;
