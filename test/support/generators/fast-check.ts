// Tests import fast-check from here, so that its draws follow `TEST_SEED`.
// biome-ignore lint/style/noRestrictedImports: This file sets the seed.
import fc from 'fast-check';
import { testSeed } from './seeds.ts';

fc.configureGlobal({ seed: testSeed });

export { fc };
