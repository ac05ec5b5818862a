import { expect } from 'chai';
import { plain } from '../../../../src/formats/format.ts';
import { parseQuery } from '../../../../src/query/query.ts';
import { isTurnDue, nextTurn } from '../../../../src/runtime/turns.ts';
import type { QueryResult } from '../../../../src/table/execute/result.ts';
import { type FieldIndex, sections } from '../../../../src/table/index/field-index.ts';
import { IndexKeeper } from '../../../../src/table/index/index-keeper.ts';
import { QueryBench } from '../../../support/rigs/query-bench.ts';
import { until } from '../../../support/until.ts';

const rowCount = 200;
const entriesOf = ({ texts }: FieldIndex, first = ''): string[] => [...texts.from(first)];
const contentOf = ({ entries, count, groups }: QueryResult) => [entries.map(([key]) => `${key}`), count, groups];
const settled = () => until(() => !isTurnDue(), { pause: nextTurn });

describe('rows that came before their schema', () => {
  let bench: QueryBench;
  let index: FieldIndex;
  const write = (id: number, n: number, kind = 'L'): void =>
    bench.write(`{"id":${id}}`, kind + JSON.stringify({ n, m: id % 3, pad: 'x'.repeat(8_000) }));

  beforeEach(async () => {
    bench = new QueryBench();
    bench.indexes.set([['n']]);
    index = bench.indexes.all[0]!;
    await bench.fill(2_000, () => ({ n: -1, pad: 'x'.repeat(100) }));
    await settled();
    bench.schema.isHere = false;
    for (let id = 0; id < rowCount; id += 1) write(id, id % 50, id % 4 === 0 ? 'T' : 'L');
    expect(entriesOf(index, sections.unindexed)).to.have.length(150);
    bench.schema.isHere = true;
    bench.msPerLook = 1;
  });

  async function expectEntriesOfNewBuild(): Promise<void> {
    await settled();
    const found = bench.indexes.all.map((each) => entriesOf(each));
    bench.indexes.rebuild();
    await settled();
    expect(found).to.deep.equal(bench.indexes.all.map((each) => entriesOf(each)));
  }

  it('count once in each query that runs while they are indexed', async () => {
    const where = '{"n":{"$gte":0},"m":{"$lt":2}}';
    const group = '{"by":["m"],"values":{"sum":{"$sum":"n"}}}';
    const forms = [{ count: true }, { group }, { sort: ['n'], limit: 200 }, { sort: ['-n'], limit: 20 }];
    const queries = forms.map((form) => parseQuery({ where, ...form }));
    const running = queries.map((query) => bench.run(query, { columns: undefined }));
    bench.indexes.replacePlaceholders();
    for (const [i, result] of (await Promise.all(running)).entries()) {
      expect(result.index).to.equal('n');
      expect(contentOf(result)).to.deep.equal(contentOf(await bench.askRows(queries[i]!)));
    }
    await expectEntriesOfNewBuild();
  });

  it('are indexed beside writes, deletions and the build of another index', async () => {
    bench.indexes.replacePlaceholders();
    bench.indexes.set([['n'], ['m']]);
    for (let id = 0; id < 40; id += 1) {
      await nextTurn();
      write((id * 7) % rowCount, 99);
      bench.write(`{"id":${(id * 11) % rowCount}}`, null);
    }
    await expectEntriesOfNewBuild();
  });

  it('stay in an index that is being saved', async () => {
    const keeper = new IndexKeeper(bench.indexes, plain);
    const { parts, end } = keeper.beginDump();
    const pieces: Buffer[] = [];
    for (const piece of parts[0]!.pieces) {
      pieces.push(Buffer.from(piece));
      bench.indexes.replacePlaceholders();
      await settled();
    }
    end();
    keeper.restored(parts[0]!, pieces);
    bench.indexes.begin();
    await settled();
    expect(index.isRestored).to.equal(true);
    await expectEntriesOfNewBuild();
  });

  it('cost one attempt per query while the schema is missing, and one each if they never decode', async () => {
    let attempts = 0;
    const documents = bench.parts.format.documents!;
    const attemptsOfQuery = async (): Promise<number> => {
      attempts = 0;
      bench.indexes.replacePlaceholders();
      await settled();
      return attempts;
    };
    documents.comparable = () => {
      attempts += 1;
      return undefined;
    };
    bench.schema.isHere = false;
    expect([await attemptsOfQuery(), await attemptsOfQuery()]).to.deep.equal([1, 1]);
    bench.schema.isHere = true;
    expect([await attemptsOfQuery(), await attemptsOfQuery()]).to.deep.equal([150, 0]);
  });
});
