import { pastScenarios, runPast } from '../support/model/past-run.ts';
import { forEachSeed } from '../support/model/seeds.ts';

describe("a table's past, compared with what nodes have served", () => {
  forEachSeed({ scenarios: pastScenarios, run: runPast });
});
