import { Recent } from '../../runtime/recent.ts';
import type { Parsed } from '../command.ts';
import { scan } from './literals.ts';

const charactersMax = 500_000;

/** Remembers how the SQL process has split texts into statements, so that the node can do that without it. */
export class Splits {
  readonly #byText = new Recent<readonly Parsed[]>(charactersMax);
  /**
   * Texts with one query are kept by their template, because they split alike whatever their literals are. `before`
   * and `after` count the characters around the query.
   */
  readonly #byTemplate = new Recent<{ parsed: Parsed; before: number; after: number }>(charactersMax);

  async of(rights: string, text: string, split: () => Promise<Parsed[]>): Promise<readonly Parsed[]> {
    const template = scan(text)?.template;
    if (template === undefined) return split();
    const query = this.#byTemplate.get(`${rights}\0${template}`);
    if (query !== undefined) return [{ ...query.parsed, text: text.slice(query.before, text.length - query.after) }];
    const known = this.#byText.get(`${rights}\0${text}`);
    if (known !== undefined) return known;
    const all = await split();
    const [parsed] = all;
    if (all.length === 1 && parsed?.kind === 'query') {
      const before = [...text].slice(0, parsed.offset).join('').length;
      const after = text.length - before - parsed.text.length;
      this.#byTemplate.set(`${rights}\0${template}`, { parsed, before, after });
    } else this.#byText.set(`${rights}\0${text}`, all);
    return all;
  }
}
