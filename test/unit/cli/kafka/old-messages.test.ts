import { gzipSync } from 'node:zlib';
import { expect } from 'chai';
import { readTopics } from '../../../../src/cli/kafka/topic-reader.ts';
import { ScriptedCluster } from '../../../support/fakes/kafka/scripted-cluster.ts';

/** Encodes a message of format 0 or 1, without a key. Its checksum is left at zero. */
function message(format: number, offset: number, value: Buffer, codec = 0): Buffer {
  const head = Buffer.alloc(format === 0 ? 26 : 34);
  head.writeBigInt64BE(BigInt(offset));
  head.writeInt32BE(head.length - 12 + value.length, 8);
  head.set([format, codec], 16);
  if (format === 1) head.writeBigInt64BE(1_000n, 18);
  head.writeInt32BE(-1, head.length - 8);
  head.writeInt32BE(value.length, head.length - 4);
  return Buffer.concat([head, value]);
}

describe('reading a topic without a group', () => {
  let cluster: ScriptedCluster;

  beforeEach(async () => {
    cluster = await ScriptedCluster.start();
  });

  afterEach(() => cluster.stop());

  async function read(): Promise<string[]> {
    const connection = { brokers: [cluster.brokers[0]!.hostPort], clientId: 'test', tls: undefined, sasl: undefined };
    const request = { topics: [cluster.topic], start: { kind: 'beginning' }, stopsAtEnd: true, note() {} } as const;
    const lines: string[] = [];
    await readTopics(
      connection,
      request,
      async (records) => void lines.push(...records.map((r) => `${r.offset} ${r.timestampMs} ${r.key} ${r.value}`)),
      new AbortController().signal,
    );
    return lines;
  }

  it('gets messages from before Kafka 0.11, and the batches after them', async () => {
    const partition = cluster.partitions[0]!;
    partition.plant(message(0, 0, Buffer.from('oldest')));
    partition.plant(message(1, 1, gzipSync(message(1, 0, Buffer.from('packed'))), 1));
    partition.put('new');
    expect(await read()).to.deep.equal(['0 -1 null oldest', '1 1000 null packed', '2 1 new new']);
  });

  it('fails at a damaged batch, and names it', async () => {
    const partition = cluster.partitions[0]!;
    partition.put('a');
    const { bytes } = partition.batches[0]!;
    bytes[bytes.length - 2]! ^= 1;
    const error = await read().catch((thrown: Error) => thrown);
    expect(String(error)).to.include('offset 0 in partition 0').and.include('wrong CRC');
  });
});
