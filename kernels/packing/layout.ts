// The places of the kernel's buffers. The system provides their memory only as far as it is used.

export const valueBytesMax: usize = 1 << 16;
/** Wide loads and stores may reach this far beyond the bytes that they need. */
const slack: usize = 320;
/** A first byte below this announces 1 to 16 bytes that follow as they are. */
export const runCodes: u32 = 16;

/** The host unpacks values into the memory from 64 KiB up to here. */
const hostEnd: usize = 2 << 20;
/** For each mask of eight bits, the shuffle that gathers the marked bytes, and the one that scatters them again. */
export const gathers: usize = hostEnd;
export const scatters: usize = gathers + 2048;
/** `pack` reads `plain` and writes `packed`. `unpack` reads `input`. */
export const plain: usize = scatters + 2048 + slack;
export const packed: usize = plain + valueBytesMax + slack;
export const input: usize = packed + 2 * valueBytesMax + slack;
export const stencil: usize = input + 2 * valueBytesMax + slack;
export const digits: usize = stencil + valueBytesMax + slack;
export const digitBits: usize = digits + 4 * valueBytesMax + slack;
export const letterBits: usize = digitBits + valueBytesMax / 8 + slack;

/** Each model has a slot. Its first word is the lowest first byte of a code of two bytes. */
export const slots: usize = letterBits + valueBytesMax / 8 + slack;
/** For each code in order, this part of a slot has the place of its token's text times 256, plus the text's length. */
export const codesAt: usize = 64;
export const textsAt: usize = 1 << 16;
/**
 * A double-array trie of the tokens. A node has 16 bytes: its parent's address, the address from which its children are
 * counted, the address of its label, its code (0 if no token ends there) and its label's length. The root is the first.
 */
export const trieAt: usize = textsAt + (1 << 20) + slack;
export const slotBytes: usize = trieAt + (2 << 20);
export const memoryEnd: usize = slots + 7 * slotBytes;

for (let mask: usize = 0; mask < 256; mask += 1) {
  for (let bit: usize = 0, count: usize = 0; bit < 8; bit += 1) {
    if (((mask >> bit) & 1) === 0) continue;
    store<u8>(gathers + 8 * mask + count, u8(bit));
    store<u8>(scatters + 8 * mask + bit, u8(count++));
  }
}
