import type { Epoch } from '../../kafka/log.ts';
import { Backoff, pause } from '../../runtime/clock.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { SharedWork } from '../../runtime/promises.ts';
import type { KeyIndex } from '../index/key-index.ts';
import type { AgreedHomes, Fence } from '../protocol/old-records.ts';
import {
  agreementRecord,
  type Generation,
  laterOwner,
  ownerRecord,
  type SideRecord,
  spellingRecord,
  type TableSide,
} from '../protocol/side-records.ts';
import { notCaughtUp } from '../read/lookup.ts';
import { inSlices } from '../slices.ts';
import type { WriteParts } from './parts.ts';
import type { SideTopic } from './side-topic.ts';

export interface OwnerParts extends WriteParts {
  readonly agreement: Agreement;
  /** Returns the index of the keys' spellings, or undefined if keys are plain bytes. */
  readonly keyIndex: () => KeyIndex | undefined;
}

/** The state that an owner depends on. If any of it changes, the owner must take its partition over again. */
interface Terms {
  readonly active: Generation | undefined;
  readonly old: AgreedHomes | undefined;
}

/**
 * A proposed change of the agreement is pending until the node that proposed it has fenced the owners of all
 * partitions. If that takes longer than this, plus some time for each partition, the node has probably died, and other
 * nodes finish the change.
 */
const pendingMs = 4_000;
const pendingMsPerPartition = 50;

/**
 * Makes sure that all nodes write each key to the same partition, and tracks the owner of each partition. The agreement
 * is stored in the side topic. An old record in the table's own topic overrides it. See
 * docs/adr/0018-conditional-writes.md.
 */
export class Agreement {
  readonly #options: WriteParts & { readonly side: SideTopic };
  #terms: Terms | undefined;
  readonly #settling = new SharedWork();
  readonly #spelling = new SharedWork();
  #isAdoptionRefused = false;

  constructor(options: WriteParts, side: SideTopic) {
    const { homes, replica } = options;
    this.#options = { ...options, side };
    homes.agreedInSide = () => this.active ?? side.former?.of(replica.topic?.topicId)?.active;
    homes.isSpellingAgreed = () => this.spelling !== undefined;
  }

  get active(): Generation | undefined {
    return this.#side()?.active;
  }

  /**
   * An example key whose spelling all nodes use for new keys. If it is undefined, each node spells new keys like the
   * newest key that it has.
   */
  get spelling(): Buffer | undefined {
    return this.#side()?.spelling;
  }

  /**
   * Proposes that all nodes encode new keys the way that `example` is encoded. It does nothing if the nodes have
   * already agreed on a spelling. Rejects with `log_rejected` if the side topic cannot be used.
   */
  agreeOnSpelling(example: Buffer): Promise<void> {
    const { log, side, replica, homes } = this.#options;
    return this.#spelling.join(async () => {
      await this.refresh();
      if (this.spelling !== undefined) return;
      this.#checkSide();
      // With an agreed spelling, some plain writes need an owner too. They would all fail if Kafka allowed none.
      if (!homes.haveOwners) await log.checkTakeOver();
      const { topicId } = replica.topic ?? {};
      await this.#append(spellingRecord(topicId, side.former?.of(topicId)?.spelling ?? example));
    });
  }

  /**
   * A token for the current agreement. It becomes a new object whenever anything changes that owners depend on, so
   * owners compare it by identity. While it is undefined, owners must wait for `settle`.
   */
  get terms(): object | undefined {
    const { homes, replica, side } = this.#options;
    const old = homes.records.homes;
    const { active, pending } = this.#side() ?? {};
    if (active === undefined || pending !== undefined || side.records.hasNewer || !side.isKnown) return undefined;
    if ((old ?? active).partitions > (replica.partitions ?? 0)) return undefined;
    if (this.#terms?.active !== active || this.#terms.old !== old) this.#terms = { active, old };
    return this.#terms;
  }

  /** The node that took the partition over last, as far as this one has heard. */
  ownerOf(partition: number): Fence | undefined {
    const fence = this.#options.homes.records.fence(partition);
    const hint = this.#side()?.owners.get(partition);
    return hint === undefined ? fence : laterOwner(fence, hint);
  }

  /** Reads the side topic up to its current end. */
  refresh(): Promise<void> {
    return this.#options.side.refresh();
  }

  /**
   * Makes one attempt to get an agreement into force. If there is none, it proposes one. If a rehome is under way, it
   * waits for the new agreement to take effect. Callers repeat the call until the getter `terms` shows that an
   * agreement is in force.
   */
  settle(): Promise<void> {
    return this.#settling.join(() => this.#settle());
  }

  /**
   * Copies an agreement that only an old record has into the side topic, because Kafka may delete that record. Call it
   * repeatedly. It gives up once Kafka has refused, and leaves it to the next operation to report that.
   */
  adoptOld(): void {
    const { homes, replica } = this.#options;
    const isOnlyOld = homes.records.homes !== undefined && !homes.haveOwners;
    if (!isOnlyOld || this.#isAdoptionRefused || !replica.hasCaughtUp) return;
    this.settle().catch((error: unknown) => {
      this.#isAdoptionRefused = hasCode(error, 'log_rejected');
    });
  }

  /** Waits until the node has applied everything that owners wrote before the last change of the agreement. */
  async reachMarkers(): Promise<void> {
    const { placement } = this.#options;
    for (const [partition, end] of (this.active?.markers ?? []).entries()) {
      if (placement.reads(partition)) await this.#reach(partition, end);
    }
  }

  /** Tells other nodes that this node now owns the partition. */
  announce(partition: number, { producerId, producerEpoch }: Epoch): void {
    const { side, replica, peers } = this.#options;
    side.hint(ownerRecord(replica.topic?.topicId, partition, { producerId, producerEpoch, node: peers?.ownId ?? '' }));
  }

  /**
   * Changes the agreed partitioner and number of partitions while nodes run. If another node begins a change at the
   * same moment, the first proposal wins.
   */
  async move(homes: AgreedHomes): Promise<void> {
    await this.#propose('pending', { ...homes, generation: (this.active?.generation ?? 0) + 1 });
    await this.#activate();
  }

  /**
   * Returns this table's records in the side topic. It is a method, because V8 is slow to call a private getter and
   * every write calls it.
   */
  #side(): TableSide | undefined {
    const { side, replica } = this.#options;
    return side.records.of(replica.topic?.topicId);
  }

  async #settle(): Promise<void> {
    const { topic, log, side, replica, homes } = this.#options;
    await this.refresh();
    if (side.records.hasNewer) {
      const detail = `A later release of bitacora has written to topic "${topic}". Nothing was written. Upgrade this node.`;
      throw new BitacoraError('topic_unusable', detail);
    }
    if (this.terms !== undefined) return;
    const pending = this.#side()?.pending;
    if (pending !== undefined) return this.#awaitPending(pending);
    this.#checkSide();
    // The partitioner is chosen from the existing keys, so the node must have read them all.
    if (!replica.hasCaughtUp) throw notCaughtUp('It cannot own a partition yet.');
    const { active } = this;
    if (active !== undefined && active.partitions > replica.partitions!) {
      // Without topic ids, the agreement may belong to a deleted topic of the same name.
      const { topicId, partitions = active.partitions } = (await log.describe()) ?? {};
      if (topicId !== undefined || partitions >= active.partitions) return replica.follower.look();
      return this.#propose('active', { ...homes.proposal(partitions), generation: active.generation + 1 });
    }
    // Before the first agreement, check that Kafka lets this node take partitions over. With an agreement, plain writes
    // go through owners too, so all writes would fail otherwise.
    if (!homes.haveOwners) await log.checkTakeOver();
    if (this.terms !== undefined || replica.partitions === undefined) return;
    await this.#propose('active', { generation: 1, ...(homes.agreed ?? homes.proposal(replica.partitions)) });
  }

  #propose(state: 'pending' | 'active', generation: Generation): Promise<void> {
    return this.#append(agreementRecord(this.#options.replica.topic?.topicId, state, generation));
  }

  async #append(record: SideRecord): Promise<void> {
    await this.#options.side.append(record);
    this.#checkSide();
  }

  /** Throws `log_rejected`, with the cause and its cure, if this node is known to be unable to use the side topic. */
  #checkSide(): void {
    const { refusal } = this.#options.side;
    if (refusal === undefined) return;
    const detail = `Nothing was written, because this write needs a topic in which nodes agree on owners: ${refusal}.`;
    throw new BitacoraError('log_rejected', detail);
  }

  async #awaitPending(pending: Generation): Promise<void> {
    const { clock } = this.#options;
    const untilMs = clock.monotonicMs() + pendingMs + pending.partitions * pendingMsPerPartition;
    const backoff = new Backoff(5, 100);
    while (this.#side()?.pending === pending && clock.monotonicMs() < untilMs) await pause(clock, backoff.nextMs());
    if (this.#side()?.pending === pending) await this.#activate();
  }

  /**
   * Puts the proposed version of the agreement into force. It first fences the owners of all partitions, so that none
   * writes under the old version any more. An owner that takes over afterwards reads the new version before it writes.
   */
  async #activate(): Promise<void> {
    const { log, clock, writeTimeoutMs } = this.#options;
    const pending = this.#side()?.pending;
    if (pending === undefined) return;
    const mark = async (partition: number): Promise<number | undefined> => {
      const deadlineMs = clock.monotonicMs() + writeTimeoutMs;
      const backoff = new Backoff(20, 500);
      for (; this.#side()?.pending === pending; await pause(clock, backoff.nextMs())) {
        try {
          return (await log.takeOver(partition, this.ownerOf(partition)?.producerId)).end;
        } catch (error) {
          if (!hasCode(error, 'owner_changed') || clock.monotonicMs() > deadlineMs) throw error;
        }
      }
      return undefined;
    };
    const markers = await inSlices([...Array(pending.partitions).keys()], mark);
    if (markers.every((end) => end !== undefined)) await this.#propose('active', { ...pending, markers });
  }

  async #reach(partition: number, position: number): Promise<void> {
    const { replica, writeTimeoutMs } = this.#options;
    if (await replica.reaches(partition, position, writeTimeoutMs)) return;
    throw unavailable(
      replica.follower.blockedBy(partition) ?? `this node has not reached offset ${position} of partition ${partition}`,
    );
  }
}

function unavailable(why: string): BitacoraError {
  return new BitacoraError('log_unavailable', `Cannot write now: ${why}. Nothing was written. Try again later.`);
}
