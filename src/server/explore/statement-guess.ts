// Guesses what a statement reads while SQL's process, which has the parser, is still starting. A wrong guess costs only
// the time that a right one would have saved.

import type { LogSelection } from '../../table/api/table-api.ts';

const identifier = String.raw`("[^"]+"|[\p{L}_][\p{L}\d_$]*)`;
const tables = new RegExp(String.raw`\b(?:from|join)\s+${identifier}`, 'giu');
/** Matches a text constant, or a name with the steps of a path into its JSON. */
const terms = new RegExp(String.raw`'[^']*'|${identifier}((?:\s*->>?\s*'[^']*')*)`, 'gu');

export function guessTables(statement: string): string[] {
  return [...statement.matchAll(tables)].map(([, written]) => nameOf(written!));
}

/** Guesses the values that the statement needs of a topic, given the JSON of some of its records. */
export function guessNeeds(statement: string, examples: readonly string[]): NonNullable<LogSelection['needs']> {
  const paths = [...statement.matchAll(terms)].flatMap(([, written, steps]) =>
    written === undefined ? [] : [[nameOf(written), ...steps!.split("'").filter((_, i) => i % 2 === 1)]],
  );
  const names = (pattern: RegExp): boolean => paths.some(([name]) => pattern.test(name!));
  return {
    paths: paths.filter(([name]) => examples.some((json) => json.includes(JSON.stringify(name)))),
    times: names(/^_timestamp$/),
    places: names(/^_(key|version|partition|offset)$/),
  };
}

function nameOf(written: string): string {
  return written.startsWith('"') ? written.slice(1, -1) : written.toLowerCase();
}
