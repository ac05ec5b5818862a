import { isShortForm } from '../support/generators/counts.ts';
import { forEachSeed } from '../support/model/seeds.ts';
import { runSwap } from '../support/model/swap-run.ts';

// Three nodes are restarted, killed and frozen at each step of a swap and its rollback, with the old file and the new,
// under writes.

describe('no write is acknowledged on a topic that a node has left, and no node serves an unfinished load', () => {
  forEachSeed({ scenarios: [{ peers: false }, ...(isShortForm ? [] : [{ peers: true }])], run: runSwap });
});
