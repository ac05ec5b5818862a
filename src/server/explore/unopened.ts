import type { ListedTopic } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import type { Unopened } from '../../node/tables.ts';
import { pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { isInternal } from './hint.ts';
import type { OpenTables } from './open-tables.ts';
import { type SampleParts, sampleTopics } from './samples.ts';
import { type KafkaTopics, type Opening, rangeOf } from './topics.ts';

interface UnopenedParts extends SampleParts {
  readonly topics: KafkaTopics;
  readonly open: OpenTables<Opening>;
}

/** The list of topics is cached for this long, because tools send dozens of statements about the catalogue in a row. */
const namesLastMs = 2_000;
const lookEveryMs = 20;

/**
 * Returns the object through which SQL lists Kafka's topics, and opens a topic as a table when a statement names it.
 */
export function unopenedTopics(parts: UnopenedParts): Unopened {
  const { topics, open, kafka, clock } = parts;
  let listed = { names: [] as readonly string[], untilMs: 0 };
  let counted = { all: [] as readonly ListedTopic[], untilMs: 0 };
  return {
    keep: (names, signal) => open.keep(names, signal),
    isEmpty: (name) => open.all.find(({ table }) => table.name === name)?.table.rowCount === 0,
    rangeOf: (name, nowMs) => rangeOf(open.about(name), nowMs),
    async names() {
      if (clock.monotonicMs() < listed.untilMs) return listed.names;
      const all = new Set(
        await kafka.topicNames().catch((error: unknown) => Promise.reject(asLogError(error, 'list the topics'))),
      );
      const names = [...all].filter((name) => !isInternal(name, all)).sort();
      listed = { names, untilMs: clock.monotonicMs() + namesLastMs };
      return names;
    },
    openLog: (name, signal) => topics.openLog(name, signal),
    samples: (names, signal) => sampleTopics(parts, names, signal),
    async recordCounts() {
      if (clock.monotonicMs() >= counted.untilMs) {
        counted = { all: await kafka.listTopics(), untilMs: clock.monotonicMs() + namesLastMs };
      }
      return new Map(counted.all.flatMap(({ name, records }) => (records === undefined ? [] : [[name, records]])));
    },
    doubtsOf: (name) => open.about(name)?.notes ?? [],
    hasGuessedTypes: (name) => open.about(name)?.hasGuessedTypes === true,
    async open(name, signal) {
      if (!/^[\w.-]{1,249}$/.test(name)) return;
      await topics.keepOpen(name);
      for (;;) {
        signal.throwIfAborted();
        open.use(name);
        const table = open.all.find((each) => each.table.name === name)?.table;
        if (table === undefined) {
          const detail = `The table "${name}" was closed while it was read. If memory is short, raise MEMORY_MAX.`;
          throw new BitacoraError('not_caught_up', detail);
        }
        const { state, reason } = table.status();
        if (state === 'refused') {
          throw new BitacoraError('topic_unusable', `The topic "${name}" cannot be read: ${reason}`);
        }
        if (table.isReadyHere) return;
        await pause(clock, lookEveryMs, signal);
      }
    },
  };
}
