import { FatalError } from '../../runtime/errors.ts';
import { integer, text } from '../../runtime/options/option-types.ts';
import { UsageError } from '../../runtime/options/read-options.ts';
import { printable } from '../../runtime/terminal-text.ts';
import { kafkaCommand } from '../command.ts';
import { textTable } from '../print/output.ts';
import { int32Max, nameValue } from '../value-types.ts';
import * as topics from './topics.ts';

const json = { help: 'Print JSON.' };
const config = {
  type: nameValue,
  help: 'Topic setting, for example cleanup.policy=compact.',
  many: true,
} as const;

export const topicCommands = [
  kafkaCommand({
    path: ['topics', 'create'],
    summary: 'create topics',
    takes: 'NAME...',
    flags: {
      partitions: {
        type: integer(1, int32Max),
        help: 'Number of partitions. Default: set by the cluster.',
      },
      replicationFactor: {
        type: integer(1, 32_767),
        help: 'Number of copies of each partition. Default: 3 with min.insync.replicas=2, or fewer if the cluster has fewer brokers.',
      },
      config,
      ifNotExists: { help: 'Succeed if the topic already exists, and leave it as it is.' },
    },
    examples: ['bitacora topics create prices --partitions 6 --config cleanup.policy=compact'],
    async run({ flags, positionals: names, connection }, { note }) {
      for (const topic of names) {
        const { partitions, replicationFactor, config: configs } = flags;
        const created = await topics.createTopic(connection, { topic, partitions, replicationFactor, configs }, note);
        if (created) note(`created ${topic}`);
        else if (flags.ifNotExists) note(`${topic} already exists`);
        else throw new FatalError(`topic "${topic}" already exists; use --if-not-exists to ignore this`);
      }
    },
  }),
  kafkaCommand({
    path: ['topics', 'list'],
    summary: 'list topics',
    flags: { internal: { help: 'Include Kafka’s internal topics, whose names start with __.' }, json },
    async run({ flags, connection }, { output }) {
      const all = await topics.listTopics(connection);
      const shown = all.filter(({ topic }) => flags.internal || !topics.isInternal(topic));
      if (flags.json) return output.json(shown);
      const rows = shown.map(({ topic, partitions, replicationFactor }) => [topic, partitions, replicationFactor]);
      return output.line(textTable(['TOPIC', 'PARTITIONS', 'REPLICATION'], rows));
    },
  }),
  kafkaCommand({
    path: ['topics', 'describe'],
    summary: 'show the partitions, offsets and settings of topics',
    takes: 'NAME...',
    flags: { json },
    notes: ['END is the offset at which consumers of committed records stop. An open transaction holds it back.'],
    async run({ flags, positionals: names, connection }, { output }) {
      const descriptions = await topics.describeTopics(connection, names);
      if (flags.json) return output.json(descriptions);
      const parts = descriptions.map(({ topic, partitions, configs }) => {
        const rows = partitions.map(({ partition, leader, replicas, isr, earliest, end }) => [
          partition,
          leader,
          replicas.join(','),
          isr.join(','),
          earliest,
          end,
        ]);
        const set = Object.entries(configs).map(([name, value]) => printable(`  ${name}=${value ?? '(hidden)'}`));
        return [
          `Topic ${topic}`,
          ...(set.length > 0 ? set : ['  all settings have their defaults']),
          textTable(['PARTITION', 'LEADER', 'REPLICAS', 'ISR', 'EARLIEST', 'END'], rows),
        ].join('\n');
      });
      return output.line(parts.join('\n\n'));
    },
  }),
  kafkaCommand({
    path: ['topics', 'delete'],
    summary: 'delete topics and all their records',
    takes: 'NAME...',
    flags: {},
    async run({ positionals: names, connection }, { note }) {
      for (const topic of names) {
        await topics.deleteTopic(connection, topic, note);
        note(`deleted ${topic}`);
      }
    },
  }),
  kafkaCommand({
    path: ['topics', 'alter'],
    summary: 'change the settings of a topic, or add partitions',
    takes: 'NAME',
    flags: {
      partitions: {
        type: integer(1, int32Max),
        help: 'New number of partitions. It can only grow. New records of a key may go to another partition than its old ones.',
      },
      config,
      deleteConfig: {
        type: text(/^[\w.-]+$/, 'the name of a setting', 'NAME'),
        help: 'Topic setting to reset to its default.',
        many: true,
      },
    },
    examples: ['bitacora topics alter prices --config retention.ms=60000 --delete-config cleanup.policy'],
    async run({ flags, positionals: [topic = ''], connection }, { note }) {
      const { partitions, config: set, deleteConfig: unset } = flags;
      if (partitions === undefined && set.length === 0 && unset.length === 0) {
        throw new UsageError('nothing to change: use --partitions, --config or --delete-config');
      }
      const both = set.find(([name]) => unset.includes(name));
      if (both !== undefined) throw new UsageError(`--config and --delete-config both name ${both[0]}`);
      if (set.length > 0 || unset.length > 0) {
        const changes = new Map<string, string | null>([...set, ...unset.map((name) => [name, null] as const)]);
        await topics.alterConfigs(connection, topic, changes, note);
        note(`changed the settings of ${topic}`);
      }
      if (partitions !== undefined) {
        await topics.addPartitions(connection, topic, partitions, note);
        note(`${topic} now has ${partitions} partitions`);
      }
    },
  }),
];
