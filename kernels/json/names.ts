// Caches what the host has said about the names of members, by their bytes. So neither the order of a row's members
// nor escapes in their names cost anything. An entry has its plan, its node and length, the role, the
// address of the entry that was last needed after it, and then the name.

import { roleOf } from './host';
import { nameBytes, names, namesMax } from './layout';

const probesMax: u32 = 4;
const headBytes: usize = 16;

/** The entry of the last name. */
let latest: usize = names;

/**
 * Most rows repeat an order of names. If the short name that came next the last time begins at `start`, this returns
 * the address after it, and `expectedRole` then has its role. Otherwise it returns 0.
 */
export function afterExpectedName(plan: i32, node: i32, start: usize): usize {
  const entry = max(names, load<usize>(latest, 12));
  const length = i32(load<u8>(entry));
  const equalBytes = ctz(~i8x16.bitmask(i8x16.eq(v128.load(start, 1), v128.load(entry, headBytes))));
  if (equalBytes < length || load<i32>(entry, 4) !== plan || load<i32>(entry) >> 8 !== node) return 0;
  if (load<u8>(start + length, 1) !== 0x22) return 0;
  latest = entry;
  return start + length + 2;
}

export function expectedRole(): i32 {
  return load<i32>(latest, 8);
}

export function cachedRoleOf(plan: i32, node: i32, start: usize, end: usize): i32 {
  const length = end - start - 2;
  if (length + headBytes > usize(nameBytes)) return roleOf(node, start, end);
  const lanes = i8x16(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15);
  const head = v128.and(v128.load(start, 1), i8x16.lt_s(lanes, i8x16.splat(i8(length))));
  const key = (u64(u32(plan)) << 32) | u64((node << 8) | i32(length));
  let mixed = u64(i64x2.extract_lane(head, 0)) ^ rotl<u64>(i64x2.extract_lane(head, 1), 29) ^ rotl<u64>(key, 13);
  if (length > 16) mixed += 31 * load<u64>(end - 9) + rotl<u64>(load<u64>(start + (length >> 1)), 43);
  const hash = u32(((mixed ^ (mixed >> 31)) * ((u64(0x9e3779b9) << 32) | 0x7f4a7c15)) >> 52);
  for (let probe: u32 = 0; probe < probesMax; probe += 1) {
    const entry = entryAt(hash + probe);
    if (load<u64>(entry) !== key || v128.any_true(v128.xor(head, v128.load(entry, headBytes)))) continue;
    if (length > 16 && !isSame(entry + headBytes, start + 1, length)) continue;
    store<usize>(latest, entry, 12);
    latest = entry;
    return load<i32>(entry, 8);
  }
  const role = roleOf(node, start, end);
  // The host may decline a name only for now.
  return role < 0 ? role : remember(freeEntry(plan, hash), key, role, start + 1, length);
}

function entryAt(slot: u32): usize {
  return names + (slot & (namesMax - 1)) * nameBytes;
}

/** Compares the bytes after the first 16. */
function isSame(a: usize, b: usize, length: usize): bool {
  for (let at = i32(length) - 16; at > 0; at -= 16) {
    if (v128.any_true(v128.xor(v128.load(a + at), v128.load(b + at)))) return false;
  }
  return true;
}

function freeEntry(plan: i32, hash: u32): usize {
  let probe: u32 = 0;
  while (probe < probesMax - 1 && load<i32>(entryAt(hash + probe), 4) === plan) probe += 1;
  return entryAt(hash + probe);
}

function remember(entry: usize, key: u64, role: i32, name: usize, length: usize): i32 {
  store<u64>(entry, key);
  store<i32>(entry, role, 8);
  v128.store(entry, i8x16.splat(0), headBytes);
  memory.copy(entry + headBytes, name, length);
  return role;
}
