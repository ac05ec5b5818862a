import { createRequire } from 'node:module';
import type * as Yaml from 'yaml';
import { FatalError } from '../errors.ts';
import { mayHaveSecret } from './as-typed.ts';

const require = createRequire(import.meta.url);

const fileCharactersMax = 1_048_576;
const repeatedCharactersMax = 4 * fileCharactersMax;

const quoteIt = 'put the value in single quotes';

/**
 * Replacements for some error messages of the YAML library. The originals either quote the file, which may contain
 * secrets, or do not say what to do.
 */
const faults: Partial<Record<Yaml.ErrorCode, string>> = {
  BAD_DQ_ESCAPE: `a backslash in double quotes begins an escape: ${quoteIt}`,
  BAD_SCALAR_START: `YAML reserves the first character of this value: ${quoteIt}`,
  BLOCK_AS_IMPLICIT_KEY: `check the indentation here and in the next line; if a value has ": " in it, ${quoteIt}`,
  MULTILINE_IMPLICIT_KEY: 'expected "name: value", with a colon and a plain space',
  MULTIPLE_DOCS: 'a second document begins here: remove the line with ---',
  TAB_AS_INDENT: 'YAML does not allow tabs for indentation: use spaces',
  TAG_RESOLVE_FAILED: `a value that begins with ! is a tag in YAML: ${quoteIt}`,
  UNEXPECTED_TOKEN: 'this is not valid YAML or JSON: check the indentation, brackets and quotes',
};

interface Parsed {
  readonly yaml: typeof Yaml;
  /** The node that each alias stands for. */
  readonly targets: ReadonlyMap<Yaml.Alias, Yaml.Node | undefined>;
  /** The total number of characters that aliases have expanded to so far. */
  repeatedCharacters: number;
  placeOf(offset: number): string;
}

/** Parses YAML or JSON. Throws a `FatalError` that names the line. */
export function parseYaml(path: string, text: string): YamlValue {
  if (text.length > fileCharactersMax) throw new FatalError(`${path} is larger than 1 MiB: is it the right file?`);
  // The library is loaded on demand, so that a start without a file does not wait for it.
  const yaml = require('yaml') as typeof Yaml;
  const lineCounter = new yaml.LineCounter();
  // With the schema "failsafe", 007, on and 1e3 stay text.
  const document = yaml.parseDocument(text, {
    schema: 'failsafe',
    lineCounter,
    prettyErrors: false,
    uniqueKeys: false,
  });
  const placeOf = (offset: number): string => `${path}, line ${lineCounter.linePos(offset).line}`;
  const [fault] = [...document.errors, ...document.warnings];
  if (fault !== undefined) throw new FatalError(`${placeOf(fault.pos[0])}: ${faults[fault.code] ?? fault.message}`);
  const parsed = { yaml, targets: aliasTargets(yaml, document), repeatedCharacters: 0, placeOf };
  return new YamlValue(parsed, 'the file', document.contents, document.contents?.range[0] ?? 0);
}

/** Returns what can still be read of a file that may have mistakes, with texts for all single values. */
export function readLoosely(text: string): unknown {
  const yaml = require('yaml') as typeof Yaml;
  const document = yaml.parseDocument(text, { schema: 'failsafe', uniqueKeys: false, logLevel: 'error' });
  try {
    return document.toJS({ maxAliasCount: -1 });
  } catch {
    // An alias has no anchor.
    return undefined;
  }
}

/** Finds the targets of all aliases in one pass. The library's `resolve` would take a pass for each alias. */
function aliasTargets(yaml: typeof Yaml, document: Yaml.Document): Parsed['targets'] {
  const anchors = new Map<string, Yaml.Node>();
  const targets = new Map<Yaml.Alias, Yaml.Node | undefined>();
  yaml.visit(document, {
    Node: (_, node) => {
      if (yaml.isAlias(node)) targets.set(node, anchors.get(node.source));
      else if (node.anchor !== undefined) anchors.set(node.anchor, node);
    },
  });
  return targets;
}

/**
 * A value in a YAML file. `text`, `items` and `entries` throw a `FatalError` that names the line if the value is not of
 * the kind that they read.
 */
export class YamlValue {
  readonly name: string;
  /** Where the value stands, such as `bitacora.yaml, line 3`. */
  readonly place: string;
  readonly #parsed: Parsed;
  readonly #node: unknown;

  constructor(parsed: Parsed, name: string, node: unknown, offset: number) {
    this.name = name;
    this.place = parsed.placeOf(offset);
    this.#parsed = parsed;
    this.#node = parsed.yaml.isAlias(node) ? this.#targetOf(node) : node;
  }

  get kind(): 'nothing' | 'text' | 'list' | 'map' {
    const { yaml } = this.#parsed;
    const node = this.#node;
    if (!yaml.isScalar(node)) return yaml.isSeq(node) ? 'list' : yaml.isMap(node) ? 'map' : 'nothing';
    return node.type === 'PLAIN' && /^(|~|null)$/.test(String(node.value ?? '')) ? 'nothing' : 'text';
  }

  /** Whether a scalar is quoted or written as a block, which marks it as a string. */
  get isQuoted(): boolean {
    return (this.#node as Yaml.Scalar).type !== 'PLAIN';
  }

  fault(message: string): FatalError {
    return new FatalError(`${this.place}: ${message}`);
  }

  /** The value as it was typed. */
  text(): string {
    this.#expect('text', 'a single value');
    return String((this.#node as Yaml.Scalar).value);
  }

  items(): YamlValue[] {
    this.#expect('list', 'a list');
    const { items } = this.#node as Yaml.YAMLSeq<Yaml.ParsedNode>;
    if (items.length === 0) throw this.fault(`${this.name} is an empty list: fill it, or remove it`);
    return items.map((item) => new YamlValue(this.#parsed, this.name, item, item.range[0]));
  }

  /**
   * Returns the entries of a map in the order of the file. Aliases may expand to only 4 MiB in total. With `apart`,
   * each entry gets that limit for itself, so any number of entries may share an anchor.
   */
  entries({ apart = false } = {}): YamlValue[] {
    this.#expect('map', 'entries of the form "name: value"');
    const entries = new Map<string, YamlValue>();
    for (const { key, value } of (this.#node as Yaml.YAMLMap<Yaml.ParsedNode | null>).items) {
      if (!this.#parsed.yaml.isScalar(key)) throw this.fault(`${this.name} has an entry whose name is not text`);
      const parsed = apart ? { ...this.#parsed, repeatedCharacters: 0 } : this.#parsed;
      const entry = new YamlValue(parsed, String(key.value ?? ''), value, key.range[0]);
      // Detect a name that is joined to its value, as in `password:abc`. The error shows only the name, because the
      // rest may be a secret.
      const [, joined] = (mayHaveSecret(entry.name) ? /^([\w.-]*)/ : /^(\w*)[:=]/).exec(entry.name) ?? [];
      if (joined !== undefined) throw entry.fault(`write a colon and a space after "${joined}"`);
      if (entry.name === '<<') throw entry.fault('merging with << is not supported: write the settings out');
      if (entries.has(entry.name)) throw entry.fault(`${JSON.stringify(entry.name)} is there twice: remove one`);
      entries.set(entry.name, entry);
    }
    return [...entries.values()];
  }

  #targetOf(alias: Yaml.Alias): Yaml.Node {
    const parsed = this.#parsed;
    const target = parsed.targets.get(alias);
    if (target === undefined) throw this.fault(`a value that begins with * refers to an anchor: ${quoteIt}`);
    parsed.repeatedCharacters += target.range![1] - target.range![0];
    if (parsed.repeatedCharacters <= repeatedCharactersMax) return target;
    throw this.fault('the aliases up to here repeat more than 4 MiB: use fewer, or make their anchors smaller');
  }

  #expect(kind: YamlValue['kind'], expected: string): void {
    if (this.kind === kind) return;
    const found = { nothing: 'no value', text: 'a single value', list: 'a list', map: 'entries' }[this.kind];
    throw this.fault(`${this.name} has ${found}: expected ${expected}`);
  }
}
