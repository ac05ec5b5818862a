import { unsupported } from '../sql-error.ts';

/** An item of the tree. Tokens stay as PostgreSQL printed them, so that a part of the tree can be handed back to it. */
type Item = Node | Item[] | string;

const none = '<>';

/** A node of PostgreSQL's analysed tree. Its kinds and fields are those of primnodes.h and parsenodes.h. */
export class Node {
  readonly kind: string;
  readonly #fields: ReadonlyMap<string, Item>;

  constructor(kind: string, fields: ReadonlyMap<string, Item>) {
    this.kind = kind;
    this.#fields = fields;
  }

  /** Returns whether the field exists and is not empty, false or 0. */
  has(field: string): boolean {
    const item = this.#fields.get(field) ?? none;
    return item !== none && item !== 'false' && item !== '0';
  }

  number(field: string): number {
    return Number(this.#fields.get(field));
  }

  name(field: string): string {
    return unescaped(this.#fields.get(field) as string);
  }

  child(field: string): Node {
    return this.#fields.get(field) as Node;
  }

  /** Returns the items of a field. A field with a single node counts as a list of one. */
  list<T extends Item = Node>(field: string): T[] {
    const item = this.has(field) ? this.#fields.get(field) : [];
    return (Array.isArray(item) ? item : [item]) as T[];
  }

  /**
   * Returns a field's list of numbers. PostgreSQL begins such a list with a letter for its type, as in `(i 1 2)`, and
   * that letter is skipped.
   */
  numbers(field: string): number[] {
    return this.list<string>(field).slice(1).map(Number);
  }

  names(field: string): string[] {
    return this.list<string>(field).map((name) => unescaped(name.slice(1, -1)));
  }

  children(): Node[] {
    return [...this.#fields.values()].flat(2).filter((item) => item instanceof Node);
  }

  /** Prints the node as PostgreSQL reads it. `replace` may return another text for a node below it. */
  print(replace: (node: Node) => string | undefined): string {
    const printed = (item: Item): string => {
      if (item instanceof Node) return replace(item) ?? item.print(replace);
      return typeof item === 'string' ? item : `(${item.map(printed).join(' ')})`;
    };
    return `{${this.kind}${[...this.#fields].map(([field, item]) => ` :${field} ${printed(item)}`).join('')}}`;
  }
}

function unescaped(token: string): string {
  return token.replace(/\\(.)/gs, '$1');
}

export function parseTree(text: string): Node {
  // Undo PostgreSQL's line wrapping. It breaks lines at a space, or after 78 characters inside a longer token.
  const line = text.replace(/^([^ \n]{78})\n(?![:"])/gm, '$1').replaceAll('\n', ' ');
  const tokens = line.match(/[(){}]|(?:\\.|[^ (){}\\])+/gs)!;
  let at = 0;
  const item = (): Item => {
    const token = tokens[at++];
    if (token === undefined) throw unsupported('A name with this many special characters', 'Choose a simpler name.');
    if (token === '(') {
      const list: Item[] = [];
      while (tokens[at] !== ')') list.push(item());
      at += 1;
      return list;
    }
    if (token !== '{') return token;
    const kind = tokens[at++]!;
    const fields = new Map<string, Item>();
    while (tokens[at] !== '}') {
      const field = (item() as string).slice(1);
      // A constant's value is printed as its length, followed by its bytes in brackets. These tokens are kept together
      // as one field.
      if (field === 'constvalue' && tokens[at] !== none) {
        const end = tokens.indexOf(']', at) + 1;
        fields.set(field, tokens.slice(at, end).join(' '));
        at = end;
      } else fields.set(field, item());
    }
    at += 1;
    return new Node(kind, fields);
  };
  return item() as Node;
}
