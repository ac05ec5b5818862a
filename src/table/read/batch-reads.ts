import { BitacoraError, orError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { raisePosition } from '../../runtime/positions.ts';
import { nextTurn } from '../../runtime/turns.ts';
import { KeyRun, keyStates } from '../../store/key-run.ts';
import { type Consistency, timed } from '../consistency.ts';
import type { ReserveValues } from '../memory/page-memory.ts';
import type { Reading } from '../peers.ts';
import { errorAsAnswer } from '../slices.ts';
import { notYet, type ReadParts } from './consistent-reads.ts';
import { notCaughtUp, readingOf } from './lookup.ts';
import type { Asked, Misses } from './misses.ts';
import type { PeerBatch, PeerBatches } from './peer-batches.ts';
import { ValueRoom } from './value-room.ts';

/** The results of reading many keys. Each item is a reading, or the error with which that key's read failed. */
export type Readings = readonly (Reading | BitacoraError)[];

export interface BatchReadsOptions extends Pick<ReadParts, 'store' | 'replica' | 'reads' | 'clock' | 'readTimeoutMs'> {
  /** It is undefined if the table has no peers. */
  readonly misses: Misses | undefined;
  /** It is undefined if the table has no peers or is divided, and with MISS_LOOKUP=never. */
  readonly peerBatches: PeerBatches | undefined;
  find(run: KeyRun): void;
  /** Returns the partition to report for a key that has no record. */
  partitionOf(key: Buffer): number;
  /** Returns the only partition that a read of the key must wait for, if there is one. Throws if the key is invalid. */
  scopeOf(key: Buffer, consistency: Consistency): number | undefined;
}

const ownRun = new KeyRun();
/** The most keys that a read looks up at once. A read of more keys lets other requests run first. */
const keysAtOnceMax = 1_024;

/**
 * Reads many keys at one moment, so that the result shows all of an atomic batch or none of it. All keys come from this
 * node's memory, or all from one peer's. See docs/adr/0088-reads-of-one-moment.md.
 */
export class BatchReads {
  readonly #options: BatchReadsOptions;
  readonly #nowMs = () => this.#options.clock.nowMs();

  constructor(options: BatchReadsOptions) {
    this.#options = options;
  }

  /** See `Table.readMany`. */
  async read(
    keys: readonly Buffer[],
    consistency: Consistency,
    valueBytesMax: number,
    reserve?: ReserveValues,
  ): Promise<Readings> {
    const { replica, peerBatches } = this.#options;
    const asked = await this.#waitFor(keys, consistency);
    const { positions } = replica.changes;
    const { clearedAtMs } = positions;
    const sound = keys.filter((_, i) => asked[i] === undefined);
    const areSound = asked.map((refusal) => refusal === undefined);
    const isBatch = this.isBatch(sound.length);
    const askPeer = () => peerBatches?.read(sound, valueBytesMax);
    const isTorn = isBatch && replica.mayBeTorn;
    let batch = isTorn ? await askPeer() : undefined;
    if (batch === undefined && consistency.level !== 'linearizable') {
      await this.#askForMisses(keys, asked, valueBytesMax);
      if (isBatch && !isTorn && (replica.mayBeTorn || this.#lacksValue(keys, asked))) batch = await askPeer();
    }
    const reserving = reserve?.(batch ? sound : keys.filter((_, i) => !(asked[i] instanceof BitacoraError)));
    if (reserving !== undefined) await reserving;
    // Memory that was cleared meanwhile no longer meets the consistency, nor has the values that were reserved for.
    const needsSameMemory = consistency.level !== 'local' || reserving !== undefined;
    if (needsSameMemory && positions.clearedAtMs !== clearedAtMs) {
      throw notCaughtUp('The read could return old values.');
    }
    if (batch === undefined) return this.#fromMemory(keys, asked, valueBytesMax, isBatch);
    const readings = refusingTorn(this.#fromPeer(sound, batch, valueBytesMax)).values();
    return asked.map((refusal, i) => (areSound[i] ? readings.next().value! : refusal!));
  }

  /** Whether this many keys can show a part of an atomic batch. The rows of a table of records never change. */
  isBatch(keyCount: number): boolean {
    return keyCount > 1 && !this.#options.replica.kind.hasRecords;
  }

  /**
   * Reads the keys from one peer that has reached the positions in `seen`, and raises those to the peer's own. Returns
   * undefined if no peer answers.
   */
  async readAtPeer(
    keys: readonly Buffer[],
    seen: Map<number, number>,
    valueBytesMax: number,
  ): Promise<Readings | undefined> {
    const batch = await this.#options.peerBatches?.read(keys, valueBytesMax, seen);
    for (const [partition, position] of batch?.positions.entries() ?? []) raisePosition(seen, partition, position);
    return batch && this.#fromPeer(keys, batch, valueBytesMax);
  }

  /** Waits for the consistency. Returns the error of each key that is invalid, or whose wait has failed. */
  async #waitFor(keys: readonly Buffer[], consistency: Consistency): Promise<Asked> {
    const { reads, scopeOf } = this.#options;
    const asked: Asked = new Array(keys.length).fill(undefined);
    const waiting = consistency.level === 'local' ? consistency : timed(consistency, this.#options);
    const scopes = new Map<number | undefined, number[]>();
    for (const [i, key] of keys.entries()) {
      const scope = orError(() => scopeOf(key, consistency));
      if (scope instanceof BitacoraError) asked[i] = scope;
      else if (waiting.level !== 'local') getOrAdd(scopes, scope, () => []).push(i);
    }
    if (waiting.level !== 'local') {
      const reach = async ([scope, places]: [number | undefined, number[]]): Promise<void> => {
        const failure = await errorAsAnswer(() => reads.reach(waiting, scope));
        if (failure instanceof BitacoraError) for (const i of places) asked[i] = failure;
      };
      await Promise.all([...scopes].map(reach));
    }
    if (keys.length > keysAtOnceMax) await nextTurn();
    return asked;
  }

  /** Asks peers for the keys of which memory has no record, and puts their results into `asked`. */
  #askForMisses(keys: readonly Buffer[], asked: Asked, valueBytesMax: number): Promise<void> | undefined {
    const { misses, find } = this.#options;
    if (misses === undefined) return undefined;
    ownRun.beginWith(keys);
    find(ownRun);
    const asking = misses.ask(ownRun, 0, asked, valueBytesMax);
    ownRun.end();
    return asking;
  }

  /** Whether peers have sent a value for a key of which memory still has no record. */
  #lacksValue(keys: readonly Buffer[], asked: Asked): boolean {
    const { store, clock } = this.#options;
    return asked.some(
      (each, i) => each !== undefined && mayBeTorn(each) && store.look(keys[i]!, clock.nowMs()) === undefined,
    );
  }

  /** Reads the keys from one state of memory. `asked` has the results for keys of which memory may have no record. */
  #fromMemory(keys: readonly Buffer[], asked: Asked, valueBytesMax: number, isBatch: boolean): Readings {
    const { store, replica, partitionOf } = this.#options;
    const refusal = isBatch && replica.mayBeTorn ? refusalOfTorn() : undefined;
    const room = new ValueRoom(valueBytesMax);
    const apart = isBatch && asked.some((each) => each && mayBeTorn(each)) ? refusalOfTorn() : undefined;
    ownRun.beginWith(keys);
    store.find(ownRun, this.#nowMs);
    try {
      return keys.map((key, i) => {
        const before = asked[i];
        if (before instanceof BitacoraError) return before;
        if (replica.partitions === undefined) return notYet(replica, 'not_caught_up');
        if (refusal !== undefined) return refusal;
        if (ownRun.states[i] !== keyStates.unknown) {
          const entry = ownRun.entry(i);
          if (ownRun.states[i] === keyStates.absent) return readingOf(entry.partition, 0, replica);
          return room.take(entry.valueBytes) ?? readingOf(entry.copy(valueBytesMax > 0), 0, replica);
        }
        if (before !== undefined) return (mayBeTorn(before) && apart) || room.admit(before);
        if (!replica.hasCaughtUp) return notCaughtUp('No peer was asked.');
        return readingOf(undefined, partitionOf(key), replica);
      });
    } finally {
      ownRun.end();
    }
  }

  /** Returns a peer's readings, unless memory has meanwhile come as far. A record that memory has too is its own. */
  #fromPeer(keys: readonly Buffer[], { readings, positions }: PeerBatch, valueBytesMax: number): Readings {
    const { store, replica } = this.#options;
    const hasArrived = positions.every((position, partition) => replica.position(partition) >= position);
    if (hasArrived && replica.hasCaughtUp && !replica.mayBeTorn) return this.#fromMemory(keys, [], valueBytesMax, true);
    const room = new ValueRoom(valueBytesMax);
    return readings.map((reading, i) => {
      if (reading instanceof BitacoraError) return reading;
      const own = store.view(keys[i]!, this.#nowMs)?.copy(false);
      const isOwn = own !== undefined && own.partition === reading.partition && own.offset === reading.found?.offset;
      return room.admit(isOwn ? { ...reading, source: 'log' } : reading);
    });
  }
}

export function mayBeTorn(reading: Reading | BitacoraError): boolean {
  return !(reading instanceof BitacoraError) && reading.mayBeTorn === true;
}

/** Replaces each reading that may be torn with an error. */
export function refusingTorn(readings: Readings): Readings {
  const refusal = readings.some(mayBeTorn) ? refusalOfTorn() : undefined;
  return refusal === undefined ? readings : readings.map((each) => (mayBeTorn(each) ? refusal : each));
}

function refusalOfTorn(): BitacoraError {
  const detail =
    'No node can read these keys at one moment now, so the result could show a part of a transaction. Try again later, or ask for fewer keys.';
  return new BitacoraError('not_caught_up', detail);
}
