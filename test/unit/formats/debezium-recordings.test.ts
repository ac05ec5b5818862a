import type { Mode } from '../../support/debezium/connectors/database.ts';
import { describeAnswers } from '../../support/debezium/connectors/judge.ts';
import { databases, type Recording, readRecording } from '../../support/debezium/connectors/recording.ts';
import { testCount } from '../../support/generators/counts.ts';
import { nodeOver } from '../../support/nodes/schema-node.ts';

/**
 * A query decodes each of these wide rows, so a replay asks only some of the questions, unless DEBEZIUM_ALL is true.
 */
const strideOf = ({ name }: Mode): number =>
  process.env.DEBEZIUM_ALL === 'true' ? 1 : Math.round(240 / testCount(name === 'default' ? 120 : 20));

describe("the recorded records of Debezium, beside their database's recorded answers", () => {
  for (const database of databases) {
    let recording: Recording | undefined;
    describeAnswers(
      // `npm test` replays only the default settings.
      { ...database, modes: database.modes.slice(0, testCount(10)) },
      () => (recording ??= readRecording(database)),
      ({ records }) => nodeOver(records, 'debezium', { key: 'connect' }),
      strideOf,
    );
  }
});
