import { deepStrictEqual } from 'node:assert/strict';
import { produceRaw } from '../../test/support/kafka/topics.ts';
import type { Figure } from '../figures.ts';
import { checkedMs, inWords, type Stage } from '../stage.ts';
import { keyAt, keyTopic, valueAt } from '../support/keys.ts';
import { checkTable, command, linesOf, whenSorted } from '../support/nodes.ts';

export async function undo(stage: Stage): Promise<Figure[]> {
  const keys = stage.size(1_000_000);
  const badWrites = stage.size(50_000);
  const batchRecords = badWrites / 10;
  const topic = await keyTopic(stage, keys);
  const node = await stage.startNode({ KAFKA_TOPIC: topic });
  await whenSorted(node);
  const undoMs = async (): Promise<number> => {
    const since = new Date().toISOString();
    for (let first = 0; first < badWrites; first += batchRecords) {
      const records = Array.from({ length: batchRecords }, (_, i) => ({
        key: keyAt(((first + i) * keys) / badWrites),
        value: i % 10 === 0 ? null : 'wrong',
      }));
      await produceRaw(stage.kafka, topic, records);
    }
    return checkedMs(
      () => command(['undo', '--node', node.url, '--since', since, '--yes', '--json', '--limit', '10']),
      async ({ stdout }) => {
        deepStrictEqual(JSON.parse(linesOf(stdout).at(-1)!).result.actions.restore, badWrites);
        await checkTable(node, keys, (i) => [keyAt(i), valueAt(i)]);
      },
    );
  };
  const what = `\`undo\` of ${inWords(badWrites)} writes`;
  return [{ what, unit: 'ms', rounds: await stage.alternate({ bitacora: undoMs }) }];
}
