import { BitacoraError } from '../../runtime/errors.ts';
import type { Spelled } from '../index/spelled.ts';
import type { KeyPlace, OwnedWrite, RowTerms } from '../protocol/operation.ts';
import type { View } from '../view.ts';
import type { KeyFinderOptions } from './key-finder.ts';
import type { RowChange } from './keys.ts';
import { ownElsewhere, type Row } from './row.ts';
import { dependsOnValue, isOperation } from './write-plan.ts';

type RowHomesOptions = Pick<KeyFinderOptions, 'replica' | 'homes' | 'values' | 'writes' | 'isOwner'>;

const plainTerms: RowTerms = {};

/**
 * Chooses the partition for a write to a row, so that the row's writes meet at one owner whatever their spelling. See
 * docs/adr/0050-conditions-on-rows.md.
 */
export class RowHomes {
  readonly #options: RowHomesOptions;

  constructor(options: RowHomesOptions) {
    this.#options = options;
    options.homes.inAgreedSpelling = (key) => (this.isPrepared ? this.#agreedFor(key) : undefined);
  }

  /** Whether this process can send its writes to owners, which judge them by rows. */
  get #areRowsJudged(): boolean {
    return this.#options.isOwner !== false;
  }

  /** Whether the spellings of a row may have different homes, and this process takes part in choosing among them. */
  get hasChoice(): boolean {
    return (this.#options.replica.partitions ?? 1) > 1 && this.#areRowsJudged;
  }

  /** Whether the nodes must agree on a spelling before this write can go to its row's owner. */
  needsAgreement({ key, value }: Row, change: RowChange): boolean {
    const { writes, values } = this.#options;
    if (value === undefined || writes.agreement.spelling !== undefined || !dependsOnValue(change)) return false;
    return this.hasChoice && !this.#hasTags && values.mayHaveValue(key);
  }

  /** Whether the node has the schema of the agreed spelling, or needs none. */
  get isPrepared(): boolean {
    const { writes, values } = this.#options;
    const { spelling } = writes.agreement;
    return spelling === undefined || !values.lacksSchema(spelling);
  }

  /** Fetches the schema of the agreed spelling. Returns undefined if there is nothing to fetch. */
  prepare(): Promise<void> | undefined {
    const { writes, values } = this.#options;
    const { spelling } = writes.agreement;
    return spelling && values.prepare(spelling);
  }

  /** Returns the row with the bytes and the partition for this write. */
  aim(found: Row, change: RowChange, view: View): Row {
    if (found.value === undefined) return found;
    const live = found.spellings[0]?.copy.isLive ? found.spellings[0] : undefined;
    if (live !== undefined && change.effect !== 'read' && !view.grants(live.key)) return { ...found, isForeign: true };
    const current = live !== undefined && view.hasKey(live.key) ? live : undefined;
    const keepsBytes = found.isElsewhere && dependsOnValue(change) && !isOperation(change);
    const row = keepsBytes ? { ...found, key: current!.key, isElsewhere: false } : found;
    if (!this.#areRowsJudged) return row;
    if (!this.hasChoice) return { ...row, judgedIn: 0, isAstray: false };
    if (dependsOnValue(change) && this.#isAgreedCompressed) {
      return { ...this.#atOwnHome(row), isAstray: current !== undefined, lacksHome: current === undefined };
    }
    const agreed = this.#agreedFor(row.key);
    if (agreed === undefined) return this.#atOwnHome(row);
    const home = this.#homeOf(agreed);
    if (current === undefined || current.copy.partition === home || this.#homeOf(current.key) === home) {
      return { ...row, anchor: agreed.equals(row.key) ? undefined : agreed, judgedIn: home, isAstray: false };
    }
    // A plain write by bytes stays plain, so that it needs no reading and cannot end as `condition_unconfirmed`.
    return { ...this.#atOwnHome(row), isAstray: dependsOnValue(change) || !Buffer.isBuffer(change.key) };
  }

  /** Throws `partitions_differ` unless the aimed rows of one atomic request have the same home. */
  checkTogether(rows: readonly Row[]): void {
    if (rows.length === 1 || rows.every(({ anchor }) => anchor === undefined)) return;
    const homes = [...new Set(rows.map(({ anchor, key }) => this.#homeOf(anchor ?? key)))].sort((a, b) => a - b);
    if (homes.length === 1) return;
    const detail = `The rows belong to partitions ${homes.join(', ')}, but an atomic batch can only write to one. Nothing was written. Write the rows one by one, or use a topic with one partition.`;
    throw new BitacoraError('partitions_differ', detail);
  }

  /** Returns the terms for the owner of the aimed rows, or undefined if it is to go by bytes. */
  termsOf(rows: readonly Row[], changes: readonly RowChange[], rights: RowTerms | undefined): RowTerms | undefined {
    if (rows.every(({ judgedIn }) => judgedIn === undefined)) return undefined;
    const anchor = rows.find((row) => row.anchor !== undefined)?.anchor;
    const astray = rows.filter((row, i) => row.isAstray && isOperation(changes[i]!)).map(({ key }) => key);
    const foundAt = rows.flatMap(placeIfAstray);
    const endedAt = rows.flatMap(endIfElsewhere);
    if (anchor === undefined && foundAt.length === 0 && endedAt.length === 0) return rights ?? plainTerms;
    return { ...rights, anchor, astray, foundAt, endedAt };
  }

  /** Adds terms to the conditional tombstone of one spelling, so that it goes to the owner that has the old record. */
  burial(tombstone: OwnedWrite): OwnedWrite {
    if (!this.#areRowsJudged) return tombstone;
    const agreed = this.hasChoice ? this.#agreedFor(tombstone.key) : undefined;
    const { partition } = tombstone.onlyIf as Spelled['copy'];
    const anchor = agreed !== undefined && this.#homeOf(agreed) === partition ? agreed : undefined;
    return { ...tombstone, rows: { isBurial: true, anchor } };
  }

  /**
   * Whether clients choose the partitions of their keys by tags. Their atomic batches rely on the homes of the bytes.
   */
  get #hasTags(): boolean {
    const { homes, replica } = this.#options;
    return (homes.agreed ?? homes.proposal(replica.partitions ?? 1)).partitioner === 'murmur2-tag';
  }

  get #isAgreedCompressed(): boolean {
    const { writes, values } = this.#options;
    const { spelling } = writes.agreement;
    return spelling !== undefined && values.isCompressed(spelling);
  }

  #atOwnHome(row: Row): Row {
    return { ...row, judgedIn: this.#homeOf(row.key) };
  }

  #agreedFor(key: Buffer): Buffer | undefined {
    const { writes, values } = this.#options;
    const { spelling } = writes.agreement;
    return this.#hasTags ? undefined : spelling && values.respell(key, spelling);
  }

  #homeOf(key: Buffer): number {
    const { homes, replica } = this.#options;
    return homes.of(key, replica.partitions ?? 1);
  }
}

function placeIfAstray({ key, isAstray, spellings: [first] }: Row): KeyPlace[] {
  return isAstray ? [{ key, partition: first!.copy.partition, offset: first!.copy.offset }] : [];
}

/** Returns where the key's own bytes lost their value, if the row has none and its owner may not have read that. */
function endIfElsewhere(row: Row): KeyPlace[] {
  const copy = row.spellings[0]?.copy.isLive ? undefined : ownElsewhere(row);
  // A live copy is hidden by a tombstone in another spelling, so it has ended too.
  return copy === undefined
    ? []
    : [{ key: row.key, partition: copy.partition, offset: copy.offset + Number(copy.isLive) }];
}
