import { DocumentReader, type NoDocument } from '../../formats/documents/documents.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { rootMessage } from '../../runtime/errors.ts';
import { collectGarbageSoon } from '../../runtime/garbage.ts';
import { type Trouble, trouble } from '../../runtime/troubles.ts';
import { nextTurn, stepUnits, WorkBudget } from '../../runtime/turns.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { Listener } from '../../store/listeners.ts';
import { IdSet, TextList, uint32Text } from '../../store/sorted-texts.ts';
import type { Indexes } from '../memory/memory-budget.ts';
import type { Basics } from '../parts.ts';
import { documentIn, typeFor } from '../row-bytes.ts';
import { Backlog } from './backlog.ts';
import { FieldIndex, type SavedIndex, sections } from './field-index.ts';
import { IndexBuilder, type IndexParts } from './index-builder.ts';
import { Placeholders } from './placeholders.ts';

/** Lists the fields of each index. */
export type IndexList = readonly (readonly string[])[];

export interface IndexStatus {
  readonly fields: readonly string[];
  readonly state: 'building' | 'ready' | 'failed';
  readonly reason?: string | undefined;
  readonly bytes: number;
}

type FieldIndexesOptions = IndexParts & Pick<Basics, 'logger'>;

/**
 * Under overload, each change to a row also indexes this many rows from the backlog of rows that wait to be indexed.
 * The backlog then drains even if the node is never idle.
 */
const keysPerChange = 2;
const lookForRoomMs = 2_000;
/**
 * An index that ran out of memory is rebuilt only when the free memory exceeds its former size by this factor. That
 * keeps failed attempts rare.
 */
const retryFactor = 1.1;
const retryBytesMin = 64 * 1024;

/**
 * Keeps a table's secondary indexes in step with its store. See docs/adr/0027-queries.md.
 *
 * If a key has several spellings, the values of all of them are indexed, although only the latest counts. Snapshots do
 * not record which spelling is the latest, so an index that is saved in a snapshot must not depend on that.
 */
export class FieldIndexes implements Listener, Indexes {
  all: readonly FieldIndex[] = [];
  /** Whether memory has the whole topic, and the table is in use. */
  isComplete = false;
  /**
   * Counts how often all indexes were rebuilt, because the store was cleared or a schema change altered how values
   * decode.
   */
  clearings = 0;
  /** Counts how often the store was cleared. */
  emptyings = 0;
  /**
   * The changed rows that wait to be indexed, because a large batch of writes used up the time for indexing. No row is
   * added while an index is being built; changes are then handled at once. A build starts only when the backlog is
   * empty.
   */
  readonly backlog: Backlog;
  readonly #options: FieldIndexesOptions;
  readonly #reader: DocumentReader;
  /** For each index, the entries that the changing row had before its change. */
  #before: readonly TextList[] = [];
  readonly #entries = new TextList();
  readonly #builder: IndexBuilder;
  readonly #placeholders: Placeholders;
  /**
   * Caches the ids of rows whose values are known to be readable as valid JSON. An id is removed when its row changes.
   */
  #checked = new IdSet();
  /**
   * The ids of rows that may have stale index entries. Those entries could not be removed, because the schema of the
   * old value was unavailable when the row changed.
   */
  #withLeftovers = new IdSet();
  #isBuilding = false;
  #cancelRetry: () => void = () => {};

  constructor(options: FieldIndexesOptions) {
    const { rows, format, memory, clock } = options;
    this.#options = options;
    this.#reader = new DocumentReader(format);
    this.backlog = new Backlog(rows, clock);
    this.#builder = new IndexBuilder({ ...options, documentOf: (entry) => this.#documentIn(entry) });
    this.#placeholders = new Placeholders({
      ...options,
      isComplete: () => this.isComplete,
      documentOf: (id) => this.#documentOf(id),
    });
    rows.listeners.add(this);
    memory?.indexes.set(rows, this);
    format.schemas?.onChange(() => this.rebuild());
    format.rowKeys?.value.schemas?.onChange(() => this.rebuild());
  }

  get bytes(): number {
    return this.all.reduce((sum, { heldBytes }) => sum + heldBytes, 0);
  }

  get runBytes(): number {
    return this.all.reduce((sum, { sorter }) => sum + (sorter?.bytes ?? 0), 0);
  }

  get status(): IndexStatus[] {
    return this.all.map(({ fields, failure, isBuilt, bytes }) => ({
      fields,
      state: failure !== undefined ? 'failed' : isBuilt ? 'ready' : 'building',
      reason: failure,
      bytes,
    }));
  }

  /** Reports the indexes that were given up. It names no fields, because troubles need no login. */
  get troubles(): Trouble[] {
    const lost = this.all.filter(({ failure }) => failure !== undefined);
    if (lost.length === 0) return [];
    const problem =
      `the node has given up ${lost.length} of the table's ${this.all.length} index(es), so queries are slower, ` +
      'and includes that need such an index fail. /tables says which, and why';
    const lacksRoom = lost.some(({ retryBytes }) => retryBytes !== undefined);
    return [trouble('index_lost', problem, lacksRoom ? undefined : 'Fix the reason, and restart the node.')];
  }

  /** Sets the list of indexes, and keeps those that exist already. Throws `parameter_invalid`. */
  set(list: IndexList): void {
    const known = new Map(this.all.map((index) => [JSON.stringify(index.fields), index]));
    const all = list.map((fields) => known.get(JSON.stringify(fields)) ?? new FieldIndex(fields));
    // Clearing a removed index lets a running query notice that it is no longer built.
    for (const index of this.all) if (!all.includes(index)) index.clear();
    this.all = all;
    this.#before = all.map(() => new TextList());
    void this.#build();
  }

  /** Starts to build the indexes. Call this when memory has the whole topic. */
  begin(): void {
    this.isComplete = true;
    void this.#build();
  }

  stop(): void {
    this.isComplete = false;
    this.#cancelRetry();
  }

  /** Indexes the rows that came before their schema. Call it after a query, which has fetched what it needed. */
  replacePlaceholders(): void {
    void this.#placeholders.replaceSoon(this.all);
  }

  /** Indexes the rows that came before their schema, and resolves when that is done. */
  async withoutPlaceholders(): Promise<void> {
    // Replace twice, because a replacement that is under way may have begun before the schemas arrived.
    await this.#placeholders.replaceSoon(this.all);
    this.#placeholders.mayExist = true;
    await this.#placeholders.replaceSoon(this.all);
  }

  giveUpLargest(): void {
    const index = this.all.reduce((a, b) => (b.heldBytes > a.heldBytes ? b : a));
    this.#giveUp([index]);
    collectGarbageSoon(this.#options.clock);
    void this.#build();
  }

  /**
   * Collects in `changes` the id of every row whose index entries cannot be trusted from now on. These are the rows
   * whose entries are already outdated, for example because they wait to be indexed, and all rows that change later.
   * Call the returned function to stop collecting.
   */
  track(changes: Set<number> | IdSet): () => void {
    for (const id of this.backlog.ids) changes.add(id);
    const left = this.#withLeftovers;
    for (let id = left.firstFrom(0); Number.isFinite(id); id = left.firstFrom(id + 1)) changes.add(id);
    return this.#options.rows.listeners.add({ rowChanged: (id) => void changes.add(id) });
  }

  /** Returns whether the indexes may still have entries for an earlier value of this row. */
  mayBeOutdated(id: number): boolean {
    return this.backlog.has(id) || this.#withLeftovers.has(id);
  }

  /**
   * Returns whether an indexed row's value is certain to be readable as valid JSON, so that a query can accept the row
   * without decoding it. Returns false if the value is malformed, or needs a schema that may be unavailable now. A true
   * result is cached until the row changes.
   */
  isSurelyDocument(id: number, entry: EntryCursor): boolean {
    if (this.#checked.has(id)) return true;
    const reader = this.#reader;
    if (!reader.staysDocument(entry.chunk.bytes, entry.valueStart, entry.valueEnd, typeFor(reader, entry))) {
      return false;
    }
    this.#checked.add(id);
    return true;
  }

  rowChanging(id: number): void {
    if (this.all.length > 0 && !this.#defersToBacklog(id, false)) this.#noteEntries(id);
  }

  /**
   * Defers the row's indexing to the backlog if this turn has used up its time. Returns whether the row is in the
   * backlog afterwards.
   */
  #defersToBacklog(id: number, isNew: boolean): boolean {
    if (this.backlog.has(id)) return true;
    if (!this.isComplete || this.all.some(needsBuild) || !this.backlog.offer(id, isNew)) return false;
    void this.#build();
    return true;
  }

  #noteEntries(id: number): void {
    const { all } = this;
    let document: Document | NoDocument | undefined;
    for (let i = 0; i < all.length; i += 1) {
      const index = all[i]!;
      const { builtTo, sortedTo, changed, texts } = index;
      if (id >= builtTo && (id >= sortedTo || texts.bytes === 0 || changed.has(id))) continue;
      document ??= this.#documentOf(id);
      if (index.cannotRead(document)) {
        this.#removeUnread(index, id);
        continue;
      }
      const entries = index.writeEntries(document, id, this.#before[i]!.clear());
      if (id < builtTo) continue;
      // This index is still being built, but may already hold entries for the row's old value. Remove them; the build
      // inserts the new ones later. Also remove the placeholder entry (`lacking`), which the row has if its schema was
      // missing when the build read it.
      texts.deleteAll(index.writeEntries('lacking', id, entries));
      entries.clear();
    }
  }

  /**
   * Tries to remove a row from an index although its old value cannot be decoded. Normally the index has only a
   * placeholder entry for such a row, and that entry is deleted. But the value may have been decodable when it was
   * indexed. Its entries then cannot be found without decoding it, so they stay, and the row is marked as having stale
   * entries.
   */
  #removeUnread({ texts }: FieldIndex, id: number): void {
    if (!texts.delete(sections.unindexed + uint32Text(id))) this.#withLeftovers.add(id);
    texts.forgetInitials();
  }

  rowChanged(id: number, isNew: boolean): void {
    this.#checked.delete(id);
    if (this.all.length === 0) return;
    if (isNew ? this.#defersToBacklog(id, true) : this.backlog.has(id)) this.backlog.changed(id);
    else {
      this.#replaceEntries(id);
      // Under overload, each change also indexes a few rows from the backlog. Otherwise the backlog might never empty:
      // a backlog makes queries slow, and slow queries leave no time for indexing.
      if (this.backlog.isOverrun && this.backlog.size > 0) this.#catchUp(keysPerChange);
    }
  }

  #replaceEntries(id: number): void {
    const { all } = this;
    let document: Document | NoDocument | undefined;
    for (let i = 0; i < all.length; i += 1) {
      const index = all[i]!;
      if (id >= index.builtTo) {
        index.outdate(id);
        continue;
      }
      document ??= this.#documentOf(id);
      if (index.cannotRead(document)) this.#placeholders.mayExist = true;
      const { texts } = index;
      const after = index.writeEntries(document, id, this.#entries.clear());
      const before = this.#before[i]!;
      // If the old value's schema was missing when the row was indexed, the row has only a placeholder entry. In that
      // case, remove the placeholder instead of the entries in `before`, which were never added.
      const decodes = this.#reader.decodes || index.readsKey;
      if (decodes && before.count > 0 && texts.delete(sections.unindexed + uint32Text(id))) {
        before.clear();
        texts.forgetInitials();
      }
      if (!before.equals(after)) {
        texts.deleteAll(before);
        texts.addAll(after);
      }
      before.clear();
    }
  }

  /**
   * Indexes the changed rows that wait in the backlog. It stops after `keysMax` rows, or when it has used up the time
   * budget for one turn of the event loop.
   */
  #catchUp(keysMax = Number.POSITIVE_INFINITY): void {
    const budget = new WorkBudget(this.#options.clock);
    let keys = 0;
    for (const [id, earlier] of this.backlog.take()) {
      const bytes = Buffer.from(earlier?.value.latin1 ?? '', 'latin1');
      const read = earlier && this.#reader.read(bytes, 0, bytes.length, earlier.value.contentType);
      if (read !== undefined) this.#reader.withKey(read, earlier!.keyText);
      for (const [i, index] of this.all.entries()) {
        if (read !== undefined && index.isBuilt) {
          if (index.cannotRead(read)) this.#removeUnread(index, id);
          else index.writeEntries(read, id, this.#before[i]!.clear());
        }
        // If the old value could not be decoded, the row was indexed with a placeholder entry. Remove that entry.
        if (read === 'not JSON') index.texts.delete(sections.unindexed + uint32Text(id));
      }
      this.#replaceEntries(id);
      keys += 1;
      if (keys >= keysMax || !budget.spend(stepUnits)) return;
    }
  }

  emptied(): void {
    this.emptyings += 1;
    this.stop();
    this.#reader.release();
    this.rebuild();
  }

  /** Builds all indexes again, because the values are gone or a changed schema has given them another meaning. */
  rebuild(): void {
    this.clearings += 1;
    this.#checked = new IdSet();
    this.#withLeftovers = new IdSet();
    this.backlog.clear();
    for (const index of this.all) index.clear();
    this.#options.rows.listeners.tell('invalidated');
    void this.#build();
  }

  #documentOf(id: number): Document | NoDocument {
    const entry = this.#options.rows.valueOf(id);
    return entry === undefined ? 'not JSON' : this.#documentIn(entry);
  }

  #documentIn(entry: EntryCursor): Document | NoDocument {
    const document = documentIn(this.#reader, entry);
    if (typeof document === 'object' || document === 'lacking' || !this.#reader.decodes) return document;
    // The value is not readable as JSON. If its first byte and content type show that it needs decoding, report it as
    // `lacking` a schema. It may become readable later, when somebody registers that schema.
    const { latin1, contentType } = entry.copy();
    return this.#options.format.documents!.isAsStored(latin1.charCodeAt(0), contentType) ? document : 'lacking';
  }

  async #build(): Promise<void> {
    if (this.#isBuilding) return;
    this.#isBuilding = true;
    const { memory, rows } = this.#options;
    memory?.builds.add(this);
    for (await nextTurn(); this.isComplete; await nextTurn()) {
      if (this.backlog.size > 0) {
        this.#catchUp();
        memory?.takeBack();
        continue;
      }
      const open = this.all.filter(needsBuild);
      if (open.length === 0) break;
      try {
        // Work first on the indexes that are nearest to completion, so that an index from a snapshot does not wait for
        // one that is built from scratch. Indexes that have finished their bulk load (`loaded`) come first, then one
        // that is loading from a snapshot, and then the rest.
        const loaded = open.filter(({ sorter, saved }) => sorter === undefined && saved === undefined);
        const first = loaded.length > 0 ? undefined : open.find(({ saved }) => saved !== undefined);
        const next = loaded.length > 0 ? loaded : open;
        // `fresh` has the unfinished indexes that are built from scratch. The lines below give them up if memory runs
        // short. Indexes from a snapshot are not included, because their data is in memory already, so loading them
        // takes little more.
        const fresh = open.filter(({ isRestored }) => !isRestored);
        if (fresh.length < open.length || memory?.hasRoomForIndex(rows) !== false) {
          await (first === undefined ? this.#builder.buildSome(next) : this.#loadSome(first, first.saved!));
          this.#placeholders.mayExist = true;
        }
        if (memory?.hasRoomForIndex(rows) === false && !memory.makeRoomForIndex(rows)) {
          this.#giveUp(fresh.filter(({ failure }) => failure === undefined));
        }
        memory?.takeBack();
      } catch (error) {
        this.#giveUp(open, String(error));
      }
    }
    this.#isBuilding = false;
    memory?.builds.delete(this);
    this.#cancelRetry();
    if (this.isComplete && this.all.some(({ retryBytes }) => retryBytes !== undefined)) {
      this.#cancelRetry = this.#options.clock.after(lookForRoomMs, () => this.#retry());
    }
  }

  #retry(): void {
    const { memory, rows, logger } = this.#options;
    for (const index of this.all) {
      if (index.retryBytes === undefined || !memory?.hasRoomForIndex(rows, index.retryBytes)) continue;
      logger.info(`there is more room now, so the index on ${index.name} is built again`);
      index.clear();
    }
    void this.#build();
  }

  /** Loads pieces of a saved index for one turn. An index that cannot be loaded is built from all values instead. */
  async #loadSome(index: FieldIndex, saved: SavedIndex): Promise<void> {
    const { format, clock, logger } = this.#options;
    const { pieces, schemas } = saved;
    const { changed } = index;
    try {
      // The snapshot's index is usable only if all schemas that it was built with are available and unchanged. When a
      // row changes, its old value must be decoded in the same way to find the index entries to remove.
      if (schemas !== undefined && !(await format.schemas?.adopt(schemas, true))) {
        throw new Error('a schema of its values is missing or has changed');
      }
      if (index.saved !== saved) return;
      saved.schemas = undefined;
      const budget = new WorkBudget(clock);
      for (let goesOn = true; goesOn && pieces.length > 0; goesOn = budget.spend(stepUnits)) {
        index.texts.appendPiece(pieces.shift()!, changed);
      }
      if (pieces.length === 0) index.saved = undefined;
    } catch (error) {
      if (index.saved !== saved) return;
      index.clear();
      logger.warn(`cannot use the snapshot's index on ${index.name}: ${rootMessage(error)}; building it again`);
    }
  }

  /**
   * Gives up the indexes. Without a `fault`, the reason is lack of memory, and they are built again when there is room
   * for them.
   */
  #giveUp(indexes: readonly FieldIndex[], fault?: string): void {
    const { logger } = this.#options;
    const takenBytes = indexes.reduce((sum, { heldBytes }) => sum + heldBytes, 0);
    for (const index of indexes) {
      index.clear();
      if (fault === undefined) index.retryBytes = takenBytes * retryFactor + retryBytesMin;
      index.failure = fault ?? 'it does not fit into 90% of MEMORY_MAX. Raise that, or delete rows';
      logger.error(
        `the index on ${index.name} was given up, so queries work without it, and includes that need it fail: ${index.failure}`,
      );
    }
  }
}

function needsBuild({ isBuilt, failure }: FieldIndex): boolean {
  return !isBuilt && failure === undefined;
}
