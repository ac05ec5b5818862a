import { getOrAdd } from '../../runtime/maps.ts';

/**
 * A zone's cached offset from UTC during one period of length `stretchMs`. The offset is `before` until `changeMs`, and
 * `after` from then on.
 */
interface Stretch {
  readonly before: number;
  readonly changeMs: number;
  readonly after: number;
}

const dayMs = 86_400_000;
/**
 * A zone's offsets from UTC are cached for periods of this length. No zone changes its clocks twice within such a
 * period.
 */
const stretchMs = 4 * dayMs;
const stretchesMax = 10_000;
const knownZones = new Map<string, Zone>();
const knownZonesMax = 16;

/**
 * Counts the calls to `Intl` by all zones. These calls are slow, so a loop over many times must pause when the count
 * has grown a lot.
 */
export const zoneWork = { asks: 0 };

/**
 * A time zone, which gives its offset from UTC at any moment. Offsets are cached, because `Intl` takes microseconds for
 * each. All times are in ms.
 */
export class Zone {
  static readonly utc = new Zone(undefined);
  readonly #format: Intl.DateTimeFormat | undefined;
  readonly #stretches = new Map<number, Stretch>();

  /** Returns undefined if no zone has this name. */
  static named(name: string): Zone | undefined {
    if (name === 'UTC') return Zone.utc;
    if (knownZones.size >= knownZonesMax && !knownZones.has(name)) knownZones.clear();
    try {
      const options = { timeZone: name, timeZoneName: 'longOffset', second: 'numeric' } as const;
      return getOrAdd(knownZones, name, () => new Zone(new Intl.DateTimeFormat('en-US', options)));
    } catch {
      return undefined;
    }
  }

  private constructor(format: Intl.DateTimeFormat | undefined) {
    this.#format = format;
  }

  /** Returns how far the zone's clocks are ahead of UTC at a moment. */
  offsetAt(ms: number): number {
    if (this.#format === undefined) return 0;
    const { before, changeMs, after } = this.#stretch(Math.floor(ms / stretchMs));
    return ms < changeMs ? before : after;
  }

  /** Returns the moments after `fromMs` and up to `toMs` at which the clocks change. */
  changesIn(fromMs: number, toMs: number): number[] {
    const changes: number[] = [];
    if (this.#format === undefined) return changes;
    for (let number = Math.floor(fromMs / stretchMs); number * stretchMs < toMs; number += 1) {
      const { changeMs } = this.#stretch(number);
      if (changeMs > fromMs && changeMs <= toMs) changes.push(changeMs);
    }
    return changes;
  }

  /**
   * Converts a local time to UTC. If a clock change skips that local time, returns the moment of the change.
   *
   * If the clocks go back, say from 01:00 to 00:00, some times occur twice. The start of the repeated period (00:00)
   * gives its first occurrence, so that a day that begins then includes both passes. Later times (00:01) give their
   * second occurrence.
   */
  momentOf(localMs: number): number {
    const [changeMs] = this.changesIn(localMs - dayMs, localMs + dayMs);
    if (changeMs === undefined) return localMs - this.offsetAt(localMs);
    const laterMs = localMs - this.offsetAt(changeMs);
    return laterMs > changeMs ? laterMs : Math.min(changeMs, localMs - this.offsetAt(changeMs - 1));
  }

  #stretch(number: number): Stretch {
    const known = this.#stretches.get(number);
    if (known !== undefined) return known;
    let low = number * stretchMs;
    let high = (number + 1) * stretchMs;
    const before = this.#stretches.get(number - 1)?.after ?? this.#ask(low);
    const after = this.#stretches.get(number + 1)?.before ?? this.#ask(high);
    // Clocks change at whole seconds.
    while (before !== after && high - low > 1_000) {
      const middle = low + Math.floor((high - low) / 2_000) * 1_000;
      if (this.#ask(middle) === before) low = middle;
      else high = middle;
    }
    const stretch = { before, changeMs: before === after ? Number.POSITIVE_INFINITY : high, after };
    if (this.#stretches.size >= stretchesMax) this.#stretches.clear();
    this.#stretches.set(number, stretch);
    return stretch;
  }

  #ask(ms: number): number {
    zoneWork.asks += 1;
    const [, sign, hours = 0, minutes = 0, seconds = 0] =
      /GMT([+−-])(\d+):(\d+)(?::(\d+))?/.exec(this.#format!.format(ms)) ?? [];
    const size = (Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds)) * 1_000;
    return sign === '+' ? size : 0 - size;
  }
}
