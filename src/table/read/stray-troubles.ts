import { type Trouble, trouble } from '../../runtime/troubles.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import type { ReplicaParts } from '../replica/replica.ts';
import { strayKeysMax } from '../stray-keys.ts';

const quotedBytesMax = 200;

/** Reports a key of a divided table that has a value outside its home. It quotes the key only if `isPublic`. */
export function strayTroubles(parts: ReplicaParts & { readonly isPublic?: boolean | undefined }): Trouble[] {
  const { homes, replica, format, isPublic, clock } = parts;
  const example = replica.hasCaughtUp ? homes.strayExample(replica.partitions!, clock.nowMs()) : undefined;
  if (example === undefined) return [];
  const { key, copy, home, isListed } = example;
  const isQuoted = isPublic && key.length <= quotedBytesMax;
  const shown = isQuoted ? JSON.parse(`{${format.key.members(key.toString('latin1'))}}`) : undefined;
  const name = shown
    ? `the key ${JSON.stringify(shown.key)}${shown.keyEncoding ? ` (in ${shown.keyEncoding})` : ''}`
    : 'a key';
  const place = `${name} has a value at offset ${copy.offset} of partition ${copy.partition}, but belongs to partition ${home}`;
  const others = homes.strays.keys.size - 1;
  if (isListed) return [trouble('stray_keys', others === 0 ? place : `${place}; ${others} more keys are astray`)];
  const advice = `Set PARTITIONER to what the producers use. A node lists up to ${withCommas(strayKeysMax)} stray keys. With more, or after partitions were added, copy the table into a new topic.`;
  return [trouble('stray_keys', `${place}, and every read asks nodes of all parts`, advice)];
}
