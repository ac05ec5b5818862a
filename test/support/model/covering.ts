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

/**
 * Returns few combinations that together have each pair of values, except the pairs in `refused`. The result is always
 * the same.
 */
export function pairwise<D extends Dimensions>(dimensions: D, refused: readonly string[]): Combination<D>[] {
  const choices = Object.entries(dimensions).flatMap(([name, values]) => values.map((value) => ({ name, value })));
  const combinationOf = (places: readonly number[]): Choices =>
    Object.fromEntries(places.map((place) => [choices[place]!.name, choices[place]!.value]));
  // There are over 100,000 candidates, so a choice is its place in `choices`, and a pair is two such places.
  const isRefused = choices.map((_, a) => choices.map((_, b) => refused.includes(pairsIn(combinationOf([a, b]))[0]!)));
  const uses = choices.map(() => choices.map(() => 0));
  const levels = Object.keys(dimensions).map((name) => choices.flatMap((each, i) => (each.name === name ? [i] : [])));
  const chosen: Choices[] = [];
  for (;;) {
    let best = { score: Number.NEGATIVE_INFINITY, places: [] as number[] };
    const places: number[] = [];
    const search = (score: number): void => {
      if (places.length === levels.length && score > best.score) best = { score, places: [...places] };
      for (const place of levels[places.length] ?? []) {
        let sum = score;
        for (const other of places) {
          // A new pair counts most. Among equals, rare pairs win, so that no value is in nearly all combinations.
          sum += isRefused[other]![place] ? Number.NEGATIVE_INFINITY : -uses[other]![place]! || 10_000;
        }
        if (sum === Number.NEGATIVE_INFINITY) continue;
        places.push(place);
        search(sum);
        places.pop();
      }
    };
    search(0);
    if (best.score <= 0) return chosen as Combination<D>[];
    for (const [i, a] of best.places.entries()) for (const b of best.places.slice(i + 1)) uses[a]![b]! += 1;
    chosen.push(combinationOf(best.places));
  }
}

/**
 * Returns few of the items, whose choices together have each value that any item has. Items with many features on come
 * first.
 */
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
