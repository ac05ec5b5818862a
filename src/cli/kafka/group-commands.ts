import { forgetPositions } from '../../embed/streams/saved-positions.ts';
import { KafkaClient } from '../../kafka/client.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { systemClock } from '../../runtime/clock.ts';
import { BitacoraError, FatalError } from '../../runtime/errors.ts';
import { createLogger } from '../../runtime/logger.ts';
import { UsageError } from '../../runtime/options/read-options.ts';
import { printable } from '../../runtime/terminal-text.ts';
import { kafkaCommand } from '../command.ts';
import { fixedTime, isTimeOfDay, zoneFlag } from '../moments.ts';
import { textTable } from '../print/output.ts';
import { offsetTarget, topicPartitions } from '../value-types.ts';
import * as groups from './groups.ts';

const json = { help: 'Print JSON.' };

export const groupCommands = [
  kafkaCommand({
    path: ['groups', 'list'],
    summary: 'list consumer groups',
    flags: { json },
    async run({ flags, connection }, { output }) {
      const all = await groups.listGroups(connection);
      if (flags.json) return output.json(all);
      const rows = all.map(({ group, type, state, members }) => [group, type, state, members]);
      return output.line(textTable(['GROUP', 'TYPE', 'STATE', 'MEMBERS'], rows));
    },
  }),
  kafkaCommand({
    path: ['groups', 'describe'],
    summary: 'show the members, offsets and lag of consumer groups',
    takes: 'NAME...',
    flags: { json },
    notes: ['LAG is the number of offsets between the group and END, where consumers of committed records stop.'],
    async run({ flags, positionals: names, connection }, { output }) {
      const descriptions = await groups.describeGroups(connection, names);
      if (flags.json) return output.json(descriptions);
      return output.line(descriptions.map(describeGroup).join('\n\n'));
    },
  }),
  kafkaCommand({
    path: ['groups', 'delete'],
    summary: 'delete consumer groups that have no members',
    takes: 'NAME...',
    flags: {},
    notes: ['If the group belongs to a stream with "to", that stream then writes all its output again.'],
    async run({ positionals: names, connection }, { note }) {
      for (const group of names) {
        await groups.deleteGroup(connection, group);
        note(`deleted ${group}`);
        await resetStream(connection, group, note);
      }
    },
  }),
  kafkaCommand({
    path: ['groups', 'reset-offsets'],
    summary: 'change where a consumer group continues to read',
    takes: 'NAME',
    flags: {
      topic: {
        type: topicPartitions,
        help: 'Topic, and optionally its partitions, to change.',
        short: 't',
        many: true,
      },
      to: {
        type: { ...offsetTarget, parse: (to: string) => (isTimeOfDay(to) || offsetTarget.parse(to) ? to : undefined) },
        help: 'New position: earliest, latest, an offset, a time such as 2030-01-31T12:00:00Z or 12:00, or @ and a time in milliseconds since 1970. A time means the first record since then.',
      },
      zone: {
        ...zoneFlag,
        help: 'The time zone of a time without an offset, such as Europe/Madrid. Default: UTC, but local time for a date with a time.',
      },
      dryRun: { help: 'Show the changes without making them.' },
      json,
    },
    notes: [
      'The group must have no members: stop its consumers first. An offset outside a partition becomes the nearest valid one.',
    ],
    examples: [
      'bitacora groups reset-offsets billing --topic orders --to earliest --dry-run',
      'bitacora groups reset-offsets billing --topic orders:0,3 --to 2030-01-31T12:00:00Z',
    ],
    async run({ flags, positionals: [group = ''], connection }, { output, note }) {
      if (flags.topic.length === 0) throw new UsageError('"groups reset-offsets" needs --topic');
      if (flags.to === undefined) throw new UsageError('"groups reset-offsets" needs --to');
      const named = flags.topic.map(({ topic }) => topic);
      const repeated = named.find((topic, i) => named.indexOf(topic) !== i);
      if (repeated !== undefined) {
        throw new UsageError(`--topic names ${repeated} twice; for several partitions, write --topic ${repeated}:0,1`);
      }
      const target = offsetTarget.parse(fixedTime(flags.to, flags.zone, note))!;
      if (flags.zone !== undefined && target.kind !== 'time') throw new UsageError('--zone goes with a time in --to');
      const changes = await groups.planReset(connection, group, flags.topic, target);
      if (!flags.dryRun) await groups.commitOffsets(connection, group, changes);
      if (flags.json) return output.json(changes);
      const rows = changes.map(({ topic, partition, before, after }) => [topic, partition, before, after]);
      return output.line(textTable(['TOPIC', 'PARTITION', 'BEFORE', 'AFTER'], rows));
    },
  }),
];

function describeGroup({ group, type, state, protocol, members, offsets }: groups.GroupDetails): string {
  const parts = [
    `Group ${group}`,
    `  state ${state ?? 'unknown'}${protocol === undefined ? '' : `, assignor ${protocol}`}`,
  ].map(printable);
  if (members === undefined) {
    parts.push(printable(`  cannot list the members of this group of type "${type}"; use Kafka's tools`));
  } else if (members.length === 0) {
    parts.push('  no members');
  } else {
    const rows = members.map(({ memberId, clientId, host, assignment }) => {
      const assigned = Object.entries(assignment).map(([topic, partitions]) => `${topic}:${partitions.join(',')}`);
      return [memberId, clientId, host, assigned.join(' ')];
    });
    parts.push(textTable(['MEMBER', 'CLIENT', 'HOST', 'ASSIGNED'], rows));
  }
  if (type === groups.shareType) {
    parts.push('  a share group commits no offsets; kafka-share-groups.sh shows its progress');
  } else if (offsets.length === 0) {
    parts.push('  no committed offsets');
  } else {
    const rows = offsets.map(({ topic, partition, offset, end, lag }) => [topic, partition, offset, end, lag]);
    parts.push(textTable(['TOPIC', 'PARTITION', 'OFFSET', 'END', 'LAG'], rows));
  }
  return parts.join('\n');
}

/** Deletes the copy that a stream keeps of its group's offsets. The stream would otherwise continue from that copy. */
async function resetStream(connection: KafkaConnection, group: string, note: (line: string) => void): Promise<void> {
  const logger = createLogger('silent', { terminal: false });
  const kafka = new KafkaClient({ connection, writeTimeoutMs: 10_000, clock: systemClock, logger });
  try {
    await forgetPositions(kafka, group);
  } catch (error) {
    if (!(error instanceof BitacoraError)) throw error;
    const problem = `a stream of group "${group}" may still continue where it was; use "groups reset-offsets": ${error.detail}`;
    // The right to delete a group is enough for this command.
    if (error.code !== 'log_rejected') throw new FatalError(problem, { cause: error });
    note(`bitacora: warning: ${problem}`);
  } finally {
    await kafka.stop();
  }
}
