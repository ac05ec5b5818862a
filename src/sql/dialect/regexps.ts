import { type Call, guarded, type Native } from './fallback.ts';
import { type Pattern, translatePattern } from './patterns.ts';
import { isAscii } from './texts.ts';
import { bind, quoted, type Value } from './value.ts';

/** DuckDB can refer only to this many groups of a pattern. */
const groupsMax = 9;

/** Returns the pattern in a call's second argument, if it is constant and DuckDB can run it with these flags. */
function patternOf({ args }: Call, flags: string | undefined): Pattern | undefined {
  const text = args[1]!.constant;
  return typeof text === 'string' && (flags === '' || flags === 'i')
    ? translatePattern(text, flags === 'i')
    : undefined;
}

/** Returns a call's flags, or undefined if they are not constant. */
function flagsAt({ args }: Call, index: number): string | undefined {
  return args[index] ? (args[index].constant ?? undefined) : '';
}

/** Computes a call by `form`, which gets the SQL of the text, in all rows for which the pattern is right. */
function onText(call: Call, pattern: Pattern, form: (text: string) => string): Value | string {
  if (pattern.needsAscii) return guarded(call, (text) => [isAscii(text), form(text)]);
  return bind([call.args[0]!], (text) => form(text.sql));
}

function matches(text: string, { source }: Pattern): string {
  // The parentheses keep DuckDB from rewriting the pattern for LIKE, which has other rules.
  return `regexp_matches(${text}, ${quoted(`(${source})`)})`;
}

function test(not: string, flags?: string): Native {
  return (call) => {
    const pattern = patternOf(call, flags ?? flagsAt(call, 2));
    return pattern && onText(call, pattern, (text) => `${not} ${matches(text, pattern)}`);
  };
}

/** Translates `regexp_match`, which returns all groups, and `substring`, which returns the first. */
const extract: Native = (call) => {
  const pattern = patternOf(call, flagsAt(call, 2));
  if (!pattern?.hasSameMatch || pattern.groupCount > groupsMax) return undefined;
  const numbers = pattern.groupCount === 0 ? [0] : Array.from({ length: pattern.groupCount }, (_, index) => index + 1);
  return onText(call, pattern, (text) => {
    const groups = numbers.map((number) => `regexp_extract(${text}, ${quoted(pattern.source)}, ${number})`);
    return `case when ${matches(text, pattern)} then ${call.type === 'text' ? groups[0] : `[${groups.join(', ')}]`} end`;
  });
};

const replace: Native = (call) => {
  const flags = flagsAt(call, 3);
  const isGlobal = flags?.includes('g');
  const pattern = patternOf(call, flags?.replace('g', ''));
  const replacement = call.args[2]!.constant;
  // Only PostgreSQL replaces an empty match that directly follows another match.
  if (!pattern?.hasSameMatch || (isGlobal && pattern.mayMatchNothing) || typeof replacement !== 'string') {
    return undefined;
  }
  const isKnown = ([, sign]: string) =>
    sign === '\\' || sign === '&' || (Number(sign) > 0 && Number(sign) <= pattern.groupCount);
  if (!(replacement.match(/\\.?/gs) ?? []).every(isKnown)) return undefined;
  const rewrite = replacement.replace(/\\./g, (reference) => reference.replace('&', '0'));
  const rest = [pattern.source, rewrite, ...(isGlobal ? ['g'] : [])].map(quoted).join(', ');
  return onText(call, pattern, (text) => `regexp_replace(${text}, ${rest})`);
};

export const regexpNatives: [string, Native][] = [
  ['~(text,text)', test('', '')],
  ['~*(text,text)', test('', 'i')],
  ['!~(text,text)', test('not', '')],
  ['!~*(text,text)', test('not', 'i')],
  ['regexp_like(text,text)', test('')],
  ['regexp_like(text,text,text)', test('')],
  ['substring(text,text)', extract],
  ['regexp_match(text,text)', extract],
  ['regexp_match(text,text,text)', extract],
  ['regexp_replace(text,text,text)', replace],
  ['regexp_replace(text,text,text,text)', replace],
];
