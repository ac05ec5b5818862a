import { randomUUID } from 'node:crypto';
import { BitacoraError, orError, orThrow } from '../../runtime/errors.ts';
import { local } from '../consistency.ts';
import { narrowingOf } from '../execute/held-answers.ts';
import { keysMeantBy } from '../keys/shown-keys.ts';
import type { Holder, HolderAnswer } from '../peers.ts';
import type { Holders } from '../read/holders.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';
import { readingOf } from '../write/view-write.ts';
import { HeldFeeds, type PartCall, type PartReplies } from './held-feeds.ts';
import type { ListedBatch } from './listed-rows.ts';
import { joinedRows, PartIds } from './part-ids.ts';
import { type Reached, ReadFeed } from './read-feed.ts';
import type { Feed, FeedBatch, FeedPoint, FoundRows } from './row-feed.ts';
import type { FeedNeeds } from './vector-batch.ts';

/** One source of the feed's rows: either a holder's feed of some partitions, or a `ReadFeed`. */
interface Part {
  readonly partitions: readonly number[];
  readonly ids: PartIds;
  readonly answer: (call: PartCall) => Promise<unknown>;
  /** The serial of the part's last batch that the reader has confirmed. */
  received: number;
}

/** This many feeds in a row may lose a holder before they finish a pass. The next such loss fails the statement. */
const lossesMax = 4;
/**
 * How long feeds scan the table instead of using the holders' feeds. Each new stray key ends a feed, so scanning begins
 * when that has happened twice without a complete pass.
 */
const scanningMs = 60_000;

/**
 * Sends the rows of a divided table as a `RowFeed` does. A pass reads the holders' feeds one after the other, so each
 * holder's rows show a different moment. If a holder's feed ends, this feed ends too, and its reader opens a new one.
 */
export class GatheredFeed implements Feed {
  /**
   * The age of the data that the response must state for the statement that was prepared last, if it must state one.
   */
  staleMs: number | undefined;
  readonly #table: Table;
  readonly #holders: Holders;
  readonly #view: View;
  readonly #id = randomUUID();
  #parts: Promise<readonly Part[]> | undefined;
  /**
   * The stray keys, which the holders' feeds leave out. It is undefined if any row may lie outside its home, and the
   * table is then scanned.
   */
  #strays: ReadonlySet<string> | undefined;
  #partitionCount = 0;
  #isOpen = true;
  #losses: number;
  #newStrays: number;
  #scansUntilMs: number;
  readonly #topic: object | undefined;
  #reached: Reached = { positions: new Map(), mark: undefined };
  readonly #positions: number[] = [];
  #unchanged: ReturnType<Feed['unchanged']>;
  /** The last batch, and the part that it came from. `after` is the serial of the batch before it. */
  #last: { serial: number; after: number; part?: Part; partSerial?: number } = { serial: 0, after: 0 };
  /**
   * The state of the current pass, or undefined between passes: the index of the part that is being read, whether that
   * part has sent a batch yet, and the number of rows so far.
   */
  #pass: { at: number; hasBegun: boolean; rowCount: number; readonly needs: FeedNeeds | undefined } | undefined;

  constructor(table: Table, holders: Holders, view: View, earlier: Feed | undefined) {
    this.#table = table;
    this.#holders = holders;
    this.#view = view;
    this.#topic = table.replica.topic;
    const isGathered = earlier instanceof GatheredFeed;
    this.#losses = isGathered ? earlier.#losses : 0;
    this.#newStrays = isGathered ? earlier.#newStrays : 0;
    this.#scansUntilMs = isGathered ? earlier.#scansUntilMs : 0;
  }

  serves(table: Table, view: View): boolean {
    const isSame = table === this.#table && table.replica.topic === this.#topic;
    return this.#isOpen && isSame && view.name === this.#view.name;
  }

  /**
   * Prepares for a statement: opens the holders' feeds, and waits until each holder has the writes that local reads
   * must include. Returns false if this feed has ended.
   */
  async prepare(): Promise<boolean> {
    const isFirst = this.#parts === undefined;
    this.#parts ??= this.#divide();
    const parts = await this.#parts;
    // End a feed that scans the table once the holders' feeds can be used again, because those send only changes.
    if (!isFirst && this.#strays === undefined && this.#currentStrays !== undefined) this.close();
    const { serial } = this.#last;
    if (!isFirst) this.staleMs = undefined;
    if (this.#strays === undefined) await this.#findReached();
    const replies = isFirst ? [] : await Promise.all(parts.map((part) => this.#call(part, { kind: 'unchanged' })));
    const moments = parts.map((part, i) => {
      const { unchanged } = replies[i] ?? {};
      const sent = part === this.#last.part ? this.#last.partSerial : part.received;
      return unchanged?.serial === sent ? unchanged?.moment : undefined;
    });
    const isUnchanged = this.#pass === undefined && serial === this.#last.serial && !moments.includes(undefined);
    this.#unchanged = isUnchanged ? { serial, moment: this.#momentWith(parts, moments as FeedPoint[]) } : undefined;
    return this.#isOpen;
  }

  unchanged(): ReturnType<Feed['unchanged']> {
    return this.#unchanged;
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    const closeAll = (parts: readonly Part[]) => Promise.all(parts.map(({ answer }) => answer({ kind: 'close' })));
    this.#parts?.then(closeAll).catch(() => {});
  }

  async pull(received: number, beginsPass: boolean, needs?: FeedNeeds): Promise<FeedBatch | undefined> {
    const parts = await this.#parts!;
    const last = this.#last;
    const isInStep = received === last.serial && received > 0;
    if (!isInStep && received !== last.after && received > 0) this.close();
    if (received === 0) for (const part of parts) part.received = 0;
    else if (isInStep && last.part !== undefined) last.part.received = last.partSerial!;
    this.#last = { serial: last.serial + 1, after: received };
    this.#unchanged = undefined;
    if (beginsPass || !isInStep || this.#pass === undefined) {
      this.#pass = { at: 0, hasBegun: false, rowCount: needs?.rowCount ?? 0, needs };
    }
    const pass = this.#pass;
    const part = parts[pass.at]!;
    const own = pass.needs && { ...pass.needs, rowCount: pass.rowCount };
    const batch = await this.#call(part, {
      kind: 'pull',
      received: part.received,
      beginsPass: !pass.hasBegun,
      needs: own,
    });
    if (batch === undefined) return undefined;
    this.#last = { ...this.#last, part, partSerial: batch.serial };
    pass.rowCount += batch.rows.ids.length + (batch.vectors?.count ?? 0);
    pass.hasBegun = batch.moment === undefined;
    const moment = batch.moment && this.#momentWith([part], [batch.moment]);
    if (moment !== undefined && ++pass.at === parts.length) {
      this.#pass = undefined;
      this.#losses = 0;
      this.#newStrays = 0;
    }
    const removedIds = batch.removedIds.map(part.ids.joined);
    return {
      ...part.ids.inBatch(batch),
      serial: this.#last.serial,
      removedIds,
      moment: this.#pass ? undefined : moment,
    };
  }

  /** Sends the rows with these ids again. It stops at the first id that belongs to another part than `ids[0]`. */
  async repeat(ids: Int32Array, needs: FeedNeeds): Promise<ListedBatch | undefined> {
    const parts = await this.#parts!;
    // A `ReadFeed` cannot find a row by its id, so the reader has to load its copy of the table anew.
    if (this.#strays === undefined || parts.at(-1)!.partitions.length === 0) return undefined;
    const at = (ids[0] ?? 0) % parts.length;
    const end = ids.findIndex((id) => id % parts.length !== at);
    const part = parts[at]!;
    const own = Array.from(end < 0 ? ids : ids.subarray(0, end), part.ids.own);
    this.#unchanged = undefined;
    const batch = await this.#call(part, { kind: 'repeat', ids: own, needs });
    return batch && part.ids.inBatch(batch);
  }

  /**
   * Finds the rows whose key SQL shows as `text`. Of the holders, it asks only those that keep the homes of such keys.
   */
  async find(text: string): Promise<FoundRows | undefined> {
    const homes = keysMeantBy(this.#table.keys, text).map((key) => orError(() => this.#table.homeOf(key)));
    const mayHave = ({ partitions }: Part) =>
      this.#strays === undefined || partitions.length === 0 || partitions.some((each) => homes.includes(each));
    const parts = (await this.#parts!).filter(mayHave);
    return this.#joined(parts, await Promise.all(parts.map((part) => this.#call(part, { kind: 'find', text }))));
  }

  async first(count: number): Promise<FoundRows | undefined> {
    const parts = await this.#parts!;
    const found: (FoundRows | undefined)[] = [];
    for (let left = count; left > 0 && found.length < parts.length; left -= found.at(-1)?.rows.ids.length ?? left) {
      found.push(await this.#call(parts[found.length]!, { kind: 'first', count: left }));
    }
    return this.#joined(parts, found);
  }

  #joined(parts: readonly Part[], found: readonly (FoundRows | undefined)[]): FoundRows | undefined {
    if (!this.#isOpen) return undefined;
    const rows = joinedRows(found.map((each, i) => parts[i]!.ids.inBatch(each!).rows));
    const moments = found.map((each) => each!.moment);
    return { rows, moment: this.#momentWith(parts, moments, [...this.#positions]) };
  }

  /** Stores the positions that these parts have reported in `positions`, and returns a point with all partitions. */
  #momentWith(parts: readonly Part[], moments: readonly FeedPoint[], positions = this.#positions): FeedPoint {
    for (const [i, moment] of moments.entries()) {
      for (const partition of parts[i]!.partitions) positions[partition] = moment.positions[partition] ?? 0;
    }
    return { positions: Array.from(positions, (position) => position ?? 0), nowMs: this.#table.clock.nowMs() };
  }

  async #findReached(): Promise<void> {
    const shares = await this.#shares();
    for (const { answer } of shares) this.#noteAge(answer.ageMs);
    const pairs = shares.flatMap(({ partitions, answer }) =>
      partitions.map((each, i) => [each, answer.positions[i]!] as const),
    );
    const dropped = shares.map(({ answer }) => answer.dropped);
    this.#reached = { positions: new Map(pairs), mark: `${pairs} ${dropped}` };
  }

  /** Finds a holder for each partition. */
  async #shares() {
    const holders = this.#holders;
    const how = { consistency: local, needsIndexes: true };
    const shares = await holders.ask<HolderAnswer>(holders.all, how, (send) => send({ kind: 'keys' }));
    return shares.map((share) => ({ ...share, answer: orThrow(share.answer) }));
  }

  /** Chooses a holder for each partition, and opens the holders' feeds. If it rejects, this feed has ended. */
  async #divide(): Promise<readonly Part[]> {
    const [table, holders, view] = [this.#table, this.#holders, this.#view];
    const parts: Part[] = [];
    try {
      const shares = await this.#shares();
      const strays = this.#mustScan ? undefined : await holders.listedStrayKeys();
      this.#strays = strays;
      this.#partitionCount = shares.reduce((count, { partitions }) => count + partitions.length, 0);
      const except = [...(strays ?? [])].map((key) => Buffer.from(key, 'latin1')).filter((key) => view.hasKey(key));
      const add = (partitions: readonly number[], answer: Part['answer']): void => {
        const ids = new PartIds(parts.length, strays ? shares.length + Math.min(1, except.length) : 1);
        parts.push({ partitions, answer, ids, received: 0 });
      };
      for (const { holder, partitions } of strays ? shares : []) {
        add(partitions, (call) => this.#send(holder!, partitions, call, except));
      }
      const reads = new ReadFeed({ table, view, keys: strays && except, reached: () => this.#reached });
      if (!strays || except.length > 0) add(strays ? [] : holders.all, (call) => reads.answer(call));
      await Promise.all(parts.map((part) => this.#call(part, { kind: 'open' })));
      return parts;
    } catch (error) {
      this.#isOpen = false;
      for (const { answer } of parts) answer({ kind: 'close' }).catch(() => {});
      throw error;
    }
  }

  /** Sends a call to one part. If the part's feed has ended, it ends this feed too and returns undefined. */
  async #call<C extends PartCall>(part: Part, call: C): Promise<PartReplies[C['kind']] | undefined> {
    const reply = this.#isOpen ? await part.answer(call) : undefined;
    const isAsBefore = this.#knowsStrays() && this.#table.replica.partitions === this.#partitionCount;
    if (reply !== undefined && isAsBefore && this.#isOpen) return reply as PartReplies[C['kind']];
    if (!this.#isOpen) return undefined;
    this.close();
    if (!isAsBefore && ++this.#newStrays > 1) this.#scansUntilMs = this.#table.clock.monotonicMs() + scanningMs;
    if (!isAsBefore || ++this.#losses <= lossesMax) return undefined;
    this.#losses = 0;
    throw this.#holders.unavailable(part.partitions[0] ?? 0);
  }

  #knowsStrays(): boolean {
    const [known, strays] = [this.#strays, this.#currentStrays];
    return known === undefined || known === strays || (strays && [...strays].every((key) => known.has(key))) === true;
  }

  get #currentStrays(): ReadonlySet<string> | undefined {
    return this.#mustScan ? undefined : this.#holders.strayKeys;
  }

  get #mustScan(): boolean {
    return this.#table.keys.haveSpellings || this.#table.clock.monotonicMs() < this.#scansUntilMs;
  }

  #noteAge(ageMs: number): void {
    const staleMs = this.#table.replica.staleMsOf(ageMs);
    if (staleMs !== undefined) this.staleMs = Math.max(staleMs, this.staleMs ?? 0);
  }

  async #send(
    holder: Holder,
    partitions: readonly number[],
    call: PartCall,
    except: readonly Buffer[],
  ): Promise<unknown> {
    const [table, holders] = [this.#table, this.#holders];
    const rows =
      call.kind === 'open' ? { ...narrowingOf(this.#view), except: except.length > 0 ? except : undefined } : {};
    const feed = { id: this.#id, call, reading: readingOf(table.format), prefixes: [], ...rows };
    const isOwn = holder === holders.self;
    if (isOwn && call.kind === 'close') return HeldFeeds.of(table).answer(feed, partitions);
    const answer = await holders.askAt(holder.id, partitions, { kind: 'feed', feed });
    if (answer instanceof BitacoraError && ['topic_unusable', 'schema_unavailable'].includes(answer.code)) throw answer;
    if (answer === undefined || answer instanceof BitacoraError) return undefined;
    const staleMs = table.replica.staleMsOf(answer.ageMs);
    // If this holder is stale and another one is current, end the feed, so that the next feed uses the current holder.
    if (staleMs !== undefined && call.kind === 'unchanged' && partitions.some((each) => holders.preferred(each))) {
      return undefined;
    }
    this.#noteAge(answer.ageMs);
    return isOwn ? HeldFeeds.of(table).answer(feed, partitions) : answer.fed!.reply;
  }
}
