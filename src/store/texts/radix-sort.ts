import { sharedLength, type TextList } from './text-list.ts';

/** Up to this many texts are sorted by insertion. */
const smallMax = 12;

/**
 * Returns the indexes of the texts in sorted order. It is a radix sort, so its time is linear in the size of the list,
 * whatever the texts are.
 */
export function sortedOrder(list: TextList): Int32Array {
  const { bytes, starts, count } = list;
  const order = new Int32Array(count);
  for (let i = 0; i < count; i += 1) order[i] = i;
  const moved = new Int32Array(count);
  // The bucket of each text is its byte at the current depth plus 1, or 0 if the text ends before that depth.
  const buckets = new Uint16Array(count);
  const places = new Int32Array(257);
  // The ranges that are left, three numbers each: start, end, and how many bytes their texts are known to share.
  const ranges = count === 0 ? [] : [0, count, 0];
  while (ranges.length > 0) {
    const known = ranges.pop()!;
    const end = ranges.pop()!;
    const start = ranges.pop()!;
    const depth = known + commonLength(list, order, start, end, known);
    let low = 256;
    let high = 0;
    for (let i = start; i < end; i += 1) {
      const text = order[i]!;
      const at = starts[text]! + depth;
      const bucket = at < starts[text + 1]! ? bytes[at]! + 1 : 0;
      moved[i] = text;
      buckets[i] = bucket;
      places[bucket]! += 1;
      if (bucket < low) low = bucket;
      if (bucket > high) high = bucket;
    }
    for (let bucket = low, place = start; bucket <= high; bucket += 1) {
      const size = places[bucket]!;
      places[bucket] = place;
      place += size;
    }
    for (let i = start; i < end; i += 1) order[places[buckets[i]!]!++] = moved[i]!;
    for (let bucket = low, from = start; bucket <= high; bucket += 1) {
      const to = places[bucket]!;
      places[bucket] = 0;
      if (bucket > 0 && to - from > smallMax) ranges.push(from, to, depth + 1);
      else if (bucket > 0 && to - from > 1) sortSmall(list, order, from, to, depth + 1);
      from = to;
    }
  }
  return order;
}

/**
 * Returns the length of the prefix that all texts in the range share, starting at byte `depth`. It checks at most 16
 * bytes, to stay cheap when the check finds nothing.
 */
function commonLength(
  { bytes, starts }: TextList,
  order: Int32Array,
  start: number,
  end: number,
  depth: number,
): number {
  const first = starts[order[start]!]! + depth;
  let length = Math.min(16, starts[order[start]! + 1]! - first);
  for (let i = start + 1; i < end && length > 0; i += 1) {
    const at = starts[order[i]!]! + depth;
    length = sharedLength(bytes, first, bytes, at, Math.min(length, starts[order[i]! + 1]! - at));
  }
  return length;
}

function sortSmall({ bytes, starts }: TextList, order: Int32Array, start: number, end: number, depth: number): void {
  for (let i = start + 1; i < end; i += 1) {
    const text = order[i]!;
    const at = starts[text]! + depth;
    const length = starts[text + 1]! - at;
    let place = i;
    for (; place > start; place -= 1) {
      const other = order[place - 1]!;
      const otherAt = starts[other]! + depth;
      const otherLength = starts[other + 1]! - otherAt;
      const same = sharedLength(bytes, at, bytes, otherAt, Math.min(length, otherLength));
      if (same === otherLength || (same < length && bytes[otherAt + same]! < bytes[at + same]!)) break;
      order[place] = other;
    }
    order[place] = text;
  }
}
