import type { Document } from './bytes.ts';
import { JsonReader } from './text.ts';

const pathsMax = 64;
const pathLengthMax = 1_000;

/** Adds the paths of the names that an object in valid JSON has twice, up to a limit. They have no numbers of items. */
export function addRepeatedPaths({ bytes, start, end }: Document, paths: Set<string>): void {
  visitRepeats(new JsonReader(bytes.toString('utf8', start, end)), '', (path) => {
    if (paths.size < pathsMax && path.length <= pathLengthMax) paths.add(path);
  });
}

/** Returns valid JSON with only the last value of each name, at the place of the first, as `JSON.parse` reads it. */
export function withLastNames(json: string): string {
  let hasRepeats = false;
  visitRepeats(new JsonReader(json), '', () => {
    hasRepeats = true;
  });
  return hasRepeats ? rewritten(new JsonReader(json)) : json;
}

function visitRepeats(reader: JsonReader, above: string, visit: (path: string) => void): void {
  if (reader.first === '{') {
    const names = new Set<string>();
    const readMember = (): void => {
      const name = reader.name();
      if (names.has(name)) visit(above + name);
      names.add(name);
      visitRepeats(reader, `${above}${name}.`, visit);
    };
    reader.map(readMember);
  } else if (reader.first === '[') reader.map(() => visitRepeats(reader, above, visit));
  else reader.value();
}

function rewritten(reader: JsonReader): string {
  if (reader.first === '[') return `[${reader.map(() => rewritten(reader))}]`;
  if (reader.first !== '{') return reader.value();
  const members = new Map(reader.map(() => [reader.name(), rewritten(reader)] as const));
  return `{${[...members].map(([name, json]) => `${JSON.stringify(name)}:${json}`)}}`;
}
