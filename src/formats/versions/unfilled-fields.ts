import { withDeadline } from '../../runtime/clock.ts';
import { latestMs, type SchemaRegistry } from '../registry.ts';
import type { Fill } from './fill.ts';
import type { Naming, SeenSchemas } from './seen-schemas.ts';

/** The format of the values that name a schema of the registry. */
interface Framed {
  lackingFills(namings: readonly Naming[]): Promise<Fill[]>;
}

interface UnfilledFieldsOptions {
  readonly seen: SeenSchemas;
  /** Whether the table has the setting `newestSchema`. */
  readonly fills: boolean;
  readonly hasEvents: boolean;
  readonly registry: SchemaRegistry | undefined;
  readonly framed: Framed | undefined;
}

/** A request waits this long for the registry, only for the sake of a hint. */
const waitMsMax = 1_000;

/**
 * Lists the fields that older records of a table lack, and that the setting `newestSchema` would fill. If the table has
 * that setting, they are the fields of types whose subjects the login may not read.
 */
export class UnfilledFields {
  readonly #options: UnfilledFieldsOptions;
  #revision = -1;
  #renewAtMs = Number.POSITIVE_INFINITY;
  #fills: readonly Fill[] = [];
  #paths: readonly string[] = [];
  #asking: Promise<unknown> | undefined;

  constructor(options: UnfilledFieldsOptions) {
    this.#options = options;
  }

  /** The paths of the fields, without the numbers of items. Call `prepare` first. */
  get paths(): readonly string[] {
    return this.#paths;
  }

  /**
   * Brings `paths` up to date. It returns a promise only if the table has seen further schemas of the registry. Never
   * rejects.
   */
  prepare(): Promise<unknown> | undefined {
    const { seen, registry, framed } = this.#options;
    const clock = registry?.clock;
    const hasChanged = this.#revision !== seen.revision;
    if (!hasChanged && !(clock && clock.monotonicMs() >= this.#renewAtMs)) return this.#asking;
    this.#revision = seen.revision;
    const { named } = seen;
    // If all records have one schema, a field is in all rows or in none. The registry need not be asked then.
    if (clock === undefined || named.length < 2) {
      this.#list([]);
      return undefined;
    }
    this.#renewAtMs = clock.monotonicMs() + latestMs;
    this.#list(this.#fills);
    const asked = framed!.lackingFills(named).then((fills) => this.#list(fills));
    if (hasChanged) {
      this.#asking = withDeadline(asked, waitMsMax, clock).then(() => {
        this.#asking = undefined;
      });
    }
    return this.#asking;
  }

  #list(fills: readonly Fill[]): void {
    const { seen, fills: hasSetting, hasEvents } = this.#options;
    this.#fills = fills;
    const all = hasSetting ? fills : [...fills, ...seen.fills];
    this.#paths = [...new Set(all.flatMap((fill) => fill.paths(hasEvents)))].sort();
  }
}
