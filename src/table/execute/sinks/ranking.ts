import { isJson } from '../../../formats/documents/documents.ts';
import type { Path } from '../../../formats/documents/path.ts';
import type { Document } from '../../../formats/json/bytes.ts';
import type { Order, Place } from '../../../query/order.ts';
import type { Query } from '../../../query/query.ts';
import { Best } from './best.ts';
import type { Keyed } from './sink.ts';

/** The approximate memory that one match's place in the sort order (`Place`) takes, besides its text. */
const placeBytes = 120;

/** Finds the ids of the first matches in the order of a query, by decoding each. */
export class Ranking {
  readonly best: Best;
  readonly paths: readonly Path[];
  readonly #order: Order;
  readonly #hidesRows: boolean;
  #textLengthMax = 0;

  constructor({ order, limit, after }: Query, hidesRows: boolean) {
    this.best = new Best(limit, after);
    this.paths = order.fields.map(({ path }) => path);
    this.#order = order;
    this.#hidesRows = hidesRows;
  }

  get bytes(): number {
    return this.best.size * (placeBytes + 2 * this.#textLengthMax);
  }

  add(id: number, document: Document, row: Keyed): boolean {
    const order = this.#order;
    const { bound } = this.best;
    const [field] = order.fields;
    const first = field?.textOf(document) ?? '';
    const isBeyond = bound !== undefined && (field?.isDescending ? first < bound.first : first > bound.first);
    const place = isBeyond ? undefined : order.placeOf(document, row.keyText, first);
    // Returning false counts the row in the result's `notJson`. A row that does not get onto the page normally skips
    // that check, so the count depends on the order in which rows are read. That order may depend on rows that are
    // hidden from the client. So always check the row if the client may see only some rows (`hidesRows`).
    if (place === undefined || !this.best.admits(place)) return !this.#hidesRows || isJson(document);
    return isJson(document) && this.addAt(id, place);
  }

  protected addAt(id: number, place: Place): true {
    this.#textLengthMax = Math.max(this.#textLengthMax, place.text.length);
    this.best.add(id, place);
    return true;
  }
}
