/** The payload of a JWT that has been verified. */
export type Claims = Readonly<Record<string, unknown>>;

/** A value of a claim that rights and views can use. */
export type ClaimValue = string | number | boolean;

/**
 * Returns the claim with this name, or undefined. A dot selects a nested member, as in `realm_access.roles`. A member's
 * own name may contain dots too, as in `https://example.com/company`. If several members match, the one with the
 * longest name wins.
 */
export function claimOf(claims: unknown, name: string): unknown {
  if (typeof claims !== 'object' || claims === null || Array.isArray(claims)) return undefined;
  for (let end = name.length; end > 0; end = name.lastIndexOf('.', end - 1)) {
    if (!Object.hasOwn(claims, name.slice(0, end))) continue;
    const value = (claims as Claims)[name.slice(0, end)];
    return end === name.length ? value : claimOf(value, name.slice(end + 1));
  }
  return undefined;
}

/**
 * Whether rights and views can use the value. A number beyond 2^53 was rounded when the token was parsed, and could be
 * somebody else's id.
 */
export function isClaimValue(value: unknown): value is ClaimValue {
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  return typeof value === 'string' || typeof value === 'boolean';
}

/**
 * Describes a claim for an error message, such as "missing" or "a list". The description never includes the claim's
 * value.
 */
export function kindOfClaim(value: unknown): string {
  if (value === undefined) return 'missing';
  if (value === null) return 'null';
  if (typeof value === 'object') return Array.isArray(value) ? 'a list' : 'an object';
  if (typeof value === 'string') return value === '' ? 'empty' : 'a text';
  return isClaimValue(value) ? `a ${typeof value}` : 'a number beyond 2^53';
}

/**
 * Returns the claim's value followed by `after`, as the prefix of one user's keys or texts. Returns undefined if the
 * value is unusable, or if the prefix could match another user's. For example, the value `a:b` with the separator `:`
 * would match keys of user `a`.
 */
export function prefixWith(value: unknown, after: string): string | undefined {
  const text = Number.isSafeInteger(value) ? String(value) : value;
  // Refuse unpaired UTF-16 surrogates. UTF-8 encodes them all as the same replacement character, so different values
  // would get the same prefix.
  if (typeof text !== 'string' || text === '' || /\p{Cs}/u.test(text)) return undefined;
  const [separator] = after;
  // If the separator is a quote, as in a JSON key, refuse a backslash too, because it could escape the quote.
  return text.includes(separator!) || (separator === '"' && text.includes('\\')) ? undefined : text + after;
}
