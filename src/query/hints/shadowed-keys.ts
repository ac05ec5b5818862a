import { type Path, shown } from '../../formats/documents/path.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { conjunctsOf } from '../expr.ts';
import type { Filter } from '../filter.ts';
import type { Check, Hint } from './field-check.ts';

/** Lists the paths of the key for which the filter does not require `$isKey` to be true or false in all matches. */
export function unguardedKeyPaths(filter: Filter, paths = filter.fields.map(({ path }) => path)): Path[] {
  const isGuarded = ({ name }: Path): boolean =>
    conjunctsOf(filter.expr)
      .map((each) => (each.op === 'not' ? each.args[0]! : each))
      .some((each) => each.op === 'test' && each.onRow !== undefined && each.path.name === name);
  return paths.filter((path) => path.readsKey && !isGuarded(path));
}

function guardAdvice({ name }: Path): string {
  return `Add "$isKey":true for ${shown(name)} at the top of the filter, or "$isKey":false if you mean the value's field.`;
}

/** Finds a value whose own field counts instead of its key. See docs/adr/0078-keys-and-bare-values.md. */
export class ShadowCheck implements Check {
  isOpen = true;
  readonly needsNames = false;
  readonly #path: Path;

  constructor(path: Path) {
    this.#path = path;
  }

  see(document: Document): void {
    this.isOpen &&= !this.#path.isInValue(document);
  }

  hint(): Hint | undefined {
    if (this.isOpen) return undefined;
    const field = this.#path.name;
    const message = `Some values have their own field ${shown(field)}, which counts instead of their key. ${guardAdvice(this.#path)}`;
    return { code: 'key_shadowed', field, message };
  }
}
