import { TopicAdmin, type TopicAdminOptions } from '../admin.ts';
import type { Stretch, StretchRequest, TopicDescription } from '../log.ts';
import { lastingIdentityOf } from '../read/lasting.ts';
import type { OffsetRange } from '../read/partition-reader.ts';
import type { IsolationLevel } from '../read/single-fetch.ts';

/** Gets the size of each stretch that a cache would keep, and whether this process has fetched it before. */
export type OnCacheable = (bytes: number, isRepeated: boolean) => void;

const rangesMax = 64;

/** Finds out what a cache would save a client that has none. */
export class UncachedTopic extends TopicAdmin {
  readonly #onCacheable: OnCacheable;
  readonly #fetched = new Map<number, readonly OffsetRange[]>();
  #identity: string | undefined;

  constructor(options: TopicAdminOptions, onCacheable: OnCacheable) {
    super(options);
    this.#onCacheable = onCacheable;
  }

  override async describe(): Promise<TopicDescription | undefined> {
    const description = await super.describe();
    const identity = description && lastingIdentityOf(description);
    if (identity !== this.#identity) this.#fetched.clear();
    this.#identity = identity;
    return description;
  }

  override async fetchStretch(request: StretchRequest, isolation?: IsolationLevel): Promise<Stretch | undefined> {
    const stretch = await super.fetchStretch(request, isolation);
    if (stretch === undefined || this.#identity === undefined) return stretch;
    const { first, next, bytes } = stretch;
    const ranges = this.#fetched.get(request.partition) ?? [];
    const touched = ranges.filter(({ from, to }) => from <= next && to >= first);
    const joined = {
      from: Math.min(first, ...touched.map(({ from }) => from)),
      to: Math.max(next, ...touched.map(({ to }) => to)),
    };
    const others = ranges.filter((range) => !touched.includes(range));
    this.#fetched.set(request.partition, [joined, ...others].slice(0, rangesMax));
    const isRepeated = touched.some(({ from, to }) => from <= first && to >= next);
    this.#onCacheable(bytes, isRepeated);
    return stretch;
  }
}
