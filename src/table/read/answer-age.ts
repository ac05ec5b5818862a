import type { AgeNotes, Consistency } from '../consistency.ts';
import type { Replica } from '../replica/replica.ts';

/** The consistency of a read that collects the age of its answer. */
export type Measured = Consistency & { readonly age: AnswerAge };

/**
 * Collects the age of the data that one answer is made of. The answer has every write that Kafka acknowledged more than
 * this age before the request came. The age is noted when the data is read, because a node may catch up before it
 * responds, and a part of a divided table has the age of the node that keeps it.
 */
export class AnswerAge implements AgeNotes {
  readonly #replica: Replica;
  /** Whether the age of this node's memory counts toward the answer's age. It does unless the read is linearizable. */
  readonly #takesMemory: boolean;
  readonly #wasFromSnapshot: boolean;
  #ms: number;

  constructor(replica: Replica, { level }: Pick<Consistency, 'level'>) {
    this.#replica = replica;
    this.#takesMemory = level !== 'linearizable';
    this.#wasFromSnapshot = replica.isFromSnapshot;
    this.#ms = this.#ownMs;
  }

  get #ownMs(): number {
    return this.#takesMemory ? (this.#replica.lineage?.ageMs() ?? 0) : 0;
  }

  note(ageMs: number): void {
    this.#ms = Math.max(this.#ms, ageMs);
  }

  /**
   * The age of the answer's oldest data. It checks the age of this node's memory again, because the memory may have
   * been dropped since the request came.
   */
  get ms(): number {
    return Math.max(this.#ms, this.#ownMs);
  }

  /** The age that the response has to state, or undefined if it need state none. See `Replica.staleMsOf`. */
  get staleMs(): number | undefined {
    return this.#replica.staleMsOf(this.ms, this.#wasFromSnapshot);
  }
}
