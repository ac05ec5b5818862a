import { fieldUndoScenarios, runFieldUndo } from '../support/model/field-undo-run.ts';
import { forEachSeed } from '../support/model/seeds.ts';

// A named field gets its old value if the range has changed it and no later record has. All else stays as it is now.

describe('an undo by field on a table in use, judged by the log', () => {
  forEachSeed({
    scenarios: fieldUndoScenarios,
    suitsShortForm: ({ values, kills }) => kills === (values === 'avro'),
    run: runFieldUndo,
  });
});
