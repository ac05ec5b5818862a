import { rightsCases } from '../support/model/rights-cases.ts';
import { runRightsCase } from '../support/model/rights-run.ts';
import { forEachSeed } from '../support/model/seeds.ts';

// A row belongs to the prefix that its counting spelling has. For a token, any other row is like one that does not exist.
// That holds in included tables too. A field outside `keepFields` is in no response and in no snapshot, whatever the token.
// Positions, times, /metrics and /health are outside this law. So are the schema of a new value, the spelling that nodes agree on for
// conditions, and the order in which a scan by key compares fields. A new request joins test/support/model/rights-probes.ts.

describe("two tables that differ only outside a token's prefixes give that token the same responses", () => {
  forEachSeed({ scenarios: rightsCases, suitsShortForm: ({ values }) => values === undefined, run: runRightsCase });
});
