import type { Reached } from '../../formats/documents/path.ts';
import { Cells, Column } from '../columns/column.ts';
import { codes } from '../columns/dictionary.ts';

/**
 * A column with a single page, which each block of the log overwrites. Its dictionary stays, so that a frequent value
 * is judged only once. The dictionary is small: a value that does not get into it is read from its block.
 */
export class BlockColumn extends Column {
  readonly cells = new Cells();
  /** Whether each value of the field makes a group. */
  readonly makesGroups: boolean;
  /** Returns a row's value from its block. */
  readonly reach: (row: number) => Reached;

  constructor(field: string, makesGroups: boolean, reach: (row: number) => Reached) {
    super(field, 0);
    this.makesGroups = makesGroups;
    this.reach = reach;
    this.pages.push(this.cells);
    this.dictionary.chunksMax = 1;
  }

  override get keepsOnlyMoments(): boolean {
    return !this.makesGroups;
  }

  override read(cells: Cells, offset: number): Reached {
    return cells.codes[offset] === codes.unfit ? this.reach(offset) : super.read(cells, offset);
  }

  /** Times seldom repeat, and ranges take them as numbers. In a full dictionary, only groups are worth looking for. */
  protected override codeOf(reached: Reached, isTime: boolean): number {
    return this.makesGroups || !(isTime || this.dictionary.isFull) ? this.dictionary.codeOf(reached) : codes.unfit;
  }
}
