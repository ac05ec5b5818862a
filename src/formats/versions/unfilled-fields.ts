import { withDeadline } from '../../runtime/clock.ts';
import { latestMs, type SchemaRegistry } from '../registry.ts';
import type { Fill } from './fill.ts';
import type { Naming, SeenSchemas } from './seen-schemas.ts';

/** The format of the values that name a schema of the registry. */
interface Framed {
  fillsOf(namings: readonly Naming[]): Promise<Fill[]>;
}

/** A request waits this long for the registry, only for the sake of a hint. */
const waitMsMax = 1_000;

/** Lists the fields that older records of a table lack, and that the setting `newestSchema` would fill. */
export class UnfilledFields {
  readonly #seen: SeenSchemas;
  readonly #hasEvents: boolean;
  readonly #registry: SchemaRegistry | undefined;
  readonly #framed: Framed | undefined;
  #revision = -1;
  #renewAtMs = Number.POSITIVE_INFINITY;
  #fills: readonly Fill[] = [];
  #paths: readonly string[] = [];
  #asking: Promise<unknown> | undefined;

  constructor(seen: SeenSchemas, hasEvents: boolean, registry?: SchemaRegistry, framed?: Framed) {
    this.#seen = seen;
    this.#hasEvents = hasEvents;
    this.#registry = registry;
    this.#framed = framed;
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
    const clock = this.#registry?.clock;
    const hasChanged = this.#revision !== this.#seen.revision;
    if (!hasChanged && !(clock && clock.monotonicMs() >= this.#renewAtMs)) return this.#asking;
    this.#revision = this.#seen.revision;
    const { named } = this.#seen;
    // If all records have one schema, a field is in all rows or in none. The registry need not be asked then.
    if (clock === undefined || named.length < 2) {
      this.#list([]);
      return undefined;
    }
    this.#renewAtMs = clock.monotonicMs() + latestMs;
    this.#list(this.#fills);
    const asked = this.#framed!.fillsOf(named).then((fills) => this.#list(fills));
    if (hasChanged) {
      this.#asking = withDeadline(asked, waitMsMax, clock).then(() => {
        this.#asking = undefined;
      });
    }
    return this.#asking;
  }

  #list(fills: readonly Fill[]): void {
    this.#fills = fills;
    this.#paths = [...new Set([...fills, ...this.#seen.fills].flatMap((fill) => fill.paths(this.#hasEvents)))].sort();
  }
}
