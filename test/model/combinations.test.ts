import { expect } from 'chai';
import { pairsIn } from '../support/model/covering.ts';
import { runScenario, runViewScenario } from '../support/model/run.ts';
import { dimensions, refusedPairs, scenarios, suitsShortForm, viewScenarios } from '../support/model/scenarios.ts';
import { forEachSeed } from '../support/model/seeds.ts';
import { complaintOf } from '../support/nodes/arguments.ts';

// A map is the model. Seeded writes go through every door and a foreign producer, and every way of reading must agree
// with the map. Nodes with `keep: rows` read the same topic, and includes must agree with a join of the map. A strain
// adds tables of many rows: they fill MEMORY_MAX, get heavy queries, or change their key schema and relations under
// queries. In test/support/model, a new feature joins `scenarios.ts`, a new door `writers.ts`, and a new way to read
// `readers.ts` or `watchers.ts`. Writes through views are in `view-steps.ts`.

describe('the scenarios of the model test', () => {
  it('have each pair of features, except those that a node cannot have', () => {
    const choices = Object.entries({ ...dimensions, types: [false, true] }).flatMap(([name, values]) =>
      values.map((value) => ({ [name]: value })),
    );
    const all = new Set(choices.flatMap((one) => choices.flatMap((other) => pairsIn({ ...one, ...other }))));
    const covered = new Set(scenarios.flatMap(pairsIn));
    expect([...all].filter((pair) => !covered.has(pair))).to.have.members(refusedPairs);
    expect(complaintOf({ SHARD: '0/2', READ_THREADS: '1' })).to.include('cannot be combined');
  });
});

describe('every reader agrees with the acknowledged writes', () => {
  forEachSeed({ scenarios, suitsShortForm, run: runScenario });
});

// The runs above read views too. These are shorter, so that many seeds take little time.
describe('[release] each view agrees with the acknowledged writes', () => {
  forEachSeed({ scenarios: viewScenarios, run: runViewScenario });
});
