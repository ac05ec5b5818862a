// Packs and unpacks single values with a model. src/store/packing/model.ts describes the format, and models.ts beside it
// is the host. Unlike the other kernels, each instance has a memory of its own.

import { memoryEnd } from './packing/layout';

export * from './packing/layout';
export { pack, takeDigits } from './packing/pack';
export { unpack } from './packing/unpack';

// This sets the least size of the memory, so the kernel cannot start with one that is too small.
memory.data(i32(memoryEnd));
