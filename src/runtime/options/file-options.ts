import { homedir } from 'node:os';
import { resolve } from 'node:path';
import { pemStart } from './option-files.ts';
import { filePath, type Option, type OptionType } from './option-types.ts';
import { type FileVariable, parseValue, suggestion } from './read-options.ts';
import { variablePrefix } from './variable-names.ts';
import type { YamlValue } from './yaml-file.ts';

/**
 * Indexes options by their names in a configuration file, such as `apiPort` for `API_PORT`. A secret gets a second
 * entry, whose name ends in `File`.
 */
export function byFileName(options: readonly Option[]): ReadonlyMap<string, Option> {
  const all = options.flatMap((option) => {
    const inFile = { env: `${option.env}_FILE`, type: filePath, help: `File with the value of ${option.env}.` };
    return option.secret ? [option, inFile] : [option];
  });
  return new Map(all.map((option) => [fileNameOf(option.env!), option]));
}

/** `API_PORT` and `BITACORA_API_PORT` → `apiPort`. */
export function fileNameOf(env: string): string {
  const plain = env.startsWith(variablePrefix) ? env.slice(variablePrefix.length) : env;
  return plain.toLowerCase().replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
}

/** Returns a hint such as `; did you mean apiPort?` for a misspelled name, including `api-port` and `API_PORT`. */
export function nameSuggestion(name: string, known: readonly string[]): string {
  const bare = (text: string): string => text.toLowerCase().replace(/[^a-z0-9]/g, '');
  const names = new Map(known.map((each) => [bare(each), each]));
  return suggestion(bare(name), [...names.keys()]).replace(
    /\w+(?= or |\?)/g,
    (nearest) => names.get(nearest) ?? nearest,
  );
}

export function takesList({ placeholder }: OptionType<unknown>): boolean {
  return placeholder.includes(',...');
}

export function takesPairs({ placeholder }: OptionType<unknown>): boolean {
  return placeholder.startsWith('NAME=VALUE');
}

/**
 * Validates an entry of a configuration file, and converts it to the text that the option's environment variable would
 * have. Relative paths are resolved against `folder`. Throws a `FatalError`.
 */
export function variableOf(option: Option, entry: YamlValue, folder: string): FileVariable {
  const typed = textOf(option.type, entry);
  const isPath = option.type.isPath && typed !== '' && !typed.includes(pemStart);
  const text = isPath ? resolve(folder, typed.replace(/^~(?=$|[\\/])/, homedir)) : typed;
  const source = `${entry.place}: ${entry.name}`;
  parseValue(option, { source, texts: [text] }, []);
  return { source, text };
}

/** Parses an entry of a file as `type`. Throws a `FatalError` if it is invalid. */
export function valueIn<T>(entry: YamlValue, type: OptionType<T>): T {
  const setting = { source: `${entry.place}: ${entry.name}`, texts: [textOf(type, entry)] } as const;
  return parseValue({ type, help: '' }, setting, []) as T;
}

function textOf(type: OptionType<unknown>, entry: YamlValue): string {
  if (entry.kind === 'list' && takesList(type)) {
    const texts = entry.items().map((item) => item.text());
    return texts.join();
  }
  if (entry.kind === 'map' && takesPairs(type)) {
    const pairs = entry.entries().map((pair) => `${pair.name}=${pair.text()}`);
    return pairs.join();
  }
  return entry.text();
}
