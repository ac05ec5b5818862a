/** The part of a table that exists for a client with prefixes. See docs/adr/0029-one-layer-under-every-door.md. */
export interface Scope {
  /** A new key has to begin with one of these. */
  readonly prefixes: readonly Buffer[];
  /** A row exists if its spelling that counts begins with one of these. */
  readonly seen: readonly Buffer[];
}

export function beginsWith(key: Buffer, prefix: Buffer): boolean {
  return key.length >= prefix.length && key.compare(prefix, 0, prefix.length, 0, prefix.length) === 0;
}

export function beginsWithAny(key: Buffer, prefixes: readonly Buffer[]): boolean {
  return prefixes.some((prefix) => beginsWith(key, prefix));
}

/** Without a scope, a client sees every key. */
export function sees(scope: Scope | undefined, key: Buffer): boolean {
  return scope === undefined || beginsWithAny(key, scope.seen);
}
