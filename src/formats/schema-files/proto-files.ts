import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { getOrAdd } from '../../runtime/maps.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import { decodeLoosely } from '../../runtime/text-file.ts';
import { attempt } from '../codec.ts';
import type { FindMessage } from '../protobuf/any.ts';
import { filesOfSet, outlineOf, type ProtobufCodec, protobufCodec } from '../protobuf/codec.ts';
import type { Declaration, OnBroken, SchemaFile } from './declaration.ts';

/** A .proto file, as text or as a descriptor. */
interface Source extends ReturnType<typeof outlineOf> {
  readonly text: string;
  /** Returns the source of a file that this one imports, or undefined if that file is missing or ambiguous. */
  find(imported: string): Source | undefined;
}

interface Compiled {
  readonly codec: ProtobufCodec;
  /** The texts of the file and of all that it imports. */
  readonly texts: readonly string[];
}

/** Matches the paths of Google's well-known files, which the codec has built in. */
const builtIn = /(^|\/)google\/protobuf\/(any|descriptor|duration|empty|field_mask|struct|timestamp|wrappers)\.proto$/;

/**
 * Returns the messages of .proto files and descriptor sets. `root` is the folder in which imports are looked for first.
 */
export function protoDeclarations(root: string, files: readonly SchemaFile[], onBroken: OnBroken): Declaration[] {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const parsed = new Map<string, Source>();
  const sourceAt = (path: string): Source =>
    getOrAdd(parsed, path, () => {
      // The added line break keeps the codec from mistaking a file of one word for a descriptor in base64.
      const text = `${decodeLoosely(byPath.get(path)?.bytes ?? readFileSync(path))}\n`;
      return { text, ...outlineOf(text), find: (imported) => findImport(path, imported) };
    });
  /**
   * Finds an imported file. The user does not give `protoc`'s include path, so the root and each folder above the
   * importing file are tried.
   */
  const findImport = (from: string, imported: string): Source | undefined => {
    const folders = [root];
    for (let at = from; dirname(at) !== at; at = dirname(at)) folders.push(dirname(at));
    const above = folders.map((folder) => join(folder, imported)).find((each) => byPath.has(each) || existsSync(each));
    const paths = above ? [above] : files.flatMap(({ name, path }) => (name.endsWith(`/${imported}`) ? path : []));
    let sources: Source[];
    try {
      sources = imported.endsWith('.proto') ? paths.map(sourceAt) : [];
    } catch (error) {
      throw new Error(`the import ${imported} cannot be parsed: ${(error as Error).message}`);
    }
    // If several different files match, the import is ambiguous: there is no way to tell which one the producer used.
    if (sources.some(({ text }) => text !== sources[0]!.text)) return undefined;
    return sources[0];
  };
  const definers = new Map<string, { readonly text: string; compiled(): Compiled }[]>();
  /** Finds the type of an `Any`'s payload in the whole folder, unless files differ in it. */
  const findPayload: FindMessage = (name) => {
    const [first, ...others] = definers.get(name) ?? [];
    return others.every(({ text }) => text === first!.text)
      ? first && attempt(() => first.compiled().codec.message(name))
      : undefined;
  };
  const folderDigest = onDemand(() => {
    const texts = new Set([...definers.values()].flat().map(({ text }) => text));
    return createHash('sha256')
      .update([...texts].join().replaceAll('\r\n', '\n'))
      .digest('hex')
      .slice(0, 16);
  });
  const declarationsOf = (file: string, source: Source): Declaration[] => {
    const compiled = onDemand(() => compile(source, findPayload));
    return source.names.map((name) => {
      getOrAdd(definers, name, () => []).push({ text: source.text, compiled });
      const compileOne = () => {
        const { codec, texts } = compiled();
        const savedMarker = codec.savedMarker + (codec.hasAny ? ` of ${folderDigest()}` : '');
        return { codec: { ...codec.only(name), savedMarker }, texts };
      };
      return { language: 'protobuf', file, name, compile: compileOne };
    });
  };
  return files.flatMap((file) => {
    try {
      if (builtIn.test(file.name)) return [];
      const sources = file.name.endsWith('.proto') ? [sourceAt(file.path)] : sourcesOfSet(file.bytes);
      return sources.flatMap((source) => declarationsOf(file.name, source));
    } catch (error) {
      onBroken(file, error);
      return [];
    }
  });
}

function sourcesOfSet(bytes: Buffer): Source[] {
  const sources = new Map<string, Source>();
  for (const [name, text] of filesOfSet(bytes)) {
    if (!builtIn.test(name)) sources.set(name, { text, ...outlineOf(text), find: (imported) => sources.get(imported) });
  }
  return [...sources.values()];
}

function compile(source: Source, findPayload: FindMessage): Compiled {
  const needed = new Set([source]);
  const missing = new Set<string>();
  // The loop also visits the sources that it adds to the set.
  for (const { imports, find } of needed) {
    for (const imported of imports.filter((name) => !builtIn.test(name))) {
      const found = find(imported);
      if (found === undefined) missing.add(imported);
      else needed.add(found);
    }
  }
  const texts = [...new Set([...needed].map(({ text }) => text))];
  try {
    // Compiling is tried even if imports are missing. A missing file does no harm if it only defines options, such as
    // those for validation.
    return { codec: protobufCodec(texts[0]!, texts.slice(1), false, findPayload), texts };
  } catch (error) {
    if (missing.size === 0) throw error;
    throw new Error(
      `${(error as Error).message}, and these imports are missing or ambiguous: ${[...missing].join(', ')}`,
    );
  }
}
