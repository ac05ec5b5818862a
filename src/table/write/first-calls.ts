/** The keys of the calls that began before the table had owners, and are still under way. A write straight to Kafka would overtake them. */
export class FirstCalls {
  /** By key, with one character for each byte. */
  readonly #counts = new Map<string, number>();

  get isEmpty(): boolean {
    return this.#counts.size === 0;
  }

  has(key: Buffer): boolean {
    return !this.isEmpty && this.#counts.has(key.toString('latin1'));
  }

  add(keys: readonly Buffer[], outcome: Promise<unknown>): void {
    const names = keys.map((key) => key.toString('latin1'));
    const count = (step: number): void => {
      for (const name of names) {
        const calls = (this.#counts.get(name) ?? 0) + step;
        if (calls === 0) this.#counts.delete(name);
        else this.#counts.set(name, calls);
      }
    };
    const end = (): void => count(-1);
    count(1);
    outcome.then(end, end);
  }
}
