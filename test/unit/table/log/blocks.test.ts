import { isUtf8 } from 'node:buffer';
import { expect } from 'chai';
import { folded } from '../../../../src/formats/documents/fold.ts';
import { Sought } from '../../../../src/formats/documents/sought.ts';
import { recordsFormat } from '../../../../src/formats/records/record-format.ts';
import { hasBinaryValue, lacksShift, patternsOf } from '../../../../src/formats/records/record-marks.ts';
import {
  batchHeaderBytes,
  compressedBatch,
  type NewRecord,
  readHeader,
  recordBytes,
  writeBatch,
} from '../../../../src/kafka/protocol/record-batch.ts';
import { BatchColumns } from '../../../../src/kafka/read/batch-columns.ts';
import { crc32c } from '../../../../src/runtime/crc32c.ts';
import { RecordNotes } from '../../../../src/server/explore/record-notes.ts';
import type { BlockJob } from '../../../../src/table/log/blocks/block.ts';
import { contentTypeAt, type MarkedSlices, slicesOf } from '../../../../src/table/log/blocks/marked-slices.ts';
import { readBlock, recordsOf } from '../../../../src/table/log/blocks/read-block.ts';
import { typeHeaderPrefixes } from '../../../../src/table/protocol/records.ts';
import { runCount } from '../../../support/generators/counts.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { askLog, logLimits, recordOf, ScriptedTopic, startMs, withoutBlocks } from '../../../support/rigs/log-rig.ts';

const characters = [
  ...'aAbesSnu07 -"\\/\n\téÉßẞæﬃ½ＡＫKİıσςΣиИйЙіїПр東한😀😁𝐀𐐀’“—٧\u00ad\u200d\ufe0f\u0301\u0306\u0308\ufffd\u{e0067}',
];
const id = '0f8fad5b-d9cb-469f-a165-70867728950e';
const idBytes = Buffer.from(id.replaceAll('-', ''), 'hex');

const some = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const textOf = (random: Random, length: number): string => some(length, () => random.pick(characters)).join('');

/** Returns the JSON of a text, with a random choice of escapes. */
function quoted(random: Random, text: string): string {
  const escaped = random.pick([/[^ -~]/, /[^ -~]/, /["/-]/, /^$/, /^$/, /[au0\\]/]);
  const hexOf = (unit: string): string => unit.charCodeAt(0).toString(16).padStart(4, '0');
  const escapeOf = (unit: string): string => `\\u${random.below(2) ? hexOf(unit) : hexOf(unit).toUpperCase()}`;
  const parts = [...text].map((each) =>
    escaped.test(each) ? each.replace(/./gs, escapeOf) : JSON.stringify(each).slice(1, -1),
  );
  return `"${parts.join('')}"`;
}

function untidyRecord(random: Random, i: number): NewRecord {
  const text = (): string => textOf(random, random.below(12)).repeat(random.pick([1, 1, 1, 30]));
  const odd = (): Buffer | null =>
    random.pick([
      null,
      Buffer.alloc(0),
      idBytes,
      Buffer.of(0, 7),
      Buffer.from(text()),
      Buffer.from(text()).subarray(1, -1),
    ]);
  const names = ['trace', 'content-type', 'kafka_deliveryAttempt', '__value_schema_id'];
  const json = `{"a":${quoted(random, random.below(20) ? text() : idBytes.toString('base64'))}}`;
  return {
    key: random.below(4) ? Buffer.from(`k${i}`) : odd(),
    value: random.below(4) ? Buffer.from(json) : odd(),
    headers: some(random.pick([0, 0, 0, 1, 3]), () => [random.pick(names), odd()]),
    timestampMs: startMs + random.pick([0, 100, -70_000, 2 ** 36]),
    offsetDelta: 3 * i,
  };
}

function jobOf(packed: Buffer[], more: Partial<BlockJob>): BlockJob {
  const unused = { plan: undefined, range: { from: 0, to: 0 }, sinceMs: 0, untilMs: 0, buffer: new ArrayBuffer(0) };
  return { ...unused, packed, sieves: [], typeNames: typeHeaderPrefixes, bytesMax: 2 ** 24, ...more };
}

async function read(packed: Buffer[], more: Partial<BlockJob> = {}): Promise<MarkedSlices[] | undefined> {
  const block = await readBlock(jobOf(packed, more));
  return block && slicesOf(block, 0, undefined);
}

async function marksOf(values: readonly Buffer[], word: string): Promise<number[]> {
  const batch = writeBatch({ records: values.map((value) => ({ key: null, value, timestampMs: 0 })) });
  const steps = await read([batch], { sieves: [patternsOf(new Sought(folded(word)))] });
  return steps!.flatMap(({ marks }) => [...marks!]);
}

function linesOf(slices: MarkedSlices): string[] {
  const { buffer, count, offsets, timestampsMs, keyStarts, keyLengths, valueStarts, valueLengths } = slices;
  const part = (start: number, length: number) => (length < 0 ? null : buffer.toString('hex', start, start + length));
  return some(count, (i) => {
    const headers = slices.headers?.get(i);
    const parts = [part(keyStarts[i]!, keyLengths[i]!), part(valueStarts[i]!, valueLengths[i]!)];
    return JSON.stringify([
      offsets[i],
      timestampsMs[i],
      parts,
      [...(headers?.list ?? headers ?? [])],
      contentTypeAt(slices, i),
    ]);
  });
}

const columns = new BatchColumns();

async function plainLinesOf(batch: Buffer): Promise<string[]> {
  const header = readHeader(batch);
  const lines: string[] = [];
  columns.start(0, await recordBytes(batch, 0, header, 2 ** 24), header, header.baseOffset);
  for (let slices = columns.next(); slices !== undefined; slices = columns.next()) lines.push(...linesOf(slices));
  return lines;
}

describe('a block of the log', () => {
  it('fails a read of an unstored topic without keys, wherever a key has NUL', async () => {
    const format = recordsFormat({ topic: 't', key: 'auto', value: 'auto', registry: undefined });
    for (let length = 0; length < 66; length += 1) {
      const keys = ['k', '\0'].map((last) => Buffer.from('k'.repeat(length) + last));
      const [slices] = (await read([
        writeBatch({ records: keys.map((key) => ({ key, value: key, timestampMs: 0 })) }),
      ]))!;
      const notes = new RecordNotes(format);
      notes.observe(slices!, Uint16Array.of(0), contentTypeAt);
      expect(() => notes.checkRead(false)).not.to.throw();
      notes.observe(slices!, Uint16Array.of(1), contentTypeAt);
      expect(() => notes.checkRead(true)).not.to.throw();
      expect(() => notes.checkRead(false), `after ${length} bytes`).to.throw('A later record');
    }
  });

  for (const seed of some(runCount(2), (run) => testSeed + run)) {
    const replay = `(TEST_SEED=${seed} TEST_RUNS=1)`;

    it(`has the records that the plain code reads, or declines damaged batches ${replay}`, async () => {
      const random = new Random(seed);
      let declined = 0;
      for (const codec of [undefined, 'lz4', 'snappy', 'gzip'] as const) {
        const batchOf = async (count: number): Promise<Buffer> => {
          const records = some(count, (i) => untidyRecord(random, i)).map((record) => ({
            ...record,
            headers: record.headers!.filter(([, value]) => (value?.length ?? 0) < 200),
          }));
          const batch = writeBatch({ records, baseOffset: 2 ** 40, isLogAppendTime: random.below(3) === 0 });
          return codec === undefined ? batch : compressedBatch(batch, codec);
        };
        const [small, large] = [await batchOf(12), await batchOf(600)];
        const expected = [...(await plainLinesOf(small)), ...(await plainLinesOf(large))];
        expect((await read([Buffer.concat([small, large])]))?.flatMap(linesOf)).to.deep.equal(expected);
        const { length } = await recordBytes(large, 0, readHeader(large), 2 ** 24);
        expect(await read([large], { bytesMax: length - 1 })).to.equal(undefined);
        for (let round = 0; round < 300; round += 1) {
          const damaged = Buffer.from(small);
          const at = batchHeaderBytes + random.below(small.length - batchHeaderBytes);
          damaged.fill(
            random.pick([0, 0xff, random.below(256)]),
            at,
            Math.min(small.length, at + random.pick([1, 1, 9])),
          );
          if (!damaged.equals(small)) expect(await read([damaged])).to.equal(undefined);
          damaged.writeUInt32BE(crc32c(damaged.subarray(21)), 17);
          const steps = await read([damaged]);
          if (steps === undefined) declined += 1;
          else expect(steps.flatMap(linesOf)).to.deep.equal(await plainLinesOf(damaged));
        }
      }
      expect(declined).to.be.within(100, 1_100);
    });

    it(`gets its omitted records back, whatever the kernel reads before or after that ${replay}`, async () => {
      const random = new Random(seed);
      const batchOf = (): Buffer => {
        const records = some(300, (i) => untidyRecord(random, i));
        return writeBatch({
          records: records.filter(({ headers }) => headers!.every(([, value]) => (value?.length ?? 0) < 200)),
        });
      };
      for (const codec of ['lz4', 'gzip'] as const) {
        const packed = [batchOf(), await compressedBatch(batchOf(), codec)];
        const job = jobOf(packed, { omitsRecords: true, sieves: [patternsOf(new Sought('ab'))] });
        const block = (await readBlock(job))!;
        expect(block.hasRecords).to.equal(codec === 'gzip');
        await read([batchOf()]);
        const records = block.hasRecords ? undefined : recordsOf(job);
        await read([batchOf()]);
        const expected = [...(await plainLinesOf(packed[0]!)), ...(await plainLinesOf(packed[1]!))];
        expect(slicesOf(block, 0, undefined, () => records!).flatMap(linesOf)).to.deep.equal(expected);
      }
    });

    it(`never marks a text as lacking, however it is written ${replay}`, async () => {
      const random = new Random(seed);
      for (let round = 0; round < 400; round += 1) {
        const word = textOf(random, random.pick([1, 2, 3, 5, 80]));
        const spellings = [word, word.toUpperCase(), word.normalize('NFD'), [...word].join('\u00ad'), folded(word)];
        const texts = spellings
          .map((each) => 'é'.repeat(random.pick([0, 0, 13, 2_044])) + textOf(random, random.below(4)) + each)
          .filter((text) => folded(text).includes(folded(word)));
        const written = (text: string): string[] => {
          const [head, tail] = /^(é*)(.*)$/s.exec(text)!.slice(1) as [string, string];
          return [
            text,
            head + quoted(random, tail).slice(1),
            head + quoted(random, quoted(random, tail).slice(1)).slice(1),
          ];
        };
        const others = written(textOf(random, 20));
        const values = [...others, ...texts.flatMap(written)];
        const marks = await marksOf(
          values.map((value) => Buffer.from(value)),
          word,
        );
        expect(
          values.filter((_, i) => i >= others.length && marks[i]! >> lacksShift !== 0),
          word,
        ).to.deep.equal([]);
      }
    });

    it(`marks the values that are not UTF-8 ${replay}`, async () => {
      const random = new Random(seed);
      const parts = [
        '41',
        '5c',
        'c3a9',
        'e69db1',
        'f09f9880',
        'c3',
        'a9',
        'e69d',
        'c080',
        'e08080',
        'eda080',
        'f4908080',
        'ff',
      ];
      const values = some(5_000, () => Buffer.from(some(random.below(5), () => random.pick(parts)).join(''), 'hex'));
      const marks = await marksOf(values, 'xyz');
      expect(values.filter((value, i) => isUtf8(value) !== ((marks[i]! & hasBinaryValue) === 0))).to.deep.equal([]);
    });

    it(`gives a search the results of the plain code ${replay}`, async () => {
      const random = new Random(seed);
      const topic = await ScriptedTopic.start('untidy', 1);
      try {
        for (const count of [1, 50, 150]) {
          await topic.append(0, { records: some(count, (i) => untidyRecord(random, i)) }, 'lz4');
        }
        const words = [
          id,
          id.replaceAll('-', ''),
          '7',
          ...some(12, () => textOf(random, 1) + random.pick([...'abes'])),
        ];
        for (const word of words) {
          const both = { $and: [{ $search: word }, { $search: 'a' }] };
          const where = random.pick([{ $search: word }, both, { a: { $contains: word } }]);
          const fast = await askLog([topic], { where, limit: 1000 });
          const plain = await askLog([withoutBlocks(topic)], { where, limit: 1000 });
          expect(fast.lines, word).to.deep.equal(plain.lines);
          expect(fast.report, word).to.deep.equal(plain.report);
        }
      } finally {
        await topic.stop();
      }
    });
  }

  describe('with records that cannot be read', () => {
    let topic: ScriptedTopic;

    before(async () => {
      topic = await ScriptedTopic.start('flawed', 1);
      for (let n = 0; n < 20; n += 1) {
        const value = n === 9 ? '{"n":' : { n, padding: 'x'.repeat(n === 19 ? 50_000 : 0) };
        await topic.append(0, { records: [recordOf(value, startMs + n)] });
      }
      topic.cluster.partitions[0]!.batches[10]!.bytes[70]! ^= 1;
    });

    after(() => topic.stop());

    for (const oldestFirst of [false, true]) {
      it(`reports each only on the page that covers it, with oldestFirst ${oldestFirst}`, async () => {
        const gaps: string[][] = [];
        let after: string | undefined;
        do {
          const page = await askLog([topic], { where: { n: { $gte: 0 } }, limit: 4, oldestFirst, after });
          gaps.push(page.gaps);
          after = page.after;
        } while (after !== undefined);
        expect(gaps).to.deep.equal([[], [], ['undecoded', 'damaged'], [], []]);
      });
    }

    it('counts a broken object exactly if its bytes may have the sought text', async () => {
      const mayMatch = ['needle', 'needle😀', '\\u006eeedle', '\\\\u006eeedle'];
      const values = [...mayMatch, 'plain', '😀', 'b\\\\c'].map((text) => `{"a":"${text}",}`).concat('{"a":"😀');
      const broken = await ScriptedTopic.start('broken', 1);
      try {
        await broken.fill(0, values.length, (i) => recordOf(values[i], startMs + i));
        const { report } = await askLog([broken], { where: { a: 'needle' }, count: true });
        expect(report.tables[0]).to.include({ undecoded: mayMatch.length + 1 });
      } finally {
        await broken.stop();
      }
    });

    it('takes little memory for the next block', async () => {
      const limits = logLimits();
      const sizes: number[] = [];
      const onMatch = () => void sizes.push(limits.unpacked.bytes);
      await askLog([topic], { oldestFirst: true }, { limits, onMatch });
      expect(Math.max(...sizes)).to.be.within(1, limits.options.allowance.poolBytes / 2);
    });
  });

  it('rules out untidy and long records with headers, for words of any script', async () => {
    const value = String.raw`{"a":"café 東京 Привет 😀 ❤️ \u00e9\ud83d\ude00 \"x\" C:\\temp\n"}`;
    const headers = [['trace', Buffer.from('4bf92f35')] as const];
    const batch = writeBatch({
      records: [value, value.repeat(2_000)].map((each) => ({ ...recordOf(each, 0, 'Zoë'), headers })),
    });
    for (const word of ['cafes', 'привод', '京都', '😁', 'trace', id]) {
      const [slices] = (await read([batch], { sieves: [patternsOf(new Sought(word))] }))!;
      expect(
        [...slices!.marks!].map((marks) => marks >> lacksShift),
        word,
      ).to.deep.equal([1, 1]);
    }
  });
});
