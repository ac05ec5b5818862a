/** The values of each dimension. */
export type Dimensions = Readonly<Record<string, readonly (string | number | boolean)[]>>;
export type Combination<D extends Dimensions> = { readonly [Name in keyof D]: D[Name][number] };

type Choices = Readonly<Record<string, unknown>>;

/** Names each pair of values in `choices`, such as `shard=true threads=1`. */
export function pairsIn(choices: Choices): string[] {
  const parts = Object.entries(choices)
    .map(([name, value]) => `${name}=${value}`)
    .sort();
  return parts.flatMap((part, i) => parts.slice(i + 1).map((other) => `${part} ${other}`));
}

/** Returns few combinations that together have each pair of values, except the pairs in `refused`. The result is always the same. */
export function pairwise<D extends Dimensions>(dimensions: D, refused: readonly string[]): Combination<D>[] {
  const counters = new Map<string, { uses: number }>();
  const counterOf = (pair: string) => counters.get(pair) ?? counters.set(pair, { uses: 0 }).get(pair)!;
  const candidates = Object.entries(dimensions)
    .reduce<Choices[]>((all, [name, values]) => all.flatMap((one) => values.map((v) => ({ ...one, [name]: v }))), [{}])
    .map((choices) => ({ choices, pairs: pairsIn(choices).map(counterOf) }))
    .filter(({ pairs }) => !refused.some((pair) => pairs.includes(counterOf(pair))));
  const chosen: Choices[] = [];
  for (;;) {
    // A new pair counts most. Among equals, rare pairs win, so that no value is in nearly all combinations.
    const scores = candidates.map(({ pairs }) => pairs.reduce((sum, { uses }) => sum + (uses ? -uses : 10_000), 0));
    const best = candidates[scores.indexOf(scores.reduce((a, b) => Math.max(a, b)))]!;
    if (best.pairs.every(({ uses }) => uses > 0)) return chosen as Combination<D>[];
    for (const pair of best.pairs) pair.uses += 1;
    chosen.push(best.choices);
  }
}

/** Returns few of the items, whose choices together have each value that any item has. Items with many features on come first. */
export function withEachValue<Item>(items: readonly Item[], choicesOf: (item: Item) => object): Item[] {
  const valuesOf = (item: Item): string[] => Object.entries(choicesOf(item)).map((entry) => entry.join('='));
  const missing = new Set(items.flatMap(valuesOf));
  const featuresOf = (item: Item): number => Object.values(choicesOf(item)).filter(Boolean).length;
  const gainOf = (item: Item): number => valuesOf(item).filter((value) => missing.has(value)).length;
  const chosen: Item[] = [];
  while (missing.size > 0) {
    const best = items.toSorted((a, b) => gainOf(b) - gainOf(a) || featuresOf(b) - featuresOf(a))[0]!;
    for (const value of valuesOf(best)) missing.delete(value);
    chosen.push(best);
  }
  return chosen;
}
