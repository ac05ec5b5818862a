import { BitacoraError } from '../../runtime/errors.ts';
import type { Key } from '../keys/row.ts';
import type { Consistency, Reading } from '../peers.ts';
import { ValueRoom } from '../read/value-room.ts';
import { inSlices } from '../slices.ts';
import type { View } from '../view.ts';
import type { ChangePage, WatchRequest } from '../watch/changes.ts';
import { bytesOf, type Use, viewOf, withoutValue } from './rows-for.ts';

/** Throws if the client may read no record. A record outside of the view is like one that does not exist. */
function checkedView(use: Use): View {
  use.rights?.checkAny('read', 'read');
  return viewOf(use);
}

export function refusePrefix(prefix: Buffer | undefined): void {
  if (!prefix?.length) return;
  const detail = 'A table of records takes no "prefix". Filter by "$record.key" or "$record.partition" instead.';
  throw new BitacoraError('parameter_invalid', detail);
}

export async function readRecord(
  use: Use,
  text: Buffer,
  consistency: Consistency,
): Promise<{ key: Buffer; reading: Reading }> {
  const [view, key] = [checkedView(use), bytesOf(use.table, { text })];
  const reading = await use.table.read(key, consistency);
  return { key, reading: view.seesRecord(reading.found) ? reading : (withoutValue(reading) as Reading) };
}

export async function readRecords(
  use: Use,
  given: readonly Key[],
  consistency: Consistency,
  valueBytesMax: number,
): Promise<{ key: Buffer; reading: Reading | BitacoraError }[]> {
  const { table } = use;
  const view = given.length === 0 ? viewOf(use) : checkedView(use);
  // A row's key is always text.
  const keys = given.map((key) => bytesOf(table, Buffer.isBuffer(key) ? { text: key } : key));
  const readings = await table.readMany(keys, consistency, view.hasAllRows ? valueBytesMax : 0);
  if (view.hasAllRows) return readings.map((reading, i) => ({ key: keys[i]!, reading }));
  // The records of others must not use up the room of the response.
  const room = new ValueRoom(valueBytesMax);
  return inSlices([...keys.entries()], async ([i, key]) => {
    const reading = readings[i]!;
    const own = reading instanceof BitacoraError ? undefined : table.recall(key);
    return { key, reading: own && view.seesRecord(own.found) ? room.admit(own) : withoutValue(reading) };
  });
}

/** Returns the next new records that the client may read. */
export async function watchRecords(use: Use, request: WatchRequest): Promise<ChangePage> {
  const { table, rights } = use;
  const untilMs = table.clock.monotonicMs() + request.waitMs;
  if ('prefix' in request.keys) refusePrefix(request.keys.prefix);
  for (let next = request; ; ) {
    rights?.renew();
    checkedView(use);
    const page = await table.watch(next);
    rights?.renew();
    const view = checkedView(use);
    const changes = page.changes.filter(({ gone, record }) => gone === undefined && view.seesRecord(record));
    if (changes.length === page.changes.length) return page;
    const waitMs = untilMs - table.clock.monotonicMs();
    if (changes.length > 0 || waitMs <= 0 || request.signal?.aborted) return { ...page, changes };
    next = { ...request, after: page.position, waitMs };
  }
}
