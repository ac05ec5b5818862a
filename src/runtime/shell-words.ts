/** Returns the text as one word of a POSIX shell, with quotes if it needs them. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : shellQuoted(text);
}

export function shellQuoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

/** Formats a flag and its value for a shell. */
export function typedFlag(flag: string, value: string): string {
  return `--${flag}${value.startsWith('-') ? '=' : ' '}${shellWord(value)}`;
}

type FlagValue = string | number | boolean | undefined | readonly string[];

/**
 * Returns a `bitacora` command line, quoted for a POSIX shell. Every command that a message advises is made here,
 * because its arguments may contain text from other people. `words` has the command's name and its arguments. A flag
 * whose value is a list is repeated for each item. A flag that is false or undefined is left out.
 */
export function commandLine(words: readonly string[], flags: Readonly<Record<string, FlagValue>> = {}): string {
  const typed = Object.entries(flags).flatMap(([flag, value]) => {
    if (typeof value === 'boolean' || value === undefined) return value ? `--${flag}` : [];
    return [value].flat().map((each) => typedFlag(flag, String(each)));
  });
  // Put `--` before the first argument that begins with a dash, which would otherwise count as a flag.
  const dashedAt = words.findIndex((word) => word.startsWith('-'));
  const plain = dashedAt < 0 ? words : words.slice(0, dashedAt);
  const rest = dashedAt < 0 ? [] : ['--', ...words.slice(dashedAt)];
  return ['bitacora', ...plain.map(shellWord), ...typed, ...rest.map(shellWord)].join(' ');
}
