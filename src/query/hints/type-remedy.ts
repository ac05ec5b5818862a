// The advice to give fields a type. SQL sends it beside hints and notices, and the console offers it as a button.

import { shellWord } from '../../runtime/shell-words.ts';

export interface TypedField {
  readonly table: string;
  readonly field: string;
  readonly type: string;
}

export interface TypeRemedy {
  /** All types of the tables, because the flag `--types` replaces those that a table has. */
  readonly types: readonly TypedField[];
  /** The text of the hint or notice, without the flags at its end. */
  readonly reason: string;
}

/** Returns the remedy as flags for a shell, or undefined if a field's name cannot be written there. */
export function flagsOf({ types }: TypeRemedy): string | undefined {
  if (types.some(({ field }) => /[,\p{Cc}]|^\s|\s$/u.test(field))) return undefined;
  const list = types.map(({ table, field, type }) => `${table}:${field}=${type}`).join();
  return `--types ${shellWord(list)}`;
}
