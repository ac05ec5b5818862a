// The one rule by which all commands read --zone and a time of day. A command turns such times into UTC before it
// passes them on.

import { isClock, parseTime } from '../formats/times/time.ts';
import { Zone } from '../formats/times/zone.ts';
import { text } from '../runtime/options/option-types.ts';
import { UsageError } from '../runtime/options/read-options.ts';

export interface Bounds {
  readonly since?: string | undefined;
  readonly until?: string | undefined;
  readonly zone?: string | undefined;
}

const dayMs = 86_400_000;
/** The hour after midnight needs two digits, because 0:10 is a position and 0:05 looks like one. */
export const timeOfDayPattern = '(?:[1-9]|[01]\\d|2[0-3]):[0-5]\\d(?::[0-5]\\d(?:\\.\\d{1,3})?)?';

export const zoneFlag = {
  type: text(/^.+$/, 'the name of a time zone', 'ZONE'),
  help: 'The time zone of the times without an offset, such as Europe/Madrid. Default: UTC.',
} as const;

/** Returns the time zone with this name. Throws a `UsageError` if there is none. */
export function zoneOf(name: string): Zone {
  const zone = Zone.named(name);
  if (zone !== undefined) return zone;
  throw new UsageError(`there is no time zone ${JSON.stringify(name)}: write a name such as Europe/Madrid`);
}

/** Returns a moment as the zone's local time with its offset, such as 2026-03-01T11:00:00.000+01:00. */
export function timeInZone(zone: Zone, timeMs: number): string {
  const offsetMs = zone.offsetAt(timeMs);
  const offset = new Date(Math.abs(offsetMs)).toISOString().slice(11, offsetMs % 60_000 === 0 ? 16 : 19);
  return `${new Date(timeMs + offsetMs).toISOString().slice(0, -1)}${offsetMs < 0 ? '-' : '+'}${offset}`;
}

export function isTimeOfDay(given: string): boolean {
  return new RegExp(`^${timeOfDayPattern}$`).test(given);
}

/**
 * Returns the flags with their local times in UTC. Durations, positions and other texts stay as they are.
 *
 * A time of day is the latest one that has come. As `until`, it is the next one from `since`, if that is a date or a
 * time. `note` is told which day was taken. Throws a `UsageError` if the zone or the time of day does not exist.
 */
export function withFixedTimes<Flags extends Bounds>(
  flags: Flags,
  note: (line: string) => void,
  nowMs = Date.now(),
): Flags {
  const zone = zoneOf(flags.zone ?? 'UTC');
  const fixed = (given: string | undefined, sinceMs?: number): string | undefined => {
    if (given === undefined) return undefined;
    if (!isTimeOfDay(given)) {
      if (/^(?!0:[1-9])\d\d?:\d\d$/.test(given)) {
        throw new UsageError(`${given} is no time of day: write one from 00:00 to 23:59`);
      }
      const ms = flags.zone === undefined ? undefined : datedMsOf(given, zone);
      return ms === undefined ? given : new Date(ms).toISOString();
    }
    const moments = momentsAround(sinceMs ?? nowMs, given, zone);
    const ms = sinceMs === undefined ? moments.findLast((at) => at <= nowMs)! : moments.find((at) => at >= sinceMs)!;
    const advice = flags.zone === undefined ? ' For another time zone than UTC, add --zone.' : '';
    const future = ms > nowMs ? ', which has not come yet' : '';
    note(`${given} means ${timeInZone(zone, ms).replace('.000', '')}${future}.${advice}`);
    return new Date(ms).toISOString();
  };
  const since = fixed(flags.since);
  return { ...flags, since, until: fixed(flags.until, datedMsOf(since ?? '', zone)) };
}

/** Applies `withFixedTimes` to a single time. */
export function fixedTime(given: string, zone: string | undefined, note: (line: string) => void): string {
  return withFixedTimes({ since: given, zone }, note).since;
}

function datedMsOf(given: string, zone: Zone): number | undefined {
  const time = /^\d{4}-/.test(given) ? parseTime(given) : undefined;
  if (time === undefined || isClock(time.form)) return undefined;
  // Timestamps are whole milliseconds, so rounding up changes no comparison with a bound.
  const ms = Number((time.nanos + 999_999n) / 1_000_000n);
  return time.form === 'zoned' ? ms : zone.momentOf(ms);
}

/** Returns the moments of a time of day on the day of `nearMs`, and on the days before and after it. */
function momentsAround(nearMs: number, timeOfDay: string, zone: Zone): number[] {
  const clockMs = Date.parse(`1970-01-01T${timeOfDay.replace(/^\d:/, '0$&')}Z`);
  const today = Math.floor((nearMs + zone.offsetAt(nearMs)) / dayMs);
  return [today - 1, today, today + 1].flatMap((day) => {
    const localMs = day * dayMs + clockMs;
    const ms = zone.momentOf(localMs);
    // When the clocks go back, a time comes twice.
    const firstMs = localMs - zone.offsetAt(ms - dayMs);
    return firstMs + zone.offsetAt(firstMs) === localMs ? [firstMs, ms] : [ms];
  });
}
