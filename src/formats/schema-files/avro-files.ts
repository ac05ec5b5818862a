import { getOrAdd } from '../../runtime/maps.ts';
import { decodeText } from '../../runtime/text-file.ts';
import { avroCodec } from '../avro/codec.ts';
import { isObject } from '../avro/type.ts';
import { typeNameOf } from '../avro/types.ts';
import type { Declaration, OnBroken, SchemaFile } from './declaration.ts';

interface Source {
  readonly file: string;
  readonly text: string;
  readonly schema: unknown;
  readonly defined: Set<string>;
  readonly used: Set<string>;
}

/** Returns the types of .avsc files. A file may use the types of others by their names, as with Avro's Maven plugin. */
export function avroDeclarations(files: readonly SchemaFile[], onBroken: OnBroken): Declaration[] {
  const sources: Source[] = [];
  const definers = new Map<string, Source[]>();
  for (const file of files) {
    try {
      const text = decodeText(file.bytes);
      const source: Source = { file: file.name, text, schema: JSON.parse(text), defined: new Set(), used: new Set() };
      addNames(source.schema, '', source);
      sources.push(source);
      for (const name of source.defined) getOrAdd(definers, name, () => []).push(source);
    } catch (error) {
      onBroken(file, error);
    }
  }
  /**
   * Appends to `texts` the sources that `source` needs, and then `source` itself. Each source comes after its own
   * dependencies.
   */
  const addNeeded = (source: Source, seen: Set<Source>, texts: string[]): string[] => {
    seen.add(source);
    for (const name of source.used) {
      const candidates = source.defined.has(name) ? [] : nearest(source, name, definers.get(name) ?? []);
      if (candidates.some(({ text }) => text !== candidates[0]!.text)) {
        throw new Error(`several files define ${name}: ${candidates.map(({ file }) => file).join(', ')}`);
      }
      if (candidates.length > 0 && !seen.has(candidates[0]!)) addNeeded(candidates[0]!, seen, texts);
    }
    texts.push(source.text);
    return texts;
  };
  return sources.flatMap((source) => {
    const declare = (name: string | undefined, isBranch: boolean): Declaration => ({
      language: 'avro',
      file: source.file,
      name,
      compile: () => {
        const texts = [...addNeeded(source, new Set(), []), ...(isBranch ? [JSON.stringify(name)] : [])];
        return { codec: avroCodec(texts.at(-1)!, texts.slice(0, -1)), texts };
      },
    });
    // An array is a union, but also the usual way to put several types into one file.
    const branches = Array.isArray(source.schema) ? source.schema.filter(isNamed) : [];
    const name = isNamed(source.schema) ? typeNameOf(source.schema, '') : undefined;
    return [declare(name, false), ...branches.map((branch) => declare(typeNameOf(branch, ''), true))];
  });
}

/**
 * Chooses among the files that define a type. It prefers files that define the type at their top level, and then files
 * beside the file that uses the type.
 */
function nearest(user: Source, name: string, definers: readonly Source[]): readonly Source[] {
  const folderOf = ({ file }: Source): string => file.slice(0, file.lastIndexOf('/') + 1);
  const preferring = (all: readonly Source[], test: (source: Source) => boolean) =>
    all.some(test) ? all.filter(test) : all;
  const own = preferring(definers, ({ schema }) => [schema].flat().some((each) => typeNameOf(each, '') === name));
  return preferring(own, (source) => folderOf(source) === folderOf(user));
}

function isNamed(schema: unknown): boolean {
  return isObject(schema) && typeof schema.name === 'string' && /^(record|error|enum|fixed)$/.test(String(schema.type));
}

function addNames(schema: unknown, namespace: string, source: Source): void {
  if (typeof schema === 'string') source.used.add(typeNameOf(schema, namespace));
  else if (Array.isArray(schema)) for (const branch of schema) addNames(branch, namespace, source);
  else if (isObject(schema) && isNamed(schema)) {
    const name = typeNameOf(schema, namespace);
    source.defined.add(name);
    const types = Array.isArray(schema.fields) ? schema.fields.map((field) => field?.type) : [];
    addNames(types, name.slice(0, Math.max(0, name.lastIndexOf('.'))), source);
  } else if (isObject(schema)) addNames([schema.type, schema.items, schema.values], namespace, source);
}
