import type { Filter } from '../../query/filter.ts';
import type { Relations } from '../../query/include-plan.ts';
import type { NamedView } from '../../query/named-view.ts';
import { nextTurn } from '../../runtime/turns.ts';
import type { Basics } from '../parts.ts';
import { inSteps } from '../steps.ts';
import { View } from '../view.ts';
import { fieldsPerSample, hintsFor, needing } from './hints.ts';

type Parts = Pick<Basics, 'store' | 'placement' | 'format' | 'clock' | 'logger'>;

/** Each named view is checked at most this often. If you change the interval, update docs/contributors/QUERIES.md. */
const checkEveryMs = 60_000;
const allRows = { view: View.all, texts: {} };

/**
 * Finds mistakes in a table's named views, such as a misspelled field, and logs them. The checks use a sample of the
 * whole table, including rows that a view hides. So their findings go to the log, and never to the view's clients as
 * hints.
 */
export class ViewChecks {
  readonly #parts: Parts;
  readonly #states = new WeakMap<NamedView, { nextMs: number; readonly logged: Set<string> }>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /**
   * Checks a named view for mistakes in the background, such as a field that no sampled row has, and logs a warning for
   * each new one. It does nothing for other views, or if the view was checked within the last minute.
   */
  consider({ declaration, filter }: View, relations: Relations): void {
    if (declaration === undefined || filter === undefined) return;
    const { clock, logger } = this.#parts;
    const nowMs = clock.monotonicMs();
    const { nextMs = nowMs, logged = new Set<string>() } = this.#states.get(declaration) ?? {};
    if (nowMs < nextMs) return;
    this.#states.set(declaration, { nextMs: nowMs + checkEveryMs, logged });
    this.#check(declaration, filter, relations, logged).catch((err: unknown) =>
      logger.error({ err }, 'the check of a view failed'),
    );
  }

  async #check(definition: NamedView, filter: Filter, relations: Relations, logged: Set<string>): Promise<void> {
    const linking = relations.all
      .filter(({ name }) => definition.settings.relations.some((each) => each.split('.')[0] === name))
      .flatMap(({ link }) => link!.parentFields.map(({ name }) => name));
    const compared = filter.fields.map((field) => ({
      ...field,
      isClaimed: definition.claimed.includes(field.path.name),
    }));
    const fields = [...compared, ...[...definition.shown.names, ...definition.tested, ...linking].map(needing)];
    for (let at = 0; at < fields.length; at += fieldsPerSample) {
      // Yield to the event loop before each sample, because a sample may run for a full time slice before its own first
      // pause.
      await nextTurn();
      const some = fields.slice(at, at + fieldsPerSample);
      const hints = await inSteps(hintsFor(this.#parts, allRows, some, undefined));
      for (const { code, field, message } of hints) {
        const mistake = `${code} ${field}`;
        if (code === 'conditions_joined' || logged.has(mistake)) continue;
        logged.add(mistake);
        this.#parts.logger.warn(`view "${definition.name}" may show other rows or fields than you meant. ${message}`);
      }
    }
  }
}
