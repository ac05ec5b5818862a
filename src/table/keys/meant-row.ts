// A text such as `42` may mean several rows, for example `42` and `{"id":42}`. When the first of them goes, the text
// means the next one. Its watcher must then get that row, although no record has changed it.

import type { KeyState, StoredValue } from '../../store/store.ts';
import type { KeyIndex } from '../index/key-index.ts';
import type { Change, ChangePage } from '../watch/change.ts';
import type { WatchRequest } from '../watch/watch-filter.ts';

/** The row that a watched text means now. */
export class MeantRow {
  readonly state: KeyState;
  readonly #index: KeyIndex;

  constructor(state: KeyState, index: KeyIndex) {
    this.state = state;
    this.#index = index;
  }

  hasKey(key: Buffer): boolean {
    return this.#index.placeOf(key) === this.#index.placeOf(this.state.key);
  }

  /** Turns the removal of another row's tombstone into a deletion, because that tombstone may have hidden this row. */
  marked<T extends Change>(change: T): T {
    return change.isIdle && !this.hasKey(change.key) ? { ...change, isIdle: false } : change;
  }

  /**
   * Appends this row to a page in which another row goes. If the page has not passed the row's record, a later page
   * sends it.
   */
  appendedTo(page: ChangePage, after: WatchRequest['after'], hasPassed: (record: StoredValue) => boolean): ChangePage {
    const { changes, position } = page;
    const at = changes.findLastIndex(({ key, gone }) => gone !== undefined || this.hasKey(key));
    if (at < 0 || this.hasKey(changes[at]!.key) || !hasPassed(this.state.record)) return page;
    // A watcher that resumes before it has this row must get the deletion again, which brings the row.
    const before = changes[at - 1]?.position ?? (typeof after === 'object' ? after : changes[at]!.position);
    const rewound = changes.map((change, i) => (i < at ? change : { ...change, position: before }));
    return { ...page, changes: [...rewound, { ...this.state, position }] };
  }
}
