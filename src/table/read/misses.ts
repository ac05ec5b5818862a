import { BitacoraError } from '../../runtime/errors.ts';
import { KeyRun, keyStates } from '../../store/key-run.ts';
import type { StoredValue } from '../../store/store.ts';
import { sessionAfter } from '../consistency.ts';
import type { Peers, Reading } from '../peers.ts';
import type { Replica } from '../replica/replica.ts';
import type { Lookups } from './lookup.ts';
import { ValueRoom } from './value-room.ts';

/** The results of asking peers, by the index of the key: a reading, an error, or undefined if there is no result. */
export type Asked = (Reading | BitacoraError | undefined)[];

export interface MissesOptions {
  readonly lookups: Lookups;
  readonly peers: Peers;
  readonly replica: Replica;
  find(run: KeyRun): void;
  /** Returns the partition to report for a key that has no record. */
  partitionOf(key: Buffer): number;
}

/** The keys that memory does not know, with one character for each byte, and their indexes in `Asked`. */
interface Unknown {
  readonly keys: string[];
  readonly places: number[];
}

const ownRun = new KeyRun();

/** Asks peers for those keys of a batch (a `KeyRun`) that are not in this node's memory. */
export class Misses {
  readonly #options: MissesOptions;

  constructor(options: MissesOptions) {
    this.#options = options;
  }

  /**
   * Asks peers for the keys that the last look-up of `run` has left unknown. `asked[i]` gets the result for the key at
   * `from + i`, and keys that already have a result are skipped. A value is marked `mayBeTorn`, because memory may lack
   * the rest of its atomic batch. The caller may reuse `run` once this method returns.
   */
  async ask(run: KeyRun, from: number, asked: Asked, valueBytesMax: number): Promise<void> {
    const { lookups } = this.#options;
    const all = unknownIn(run, from, asked);
    const room = new ValueRoom(valueBytesMax);
    const values: StoredValue[] = [];
    for (let start = 0; start < all.keys.length; ) {
      const end = start + lookups.keysAtOnce;
      const slice = { keys: all.keys.slice(start, end), places: all.places.slice(start, end) };
      // Look the keys up in memory again, because their records may have arrived during the wait for earlier slices.
      const { keys, places } = start === 0 ? slice : this.#stillUnknown(slice);
      start = end;
      const readings = (keys.length > 0 && (await lookups.findMany(keys, this.#homeOf))) || [];
      for (let i = 0; i < readings.length; i += 1) {
        const reading = room.admit(readings[i]!);
        asked[places[i]!] = reading;
        if (reading instanceof BitacoraError || reading.found === undefined) continue;
        asked[places[i]!] = { ...reading, mayBeTorn: true };
        if (reading.source === 'peer') values.push(reading.found);
      }
    }
    if (values.length > 0 && asked.length > 1) await this.#catchUpWith(values);
  }

  readonly #homeOf = (key: string): number =>
    this.#options.replica.partitions === 1 ? 0 : this.#options.partitionOf(Buffer.from(key, 'latin1'));

  #stillUnknown({ keys, places }: Unknown): Unknown {
    ownRun.beginWith(keys.map((key) => Buffer.from(key, 'latin1')));
    this.#options.find(ownRun);
    const isUnknown = (_: unknown, i: number): boolean => ownRun.states[i] === keyStates.unknown;
    const unknown = { keys: keys.filter(isUnknown), places: places.filter(isUnknown) };
    ownRun.end();
    return unknown;
  }

  /**
   * Waits briefly until this node has applied the values that came from peers, so that memory alone can answer for all
   * keys. A healthy node needs only milliseconds.
   */
  async #catchUpWith(values: readonly StoredValue[]): Promise<void> {
    const { replica, peers } = this.#options;
    if (!replica.hasCaughtUp) return;
    const { positions } = sessionAfter(values);
    await Promise.all([...positions].map(([partition, to]) => replica.reaches(partition, to, peers.timeoutMs)));
  }
}

function unknownIn({ bytes, starts, ends, states }: KeyRun, from: number, asked: Asked): Unknown {
  const unknown: Unknown = { keys: [], places: [] };
  let text: string | undefined;
  const base = starts[from]!;
  for (let i = 0; i < asked.length; i += 1) {
    if (states[from + i] !== keyStates.unknown || asked[i] !== undefined) continue;
    text ??= bytes.toString('latin1', base, ends[from + asked.length - 1]);
    unknown.keys.push(text.slice(starts[from + i]! - base, ends[from + i]! - base));
    unknown.places.push(i);
  }
  return unknown;
}
