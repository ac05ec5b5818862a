import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);

// An import would first search the package's long loader for its exports, in each thread. That takes three times as long as to run it.
export const { crc32c } = require('@node-rs/crc32') as typeof import('@node-rs/crc32');
