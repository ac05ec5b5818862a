import { FatalError } from '../../runtime/errors.ts';
import { valuesAmong } from '../../store/copies.ts';
import { SnapshotFault } from '../../store/snapshot/snapshot-format.ts';
import { SnapshotReader } from '../../store/snapshot/snapshot-reader.ts';
import { command } from '../command.ts';
import { textTable } from '../print/output.ts';

export const snapshotCommands = [
  command({
    path: ['snapshot', 'inspect'],
    summary: 'show what a node’s snapshot file contains',
    takes: 'FILE',
    flags: { json: { help: 'Print JSON.' } },
    notes: [
      'Reads only the metadata, so it is fast. The node may be running. Use "bitacora snapshot verify" to check the data.',
    ],
    examples: ['bitacora snapshot inspect data/snapshots/bitacora-127.0.0.1-8082.snapshot'],
    async run({ flags, positionals: [path = ''] }, { output }) {
      await withSnapshot(path, async (snapshot) => {
        const facts = factsOf(snapshot);
        if (flags.json) return output.json(facts);
        const { partitions, ...rest } = facts;
        const rows = partitions.map(({ partition, position, knownTo, leaderEpoch }) => [
          partition,
          position,
          knownTo,
          leaderEpoch,
        ]);
        await output.line(
          textTable(
            ['FIELD', 'VALUE'],
            Object.entries(rest).map(([name, value]) => [name, String(value)]),
          ),
        );
        await output.line('');
        await output.line(textTable(['PARTITION', 'POSITION', 'KNOWN TO', 'LEADER EPOCH'], rows));
      });
    },
  }),
  command({
    path: ['snapshot', 'verify'],
    summary: 'check a snapshot file for damage',
    takes: 'FILE',
    flags: {},
    notes: ['Checks every byte and reports the first error with its position in the file.'],
    async run({ positionals: [path = ''] }, { output }) {
      await withSnapshot(path, async (snapshot) => {
        await snapshot.verify();
        const { summary } = snapshot;
        await output.line(
          `ok: ${valuesAmong(summary)} values and ${summary.tombstones} tombstones in ${snapshot.blocks} blocks, ${snapshot.bytes} bytes`,
        );
      });
    },
  }),
];

export async function withSnapshot(path: string, use: (snapshot: SnapshotReader) => Promise<void>): Promise<void> {
  let snapshot: SnapshotReader | undefined;
  try {
    snapshot = await SnapshotReader.open(path);
    await use(snapshot);
  } catch (error) {
    const isFileFault = error instanceof SnapshotFault || (error as NodeJS.ErrnoException).syscall !== undefined;
    throw isFileFault ? new FatalError(`${path}: ${(error as Error).message}`, { cause: error }) : error;
  } finally {
    await snapshot?.close();
  }
}

/**
 * Returns the metadata of a snapshot. The hash seed is left out, because it would let people write keys that collide.
 */
function factsOf({ header, summary, bytes, blocks }: SnapshotReader) {
  const { topic, topicId, clusterId, partitioner, ordered, entryLayout, deleteRetentionMs } = header;
  const { tombstones, splitKeys, keyBytes, valueBytes } = summary;
  return {
    topic,
    topicId: topicId ?? null,
    clusterId: clusterId ?? null,
    createdAt: timeText(header.createdAtMs),
    caughtUpAt: timeText(header.caughtUpAtMs),
    deleteRetentionMs,
    partitioner,
    ordered,
    entryLayout,
    ...(header.coverage !== undefined && { settings: header.coverage }),
    values: valuesAmong(summary),
    tombstones,
    splitKeys,
    keyBytes,
    valueBytes,
    blocks,
    bytes,
    partitions: header.positions.map((position, partition) => ({
      partition,
      position,
      knownTo: summary.knownTo[partition]!,
      leaderEpoch: summary.leaderEpochs[partition]!,
    })),
  };
}

/** Returns the time in ISO 8601, or the plain number if it is not a valid time. */
function timeText(ms: number): string {
  return ms <= 8.64e15 ? new Date(ms).toISOString() : String(ms);
}
