import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { FatalError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import { mayHaveSecret, shownValue } from '../../runtime/options/as-typed.ts';
import { editsBetween } from '../../runtime/options/read-options.ts';
import { paced } from '../../runtime/turns.ts';
import { attempt, type Codec } from '../codec.ts';
import { avroDeclarations } from './avro-files.ts';
import type { Declaration, OnBroken, SchemaFile } from './declaration.ts';
import { framedCodec, splitFraming } from './framings.ts';
import { protoDeclarations } from './proto-files.ts';

/**
 * The name of a format whose type is in a schema file, such as `protobuf/shop.Order`. It may end in the name of a
 * framing, as `protobuf/shop.Order+delimited` does.
 */
export type FileFormatName = `${Declaration['language']}/${string}`;

export function isFileFormatName(name: string): name is FileFormatName {
  return /^(avro|protobuf)\/./.test(name);
}

/** A compiled type from a schema file. */
export interface FileType {
  readonly name: FileFormatName;
  readonly codec: Codec;
  /** A hash that is equal for types whose files are equal. */
  readonly fingerprint: string;
}

const schemaName = /\.(avsc|proto|desc|dsc|protoset|binpb|pb|fds)$/;
const entriesMax = 100_000;
const bytesMax = 64 * 1024 * 1024;
const listedMax = 5;

/** Returns the type that a format names. Throws a `FatalError` that says what to do if the type cannot be used. */
export function fileTypeOf(name: FileFormatName, files: SchemaFiles | undefined): FileType {
  if (files !== undefined) return files.typeOf(name);
  throw new FatalError(
    `the format ${name} needs its schema: name a folder or file in BITACORA_SCHEMA_PATH (--schema-path)`,
  );
}

/**
 * The Avro and Protobuf schemas in a folder, or in one file. The constructor reads the files, and they are parsed at
 * their first use.
 */
export class SchemaFiles {
  readonly #path: string;
  /** One message for each file that cannot be parsed. */
  readonly #problems: string[] = [];
  /**
   * Returns the declarations by format name. Each is listed under its type's name, such as `avro/shop.Order`, and under
   * `avro/FILE#shop.Order`.
   */
  readonly #byName: () => ReadonlyMap<FileFormatName, readonly Declaration[]>;
  readonly #types = new Map<FileFormatName, FileType>();
  #names: readonly FileFormatName[] | undefined;

  /** Reads the files. Throws a `FatalError` if they cannot be read, or if there are none. */
  constructor(path: string) {
    this.#path = path;
    const { root, files } = readFiles(path);
    this.#byName = onDemand(() => {
      const onBroken: OnBroken = ({ name }, error) => this.#problems.push(brokenText(name, (error as Error).message));
      const isAvro = ({ name }: SchemaFile): boolean => name.endsWith('.avsc');
      const protobufFiles = files.filter((file) => !isAvro(file));
      const byName = new Map<FileFormatName, Declaration[]>();
      for (const each of [
        ...avroDeclarations(files.filter(isAvro), onBroken),
        ...protoDeclarations(root, protobufFiles, onBroken),
      ]) {
        for (const name of namesOf(each)) getOrAdd(byName, name, () => []).push(each);
      }
      return byName;
    });
  }

  /**
   * Lists one format name for each type. The name includes the file only if another file has a different type of the
   * same name.
   */
  get names(): readonly FileFormatName[] {
    if (this.#names !== undefined) return this.#names;
    const all = [...this.#byName()].flatMap(([name, declarations]) => {
      if (name !== namesOf(declarations[0]!)[0]) return [];
      const isClear = declarations.length === 1 || attempt(() => this.typeOf(name)) !== undefined;
      return isClear ? name : declarations.map((each) => namesOf(each).at(-1)!);
    });
    this.#names = [...new Set(all)].sort();
    return this.#names;
  }

  /**
   * Compiles all types. Returns those that can be used, and a sentence for each file that cannot be parsed or compiled,
   * as when it imports a missing one.
   */
  readonly usable = onDemand(async (): Promise<{ types: readonly FileType[]; problems: readonly string[] }> => {
    const pace = paced();
    const types: FileType[] = [];
    const failures = new Map<string, string>();
    for (const name of this.names) {
      await pace();
      try {
        types.push(this.typeOf(name));
      } catch (error) {
        const { file } = this.#byName().get(name)![0]!;
        const { message } = ((error as Error).cause ?? error) as Error;
        if (!failures.has(file)) failures.set(file, brokenText(file, message));
      }
    }
    return { types, problems: [...this.#problems, ...failures.values()] };
  });

  /** Returns a sentence for each file that cannot be parsed. */
  check(): readonly string[] {
    this.#byName();
    return this.#problems;
  }

  /**
   * Returns the type that a format names. Throws a `FatalError` that says what to do if it is missing, ambiguous or
   * invalid.
   */
  typeOf(name: FileFormatName): FileType {
    return getOrAdd(this.#types, name, () => {
      const [typeName, framing] = splitFraming(name);
      if (framing !== undefined) {
        const type = this.typeOf(typeName);
        return { ...type, name, codec: framedCodec(type.codec, framing, name.startsWith('protobuf/')) };
      }
      const declarations = this.#byName().get(name);
      if (declarations === undefined) throw this.#unknown(name);
      const types = declarations.map((declaration) => compile(name, declaration));
      if (types.every(({ fingerprint }) => fingerprint === types[0]!.fingerprint)) return types[0]!;
      const choices = declarations.map((each) => namesOf(each).at(-1)!);
      throw new FatalError(
        `several schemas in ${this.#path} have the type of the format ${name}: choose one of ${listed(choices)}`,
      );
    });
  }

  #unknown(name: FileFormatName): FatalError {
    const wanted = name.slice(name.indexOf('/') + 1).toLowerCase();
    const distance = (each: string): number => (each.toLowerCase().endsWith(wanted) ? 0 : editsBetween(name, each));
    const nearest = this.names.map((each) => [each, distance(each)] as const).sort((a, b) => a[1] - b[1]);
    const others = nearest.length > 0 ? [`it has ${listed(nearest.map(([each]) => each))}`] : [];
    const details = [...others, ...this.#problems.slice(0, listedMax), 'files that have changed count after a restart'];
    return new FatalError(`${this.#path} has no type for the format ${name}: ${details.join('; ')}`);
  }
}

/** Returns the format names of a declaration, the shortest first. A type without a name is named after its file. */
function namesOf({ language, file, name }: Declaration): FileFormatName[] {
  return name === undefined ? [`${language}/${file}`] : [`${language}/${name}`, `${language}/${file}#${name}`];
}

function compile(name: FileFormatName, declaration: Declaration): FileType {
  try {
    const { codec, texts } = declaration.compile();
    // Line endings are normalized, because Git may check out the same file with CRLF on another machine.
    const content = JSON.stringify([declaration.name, texts.map((text) => text.replaceAll('\r\n', '\n'))]);
    return { name, codec, fingerprint: createHash('sha256').update(content).digest('hex').slice(0, 16) };
  } catch (error) {
    throw new FatalError(`the format ${name} cannot use its schema ${declaration.file}: ${(error as Error).message}`, {
      cause: error,
    });
  }
}

function brokenText(file: string, reason: string): string {
  return `the schema ${file} cannot be used: ${reason}`;
}

function listed(names: readonly string[]): string {
  const more = names.length > listedMax ? ` and ${names.length - listedMax} more` : '';
  return names.slice(0, listedMax).join(', ') + more;
}

/**
 * Reads the schema files at a path. A file that the user names may have any extension. In a folder, hidden entries and
 * node_modules are skipped.
 */
function readFiles(given: string): { readonly root: string; readonly files: readonly SchemaFile[] } {
  const top = resolve(given);
  const files: SchemaFile[] = [];
  const folders = new Set<string>();
  let entries = 0;
  let bytes = 0;
  const add = (path: string, name: string): void => {
    entries += 1;
    const stats = statSync(path, { throwIfNoEntry: path === top });
    const isSchema = stats?.isFile() && (path === top || schemaName.test(name));
    bytes += isSchema ? stats!.size : 0;
    if (entries > entriesMax || bytes > bytesMax) {
      throw new Error('it has more than 100,000 entries or 64 MiB of schemas, so name a smaller folder');
    }
    if (isSchema) files.push({ path, name: name || basename(path), bytes: readFileSync(path) });
    // Each folder is visited only once, because a symbolic link may form a cycle.
    if (!stats?.isDirectory() || folders.has(realpathSync(path))) return;
    folders.add(realpathSync(path));
    for (const entry of readdirSync(path).sort()) {
      if (!/^(\.|node_modules$)/.test(entry)) add(join(path, entry), name === '' ? entry : `${name}/${entry}`);
    }
  };
  try {
    add(top, '');
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw new FatalError(
      `the schemas in ${shownValue(given)} cannot be read: ${mayHaveSecret(given) ? code : message}`,
    );
  }
  if (files.length === 0) {
    throw new FatalError(
      `${given} has no schemas: name a folder with .avsc files, .proto files or descriptor sets (.desc)`,
    );
  }
  return { root: folders.size > 0 ? top : dirname(top), files };
}
