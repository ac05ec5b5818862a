import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);

// Use `require`, because `import` would first scan the package's large loader file for exports, in each thread. That
// takes three times as long as running it.
export const { crc32c } = require('@node-rs/crc32') as typeof import('@node-rs/crc32');
