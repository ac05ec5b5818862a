import { deepStrictEqual, notStrictEqual, strictEqual } from 'node:assert';
import { expect } from 'chai';
import { tableFormat } from '../../../src/formats/formats.ts';
import { withoutTimeMarks } from '../../../src/formats/times/time.ts';
import { eachSeed, fuzzCount, fuzzTimeoutMs } from '../../support/generators/fuzz.ts';
import { damaged, parsed, randomJson } from '../../support/generators/random-json.ts';
import type { Random } from '../../support/protocol/mutations.ts';

const simpleSchemas: readonly object[] = [
  ...['int32', 'int64', 'string', 'bytes', 'boolean', 'double', 'other'].map((type) => ({ type })),
  { type: 'int32', name: 'io.debezium.time.Date' },
  { type: 'int64', name: 'io.debezium.time.MicroTime' },
  { type: 'string', name: 'io.debezium.time.ZonedTimestamp' },
  { type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale: '2' } },
  { type: 'struct', name: 'io.debezium.data.VariableScaleDecimal' },
];

function randomSchema(random: Random, levels = 2): object {
  const inner = (): object => randomSchema(random, levels - 1);
  const choice = levels === 0 ? 0 : random.below(5);
  if (choice < 2) return random.pick(simpleSchemas);
  if (choice === 2) return { type: 'struct', fields: ['a', 'b'].map((field) => ({ ...inner(), field })) };
  return choice === 3 ? { type: 'array', items: inner() } : { type: 'map', keys: inner(), values: inner() };
}

const newReader = () =>
  tableFormat({ topic: 't', key: 'auto', value: 'connect', registry: undefined }).value.documents!;

describe("the reader of Connect's JSON", function () {
  this.timeout(fuzzTimeoutMs);
  it('makes JSON of exactly what JSON.parse takes, whether or not it has met the schema before [limits]', () =>
    eachSeed(fuzzCount(5_000), (random) => {
      const opening = `{"schema":${JSON.stringify(randomSchema(random))},"payload":`;
      const rest = `${randomJson(random, 2)}}`;
      const whole = random.below(4) === 0 ? damaged(opening + rest, random) : opening + damaged(rest, random);
      const bytes = Buffer.from(whole);
      const latin1 = bytes.toString('latin1');
      const reader = newReader();
      const first = reader.shown(latin1, undefined);
      strictEqual(first === undefined, parsed(bytes.toString()) === undefined, whole);
      reader.shown(`${opening}null}`, undefined);
      deepStrictEqual(reader.shown(latin1, undefined), first, whole);
      if (first === undefined) return;
      // Queries trust these texts without a check.
      for (const json of [first, withoutTimeMarks(reader.comparable(latin1, undefined)!)]) {
        notStrictEqual(parsed(json), undefined, whole);
      }
    }));

  it('has the same depth limit for a schema that it has met before', () => {
    const nested = (levels: number): string => `{"schema":null,"payload":${'['.repeat(levels)}${']'.repeat(levels)}}`;
    const reader = newReader();
    const areRead = [100, 99, 100].map((levels) => reader.shown(nested(levels), undefined) !== undefined);
    expect(areRead).to.deep.equal([false, true, false]);
  });
});
