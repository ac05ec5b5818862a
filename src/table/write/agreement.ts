import type { Epoch } from '../../kafka/log.ts';
import { Backoff, pause } from '../../runtime/clock.ts';
import { BitacoraError, hasCode, ownerChanged } from '../../runtime/errors.ts';
import { SharedWork } from '../../runtime/promises.ts';
import type { KeyIndex } from '../index/key-index.ts';
import { type AgreedHomes, type Fence, fenceKey, homesKey, type Owner } from '../protocol/old-records.ts';
import {
  agreementRecord,
  type Generation,
  laterOwner,
  ownerRecord,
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
  readonly writesOldRecords: boolean;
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
 * is stored in the side topic. A record of release 0.1.0 in the table's own topic overrides it. See
 * docs/adr/0018-conditional-writes.md.
 */
export class Agreement {
  readonly #options: WriteParts & { readonly side: SideTopic };
  #terms: Terms | undefined;
  readonly #settling = new SharedWork();
  readonly #spelling = new SharedWork();
  #loggedReason: string | undefined;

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
   * already agreed on a spelling, or if the side topic cannot be used.
   */
  agreeOnSpelling(example: Buffer): Promise<void> {
    const { log, side, replica, homes } = this.#options;
    return this.#spelling.join(async () => {
      await this.refresh();
      if (this.spelling !== undefined || this.whyOldRecords !== undefined) return;
      // With an agreed spelling, some plain writes need an owner too. They would all fail if Kafka allowed none.
      if (homes.agreed === undefined) await log.checkTakeOver();
      const { topicId } = replica.topic ?? {};
      await side.append(spellingRecord(topicId, side.former?.of(topicId)?.spelling ?? example));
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
    const writesOldRecords = this.whyOldRecords !== undefined;
    const isAgreed = (writesOldRecords ? old : active) !== undefined && pending === undefined && !side.records.hasNewer;
    if (!isAgreed || !side.isKnown || (old ?? active)!.partitions > (replica.partitions ?? 0)) return undefined;
    const known = this.#terms;
    const isSame = known?.writesOldRecords === writesOldRecords && known.active === active && known.old === old;
    if (!isSame) this.#terms = { active, old, writesOldRecords };
    return this.#terms;
  }

  /**
   * Says why owners write old records into the table's topic and how to stop that, as text for users. It is undefined
   * if they write none.
   */
  get whyOldRecords(): string | undefined {
    const { topic, peers, side } = this.#options;
    const node = peers?.oldNode(topic);
    return node === undefined ? side.refusal : `node ${node} runs release 0.1.0, which needs them. Upgrade it`;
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

  /** Waits until the node has applied everything that owners wrote before the last change of the agreement. */
  async reachMarkers(): Promise<void> {
    const { placement } = this.#options;
    for (const [partition, end] of (this.active?.markers ?? []).entries()) {
      if (placement.reads(partition)) await this.#reach(partition, end);
    }
  }

  /**
   * Tells other nodes that this node now owns the partition, and returns the offset at which the new owner's writes can
   * begin. Normally the notice goes into the side topic, and the offset is the one after the fence. While owners must
   * write old records, the notice is a record in the partition itself, and the offset is the one after that record.
   */
  async announce(partition: number, epoch: Epoch): Promise<number> {
    const { side, replica, peers } = this.#options;
    const owner = { producerId: epoch.producerId, producerEpoch: epoch.producerEpoch, node: peers?.ownId ?? '' };
    if (this.whyOldRecords !== undefined) return this.#writeOld(epoch, fenceKey(partition), owner);
    side.hint(ownerRecord(replica.topic?.topicId, partition, owner));
    return epoch.end;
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
    if (homes.agreed === undefined) await log.checkTakeOver();
    // Reads partition 0 to its end, because another node may have just written its agreement there as an old record.
    await this.#reach(0, (await log.latestEnds(0))[0]!);
    if (this.terms !== undefined || replica.partitions === undefined) return;
    const proposal = homes.agreed ?? homes.proposal(replica.partitions);
    if (this.whyOldRecords === undefined) await this.#propose('active', { generation: 1, ...proposal });
    if (this.whyOldRecords !== undefined && homes.records.homes === undefined) await this.#proposeOld(proposal);
  }

  #propose(state: 'pending' | 'active', generation: Generation): Promise<void> {
    const { side, replica } = this.#options;
    return side.append(agreementRecord(replica.topic?.topicId, state, generation));
  }

  /**
   * Writes the agreement as release 0.1.0 does: this node takes over partition 0 and writes an old record there, unless
   * one exists.
   */
  async #proposeOld({ partitioner, partitions }: AgreedHomes): Promise<void> {
    const { log, homes } = this.#options;
    const epoch = await log.takeOver(0, this.ownerOf(0)?.producerId);
    await this.#reach(0, await this.announce(0, epoch));
    if (homes.records.homes === undefined) {
      await this.#reach(0, await this.#writeOld(epoch, homesKey, { partitioner, partitions }));
    }
  }

  async #writeOld(epoch: Epoch, key: Buffer, fields: Owner | AgreedHomes): Promise<number> {
    const { topic, clock, logger } = this.#options;
    const value = Buffer.from(JSON.stringify(fields));
    const why = this.whyOldRecords;
    if (why !== this.#loggedReason && why !== undefined) {
      logger.warn(
        `writing records with keys that begin with "\\0bitacora/" into topic "${topic}"; other consumers that deserialize every record may fail on them. The cause: ${why}.`,
      );
    }
    this.#loggedReason = why;
    const outcome = await epoch.send([{ key, value, timestampMs: clock.nowMs() }]);
    if (outcome.kind === 'appended') return outcome.baseOffset + 1;
    if (outcome.kind === 'rejected' && outcome.retry === 'never') throw outcome.error;
    if (outcome.kind === 'rejected' && outcome.retry === 'anew') throw ownerChanged();
    throw unavailable('Kafka did not confirm the new owner');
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
