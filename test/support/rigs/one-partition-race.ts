import type { StoredValue } from '../../../src/store/store.ts';
import { type LocalView, LookupRace } from '../../../src/table/read/lookup-race.ts';

/** What a node knows of the only partition. */
export interface PartitionView {
  readonly position: number;
  readonly end: number;
  readonly caughtUp: boolean;
  readonly nowMs: number;
}

export interface PartitionAnswer {
  readonly position: number;
  readonly caughtUp: boolean;
  readonly value: StoredValue | undefined;
}

/** The race of a look-up in a topic of one partition, of which tests speak without lists. */
export class OnePartitionRace {
  readonly #race: LookupRace;

  constructor(peers: Iterable<string>, here: PartitionView) {
    this.#race = new LookupRace(peers, 0, viewOf(here));
  }

  get outcome(): LookupRace['outcome'] {
    return this.#race.outcome;
  }

  get dropped(): LookupRace['dropped'] {
    return this.#race.dropped;
  }

  get wantsEnd(): boolean {
    return this.#race.wantedEnd !== undefined;
  }

  answered(peer: string, { position, ...answer }: PartitionAnswer, here: PartitionView): void {
    this.#race.answered(peer, { ...answer, positions: [position] }, viewOf(here));
  }

  failed(peer: string, here: PartitionView): void {
    this.#race.failed(peer, viewOf(here));
  }

  endAsked(): void {
    this.#race.endAsked();
  }

  endIs(end: number, here: PartitionView): void {
    this.#race.endIs(end, viewOf(here));
  }

  endUnknown(here: PartitionView): void {
    this.#race.endUnknown(viewOf(here));
  }

  logDelivered(): void {
    this.#race.logDelivered();
  }

  deadline(here: PartitionView): void {
    this.#race.deadline(viewOf(here));
  }

  abandon(): void {
    this.#race.abandon();
  }
}

function viewOf({ position, end, caughtUp, nowMs }: PartitionView): LocalView {
  return { partitions: 1, position: () => position, end: () => end, isCaughtUp: () => caughtUp, nowMs };
}
