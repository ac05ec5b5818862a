import { awaitSchema } from '../../formats/documents/documents.ts';
import { unshared } from '../../formats/documents/unshared.ts';
import type { Bytes } from '../../formats/format.ts';
import { isSameJson } from '../../formats/json/same-json.ts';
import { withoutSpace } from '../../formats/json/text.ts';
import { ObjectFields, shownObject } from '../../formats/set-fields.ts';
import { overlap } from '../../query/write-rule.ts';
import { invalidParameters } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { asApplied } from '../history/as-applied.ts';
import type { KeyRecord } from '../protocol/records.ts';
import type { Table } from '../table.ts';
import { isBefore, namedFieldsMax } from '../write/revert.ts';
import type { FieldChange } from './differences.ts';
import {
  choosesWriters,
  type PastRecord,
  type PastRow,
  type RecordFollower,
  type Stage,
  stages,
  type Writers,
} from './rows.ts';
import { winnerOf } from './states.ts';

/** The JSON of each named field, in the order of the names. A missing field is undefined. */
type Values = readonly (string | undefined)[];
type Place = Pick<KeyRecord, 'partition' | 'offset' | 'timestampMs'>;

/** A record in the range. */
interface Turn extends Place {
  readonly values: Values;
  readonly isSelected: boolean;
  readonly author: string | undefined;
}

/** The notes on the named fields of one row. */
interface Trail {
  /** The records in the range that differ from the one before. They are kept only if the client has chosen writers. */
  readonly turns: Turn[];
  /** The values at the end of the range. They are set when the first later record is read. */
  after?: Values;
  /** Says for each field whether a record after the range has changed it. */
  readonly changedSince: boolean[];
  /** The undo's own record, with the names of the fields that it has set. */
  written?: Place & { readonly names: readonly string[] };
  /** Whether that record may have overwritten a change of which the undo knew nothing. */
  isOverrun?: boolean;
}

export interface NamedChange extends FieldChange {
  /** Whether a record after the range, or one of other writers in it, has changed the field too. */
  readonly isContested: boolean;
}

const nameLengthMax = 1_024;
const partsMax = 32;
const overheadBytes = { trail: 150, values: 120, value: 32 } as const;

/** Follows the named fields of a diff or an undo through its rows' records. See docs/adr/0062-undo-by-field.md. */
export class NamedFields implements RecordFollower {
  readonly names: readonly string[];
  /** Whether the fields are going to be put back. A diff needs no records after the range. */
  readonly isForUndo: boolean;
  bytes = 0;
  readonly #table: Pick<Table, 'format' | 'kind'>;
  readonly #writers: Writers;
  readonly #trails = new Map<PastRow, Trail>();
  /** The turns of the batch that is being read. */
  readonly #unsettled = new Map<Trail, Turn[]>();

  /** The field names that `sight` has not found in any row yet. It is undefined before the first row. */
  #unseen: readonly string[] | undefined;

  /** Throws `parameter_invalid`. */
  constructor(table: Pick<Table, 'format' | 'kind'>, names: readonly string[], writers: Writers, isForUndo: boolean) {
    this.names = [...new Set(names)];
    this.isForUndo = isForUndo;
    this.#table = table;
    this.#writers = writers;
    checkNames(this.names);
  }

  follows(stage: Stage): boolean {
    return stage === stages.within ? choosesWriters(this.#writers) : stage === stages.later && this.isForUndo;
  }

  /** The range must have been read before the first later record. Otherwise the order does not matter. */
  async note(row: PastRow, stage: Stage, record: KeyRecord, isSelected: boolean): Promise<void> {
    const trail = this.#trailOf(row);
    const { written } = trail;
    if (written !== undefined && !isBefore(record, written)) return;
    const { value, contentType, isDeletion } = await asApplied(this.#table.kind, record);
    const values = await this.valuesOf(isDeletion ? undefined : { latin1: value!.toString('latin1'), contentType });
    const { partition, offset, timestampMs, author } = record;
    if (stage === stages.within) {
      getOrAdd(this.#unsettled, trail, () => []).push({ partition, offset, timestampMs, values, isSelected, author });
      return;
    }
    if (trail.after === undefined) {
      const last = winnerOf(row, stages.within);
      trail.after = await this.valuesOf(last?.isTombstone ? undefined : last);
      this.bytes += bytesOf(trail.after);
    }
    for (const [i, json] of values.entries()) {
      if (trail.changedSince[i] || (!isDeletion && isSameJson(json, trail.after[i]))) continue;
      trail.changedSince[i] = true;
      if (written?.names.includes(this.names[i]!)) trail.isOverrun = true;
    }
    // An owner sees other producers in time only in its own partition.
    if (written !== undefined && partition !== written.partition) trail.isOverrun = true;
  }

  /** Keeps only the first of equal turns, so that writes to other fields take no memory. Batches come backwards. */
  endBatch(): void {
    for (const [{ turns }, fresh] of this.#unsettled) {
      for (const turn of fresh.sort((a, b) => b.offset - a.offset)) {
        const next = turns.at(-1);
        const isRepeated =
          next?.partition === turn.partition &&
          next.isSelected === turn.isSelected &&
          next.values.every((json, i) => isSameJson(json, turn.values[i]));
        if (isRepeated) turns.pop();
        else this.bytes += bytesOf(turn.values);
        turns.push(turn);
      }
    }
    this.#unsettled.clear();
  }

  /** Notes the undo's own record. All records that are read from now on were unknown when it was written. */
  wrote(row: PastRow, { partition, offset, timestampMs }: Place, names: readonly string[]): void {
    this.#trailOf(row).written = { partition, offset, timestampMs, names };
  }

  isClosed(row: PastRow): boolean {
    return this.#trails.get(row)?.written !== undefined;
  }

  isOverrun(row: PastRow): boolean {
    return this.#trails.get(row)?.isOverrun === true;
  }

  /** Notes which of the named fields a changed row has. `records` are its records at the two compared moments. */
  async sight(...records: readonly (PastRecord | undefined)[]): Promise<void> {
    for (const record of records) {
      if (record === undefined || this.#unseen?.length === 0) continue;
      const object = new ObjectFields(await this.objectOf(record));
      this.#unseen = (this.#unseen ?? this.names).filter((name) => object.find(name) === undefined);
    }
  }

  /** The names that no changed row has. It is empty if no row has changed. */
  get missing(): readonly string[] {
    return this.#unseen ?? [];
  }

  /** Returns the named fields that differ between the cuts, as far as the chosen writers have changed them. */
  async changesOf(row: PastRow, earlier: PastRecord, later: PastRecord): Promise<NamedChange[]> {
    const old = await this.valuesOf(earlier);
    const own = await this.valuesOf(later);
    const trail = this.#trails.get(row);
    const turns = trail?.turns.toSorted((a, b) => (isBefore(a, b) ? -1 : 1)) ?? [];
    return this.names.flatMap((name, i) => {
      if (isSameJson(old[i], own[i])) return [];
      const change = { name, before: old[i], after: own[i], isContested: trail?.changedSince[i] === true };
      if (!choosesWriters(this.#writers)) return change;
      const changing = turns.filter(({ values }, at) => !isSameJson(values[i], (turns[at - 1]?.values ?? old)[i]));
      if (!changing.some(({ isSelected }) => isSelected)) return [];
      const first = turns.find(({ isSelected }) => isSelected)!;
      const isTheirs = changing.every((turn) => this.#isByWriters(turn, first));
      // The order of records in several partitions is not always certain.
      return isTheirs && isSameJson(changing.at(-1)!.values[i], own[i]) ? change : { ...change, isContested: true };
    });
  }

  /** Returns the object of a value, or undefined if it has none. Rejects with `schema_unavailable`. */
  async objectOf(value: Bytes | undefined): Promise<string | undefined> {
    if (value === undefined) return undefined;
    await awaitSchema(this.#table.format.value, value);
    return shownObject(this.#table.format.value, value);
  }

  async valuesOf(value: Bytes | undefined): Promise<Values> {
    const object = new ObjectFields(await this.objectOf(value));
    return this.names.map((name) => {
      const field = object.find(name);
      // A slice would keep the text of its whole row in memory.
      return field && unshared(withoutSpace(field.json));
    });
  }

  /** A patch keeps the headers of the value that it changes, so a header alone identifies only its first record. */
  #isByWriters(turn: Turn, first: Turn): boolean {
    if (turn === first || !this.#writers.headers?.length) return turn.isSelected;
    return turn.isSelected && turn.author !== undefined && turn.author === first.author;
  }

  #trailOf(row: PastRow): Trail {
    return getOrAdd(this.#trails, row, () => {
      this.bytes += overheadBytes.trail;
      return { turns: [], changedSince: [] };
    });
  }
}

function bytesOf(values: Values): number {
  return values.reduce<number>((sum, json = '') => sum + overheadBytes.value + json.length, overheadBytes.values);
}

function checkNames(names: readonly string[]): void {
  if (names.length === 0 || names.length > namedFieldsMax) {
    throw invalidParameters(['fields'], `"fields" must have 1 to ${namedFieldsMax} names.`);
  }
  for (const name of names) {
    if (name === '' || name.length > nameLengthMax || name.split('.').length > partsMax) {
      throw invalidParameters(
        ['fields'],
        `A name in "fields" must have 1 to ${nameLengthMax} characters, and up to ${partsMax} parts.`,
      );
    }
    const other = names.find((each) => each !== name && overlap(each, name));
    if (other !== undefined) {
      throw invalidParameters(['fields'], `"fields" has both ${name} and ${other}. Name only one of them.`);
    }
  }
}
