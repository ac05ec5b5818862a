import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { Follower } from '../kafka/follow/follower.ts';
import { recognize } from '../kafka/follow/landmarks.ts';
import type { Lineage, Opening, ResumePoint } from '../kafka/follow/lineage.ts';
import type { Log, RecordSlices } from '../kafka/log.ts';
import { pause, systemClock } from '../runtime/clock.ts';
import { BitacoraError, FatalError, outcomeUnknown, rootMessage } from '../runtime/errors.ts';
import { move } from '../runtime/files.ts';
import { checkFixed } from '../runtime/options/fixed-settings.ts';
import { type DefaultsOption, Kafka, type KafkaOptions, noAnswer, whileOpen } from './kafka.ts';
import { Openable, whenOpen } from './openable.ts';
import { asBuffer, type Format, formatOf, json } from './value-formats.ts';

/** State that changes only by commands. The same commands in the same order must lead to the same state everywhere. */
export interface StateMachine<C, R> {
  /**
   * Applies a command to the state. `propose` resolves with the result, or rejects with the error that this throws. If
   * it throws, it must leave the state unchanged.
   */
  apply(command: C, record: { readonly offset: number; readonly timestampMs: number }): R;
  /** Returns the whole state, for `restore`. It is needed only with `snapshotPath`. */
  snapshot?(): Uint8Array;
  restore?(snapshot: Buffer): void;
}

/** Any state machine: `never` stands for whatever command it takes. */
type Machine = StateMachine<never, unknown>;
type CommandOf<M extends Machine> = Parameters<M['apply']>[0];
type ResultOf<M extends Machine> = ReturnType<M['apply']>;

interface ReplicateSettings<M extends Machine> extends DefaultsOption {
  /** The journal: a topic with one partition, whose records are never removed. It is created if it does not exist. */
  readonly topic: string;
  /** Creates the state machine in its initial state. */
  readonly machine: () => M;
  /** The format of commands. The default is JSON. */
  readonly command?: Format<CommandOf<M>>;
  /** Keeps a snapshot in this file, so that the next start need not apply all commands again. */
  readonly snapshotPath?: string;
}

export type ReplicateOptions<M extends Machine> = ReplicateSettings<M> & ({ readonly kafka: Kafka } | KafkaOptions);

interface Proposal {
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

interface SnapshotHeader {
  readonly topicId: string | undefined;
  /** Describes some records by which the topic can be recognized. It is set only if Kafka provides no `topicId`. */
  readonly landmarks?: string | undefined;
  readonly position: number;
  readonly leaderEpoch: number;
}

const commandBytesMax = 1024 * 1024;
const snapshotEveryMs = 60_000;
const memberIdBytes = 12;
const idBytes = 16;

/**
 * Starts one member of a replicated state machine. All members apply the topic's commands in the same order, and so
 * reach the same state. Resolves when this member has applied all existing commands.
 */
export async function replicate<M extends Machine>(options: ReplicateOptions<M>): Promise<Replicated<M>> {
  return whenOpen(new Replicated(options));
}

/**
 * One member of a replicated state machine. All errors except those that the machine throws are of the class
 * `BitacoraError`.
 */
export class Replicated<M extends Machine> extends Openable {
  readonly #options: ReplicateOptions<M>;
  readonly #kafka: Kafka;
  readonly #command: Format<CommandOf<M>>;
  readonly #log: Log;
  readonly #follower: Follower;
  readonly #memberId = randomBytes(memberIdBytes);
  /** This member's proposals that have not been applied yet, by id. */
  readonly #proposals = new Map<string, Proposal>();
  readonly #closing = new AbortController();
  #proposed = 0;
  #machine: M;
  #savedPosition = 0;
  #saving: Promise<void> = Promise.resolve();
  readonly #stopWaiting: () => void;
  /** Resolves when this member has applied all commands that were in the topic at its start. */
  readonly opened: Promise<void>;

  constructor(options: ReplicateOptions<M>) {
    super();
    checkFixed(options);
    this.#options = options;
    this.#kafka = 'kafka' in options ? options.kafka : new Kafka(options);
    this.#machine = options.machine();
    const { client, logger } = this.#kafka;
    const place = { topic: options.topic, part: 'value', logger } as const;
    this.#command = formatOf(options.command ?? json<CommandOf<M>>(), place);
    this.#log = client.topic(options.topic);
    let succeed = (): void => {};
    let fail = (_error: BitacoraError): void => {};
    this.opened = new Promise((resolve, reject) => {
      succeed = resolve;
      fail = reject;
    });
    this.opened.catch(() => {});
    this.#follower = new Follower({
      log: this.#log,
      settings: { partitions: 1, maxMessageBytes: commandBytesMax, isJournal: true },
      memory: {
        resume: (opening) => this.#resume(opening),
        startOver: checkComplete,
        apply: (records, lineage) => this.#apply(records, lineage),
        caughtUp: () => succeed(),
        clear: () => {
          this.#machine = options.machine();
          this.#endProposals();
        },
      },
      clock: systemClock,
      logger,
      onFatal: (error) => fail(new BitacoraError('topic_unusable', error.message, { cause: error })),
    });
    this.#stopWaiting = whileOpen(() => {
      if (this.#follower.lineage === undefined) fail(noAnswer(this.#follower.status().reason));
    });
    void this.#follower.run();
    this.#saving = this.#save();
  }

  /** The state. Read it as you like, and change it only by `propose`. */
  get machine(): M {
    return this.#machine;
  }

  /** Why the state may be out of date, as text for people. It is undefined if the state is current. */
  get reason(): string | undefined {
    return this.#follower.status().reason;
  }

  /**
   * Writes the command to the topic, and waits until this member has applied it. Resolves with the result of the
   * machine's `apply`, or rejects with its error. After `write_outcome_unknown`, the command may have been applied, or
   * may be later. After any other error, it changes nothing.
   */
  async propose(command: CommandOf<M>): Promise<ResultOf<M>> {
    if (this.isClosed) throw new BitacoraError('shutting_down', 'This member was closed.');
    const { whyNoWrites } = this.#follower;
    if (whyNoWrites !== undefined) throw new BitacoraError('read_only', `Nothing was written: ${whyNoWrites}.`);
    const value = asBuffer(await this.#command.encode(command));
    this.#proposed += 1;
    const key = Buffer.alloc(idBytes);
    this.#memberId.copy(key);
    key.writeUInt32BE(this.#proposed % 2 ** 32, memberIdBytes);
    const name = key.toString('latin1');
    const applied = new Promise<ResultOf<M>>((resolve, reject) => {
      this.#proposals.set(name, { resolve: resolve as Proposal['resolve'], reject });
    });
    // The promise may reject before anybody awaits it.
    applied.catch(() => {});
    try {
      await this.#log.append({ partition: 0, key, value, timestampMs: Date.now() });
    } catch (error) {
      if (!(error instanceof BitacoraError) || error.code !== 'write_outcome_unknown') {
        this.#proposals.delete(name);
        throw error;
      }
    }
    const cancel = systemClock.after(this.#kafka.writeTimeoutMs, () =>
      this.#proposals.get(name)?.reject(outcomeUnknown()),
    );
    return applied.finally(() => {
      cancel();
      this.#proposals.delete(name);
    });
  }

  protected override async end(): Promise<void> {
    await this.#log.drain?.();
    this.#closing.abort();
    await this.#saving;
    await this.#follower.stop();
    await this.#log.stop();
    this.#endProposals();
    this.#stopWaiting();
    if (!('kafka' in this.#options)) await this.#kafka.close();
  }

  #endProposals(): void {
    for (const { reject } of this.#proposals.values()) reject(outcomeUnknown());
  }

  #apply(
    { count, buffer, offsets, timestampsMs, keyStarts, keyLengths, valueStarts, valueLengths }: RecordSlices,
    lineage: Lineage,
  ): void {
    for (let i = 0; i < count; i += 1) {
      const offset = offsets[i]!;
      // After an outage, a reader may deliver a record twice.
      if (offset < lineage.positions[0]! || valueLengths[i]! < 0) continue;
      const name = buffer.toString('latin1', keyStarts[i], keyStarts[i]! + Math.max(0, keyLengths[i]!));
      const proposal = this.#proposals.get(name);
      try {
        // Copy the value, because the reader reuses the buffer.
        const value = Buffer.from(buffer.subarray(valueStarts[i], valueStarts[i]! + valueLengths[i]!));
        const result = this.#machine.apply(this.#command.decode(value) as never, {
          offset,
          timestampMs: timestampsMs[i]!,
        });
        proposal?.resolve(result);
      } catch (error) {
        // The command has failed. It fails the same way in every member, so all of them skip it and keep the same
        // state. If no caller in this process waits for the command, only log the error.
        if (proposal === undefined) {
          this.#kafka.logger.debug(`the command at offset ${offset} failed: ${rootMessage(error)}`);
        }
        proposal?.reject(error);
      }
    }
  }

  async #resume({ topic, ends }: Opening): Promise<ResumePoint | undefined> {
    const { snapshotPath } = this.#options;
    if (snapshotPath === undefined) return undefined;
    const file = await readFile(snapshotPath).catch(() => undefined);
    if (file === undefined) return undefined;
    const end = file.indexOf('\n');
    const [{ earliest, end: logEnd }] = ends as [(typeof ends)[0]];
    let header: SnapshotHeader;
    try {
      header = JSON.parse(file.toString('utf8', 0, end)) as SnapshotHeader;
      const { topicId, landmarks, position } = header;
      const isOther =
        topicId === undefined ? (await recognize(landmarks, this.#log)) !== 'same' : topicId !== topic.topicId;
      if (ends.length !== 1 || isOther || position < earliest || position > logEnd) return undefined;
      this.#machine.restore!(file.subarray(end + 1));
    } catch (error) {
      this.#kafka.logger.warn(
        `cannot use the snapshot ${snapshotPath}, so all commands are applied again: ${rootMessage(error)}`,
      );
      this.#machine = this.#options.machine();
      return undefined;
    }
    const { position, leaderEpoch, landmarks } = header;
    this.#savedPosition = position;
    return { from: [{ offset: position, leaderEpoch, knownTo: position }], caughtUpAtMs: 0, landmarks };
  }

  async #save(): Promise<void> {
    const { snapshotPath } = this.#options;
    const { signal } = this.#closing;
    while (snapshotPath !== undefined && !signal.aborted) {
      await pause(systemClock, snapshotEveryMs, signal);
      const { lineage } = this.#follower;
      const position = lineage?.positions[0];
      if (!lineage?.hasCaughtUp || position === undefined || position === this.#savedPosition) continue;
      const header: SnapshotHeader = {
        topicId: lineage.topic.topicId,
        landmarks: lineage.landmarksText,
        position,
        leaderEpoch: lineage.leaderEpochs[0]!,
      };
      try {
        const content = Buffer.concat([Buffer.from(`${JSON.stringify(header)}\n`), this.#machine.snapshot!()]);
        await writeFile(`${snapshotPath}.new`, content, { flush: true });
        await move(`${snapshotPath}.new`, snapshotPath);
        this.#savedPosition = position;
      } catch (error) {
        this.#kafka.logger.warn(`could not write the snapshot ${snapshotPath}: ${rootMessage(error)}`);
      }
    }
  }
}

/**
 * Throws unless the topic has one partition and all its commands. Without the first commands, the state would be wrong.
 */
function checkComplete({ topic, ends }: Opening): void {
  if (ends.length !== 1) {
    throw new FatalError(`topic "${topic.topic}" has ${ends.length} partitions, but commands need one order`);
  }
  if (ends[0]!.earliest === 0) return;
  throw new FatalError(
    `topic "${topic.topic}" begins at offset ${ends[0]!.earliest}: its first commands were removed (retention.ms)`,
  );
}
