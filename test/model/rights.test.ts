import { rightsCases } from '../support/model/rights-cases.ts';
import { runKeptReads } from '../support/model/rights-kept-reads.ts';
import { runRightsCase } from '../support/model/rights-run.ts';
import { forEachSeed } from '../support/model/seeds.ts';
import { suitsShortForm, viewCases } from '../support/model/view-cases.ts';
import { runViewLogCase, viewLogCases } from '../support/model/view-log.ts';
import { runViewCase } from '../support/model/view-run.ts';

// A row belongs to the prefix that its counting spelling has. For a token, any other row is like one that does not
// exist. That holds in included tables too. A field outside `keepFields` is in no response and in no snapshot, whatever
// the token. Positions, times, /metrics and /health are outside this law. So are the schema of a new value, the
// spelling that nodes agree on for conditions, and the order in which a scan by key compares fields. A new request
// joins test/support/model/rights-probes.ts.

describe("two tables that differ only outside a token's prefixes give that token the same responses", () => {
  forEachSeed({
    scenarios: rightsCases,
    // Cases with `shard` cost the most. With one of them, four cases give each setting each of its values.
    suitsShortForm: ({ values, shard, keys }) => values === undefined && (!shard || keys === 'registry'),
    run: runRightsCase,
  });
});

// A row outside a view is like one that does not exist, and a hidden field like one that no row has. Each response must
// also be what a plain model says. A new request joins test/support/model/view-probes.ts, and a new kind of query
// `view-questions.ts`. Some cases also write through the view at up to three nodes.
// A new write joins `view-rules.ts`.

describe('two tables that differ only outside a view give its client the same responses', () => {
  forEachSeed({ scenarios: viewCases, suitsShortForm, run: runViewCase });
});

// Tokens with different rights ask the same chains of questions in turn, so each may meet the excerpts of the others.

describe('two logs that differ only in what a view hides give its client the same responses', () => {
  forEachSeed({ scenarios: viewLogCases, run: runViewLogCase });
});

describe("SQL's kept reads of the log give each token only its own records", () => {
  forEachSeed({ scenarios: [0, 0.5].map((fraction) => ({ prefixes: true, fraction })), run: runKeptReads });
});
