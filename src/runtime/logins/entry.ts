import type { Condition, Entry, Grant, JwtLine, Login } from '../access.ts';
import { type Claims, claimOf, isClaimValue, kindOfClaim, prefixWith } from '../claims.ts';
import { getOrAdd } from '../maps.ts';
import { highestLimits } from '../user-limits.ts';

/** Matches the first UTF-8 character in a string of bytes, or the first byte if they are not valid UTF-8. */
const firstCharacter = /^(?:[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|.)/s;

type Granted = Pick<Entry, 'grants' | 'lack'>;

/** Holds the grants that depend on no claim, for each version of the access file and each set of matching lines. */
const sharedGrants = new WeakMap<readonly JwtLine[], Map<string, Granted>>();
const sharedSetsMax = 100;

/**
 * Returns the name, rights and limits of a client that has logged in with a JWT. `lines` are the access file's rules
 * for JWTs. The client gets the rights of every rule that matches the JWT's claims.
 */
export function entryOfLogin(key: string, login: Login, lines: readonly JwtLine[]): Entry {
  const { issuer, claims } = login;
  const matching = lines.filter(({ condition }) => condition.issuer === issuer && matches(claims, condition));
  const { grants, lack } = sharedGrantsOf(lines, matching, claims);
  // Percent-encode the user's name to ASCII. Nodes store a write's author with one byte for each
  // character, so two names that are not ASCII could otherwise be stored as the same author.
  const user = String(claims.sub).replace(/[^ -$&-~]+/g, encodeURIComponent);
  // The slash keeps this name from colliding with the name of a token in the access file, because those names cannot
  // contain one.
  return { name: `${issuer}/${user}`, key, grants, limits: highestLimits(matching), login, lack };
}

/** Users who match the same lines get one list of grants, so that memory does not grow with users times views. */
function sharedGrantsOf(lines: readonly JwtLine[], matching: readonly JwtLine[], claims: Claims): Granted {
  const shared = getOrAdd(sharedGrants, lines, () => new Map());
  const key = matching.map((line) => line.key).join();
  if (shared.has(key)) return shared.get(key)!;
  const granted = grantsOf(matching, claims);
  const hasClaims = matching.some((line) => line.grants.some((grant) => grant.claims?.length));
  if (!hasClaims && shared.size < sharedSetsMax) shared.set(key, granted);
  return granted;
}

function grantsOf(matching: readonly JwtLine[], claims: Claims): Granted {
  let lack = matching.length === 0 ? 'No line of ACCESS_FILE matches the claims of the token.' : undefined;
  const grants = matching.flatMap((line) =>
    line.grants.flatMap(({ right, table, prefix, claims: parts = [] }): Grant[] => {
      const texts = parts.map(({ name, after }) => prefixPartOf(claimOf(claims, name), after));
      if (!texts.includes(undefined)) return [{ right, table, prefix: prefix + texts.join('') }];
      const { name } = parts[texts.indexOf(undefined)]!;
      const kind = kindOfClaim(claimOf(claims, name));
      const found = kind === 'a text' ? 'contains that separator or another forbidden character' : `is ${kind}`;
      lack = `A right of "${line.name}" needs the claim "${name}" as a text or an integer, without the separator that follows it. In this token, it ${found}.`;
      return [];
    }),
  );
  return { grants, lack };
}

/**
 * Checks the access file's rules for JWTs (`lines`), and returns a warning for each issuer, table or view that they
 * name but that is not configured. `names` lists the configured tables and views. The embedded broker omits `names`,
 * and only the issuers are checked then.
 */
export function warningsOf(
  lines: readonly JwtLine[],
  issuers: readonly { readonly name: string }[],
  names?: readonly string[],
): string[] {
  const known = names && new Set(names);
  const warnings = lines.flatMap(({ condition: { issuer }, grants }) => {
    if (!issuers.some(({ name }) => name === issuer)) {
      return `ACCESS_FILE has lines for issuer "${issuer}", which grant nothing: add it to "issuers" in CONFIG_FILE`;
    }
    return grants
      .filter(({ table }) => table !== undefined && known?.has(table) === false)
      .map(
        ({ table }) =>
          `ACCESS_FILE gives JWTs a right to "${table}", which is no table or view of this node: check the name`,
      );
  });
  return [...new Set(warnings)];
}

function matches(claims: Claims, { claim, value }: Condition): boolean {
  const found = claimOf(claims, claim);
  const items = typeof found === 'string' && /^(scope|scp)$/.test(claim) ? found.split(' ') : [found].flat();
  return items
    .filter(isClaimValue)
    .some((item) => (value === undefined ? item !== false && item !== '' : String(item) === value));
}

/** Works like `prefixWith`, for texts with one character for each byte. */
function prefixPartOf(value: unknown, after: string): string | undefined {
  const [separator] = firstCharacter.exec(after)!;
  const prefix = prefixWith(value, Buffer.from(separator, 'latin1').toString());
  const bytes = prefix && Buffer.from(String(value)).toString('latin1');
  // A separator that is no UTF-8 may be a byte of one of the value's characters.
  return bytes === undefined || bytes.includes(separator) ? undefined : bytes + after;
}
