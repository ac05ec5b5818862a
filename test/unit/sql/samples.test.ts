import { expect } from 'chai';
import { tableFormat } from '../../../src/formats/formats.ts';
import type { Task } from '../../../src/sql/child/duck.ts';
import { checkListedTypes, listedTypesOf } from '../../../src/sql/child/listed-types.ts';
import { TopicSamples } from '../../../src/sql/child/samples.ts';
import { tableSample } from '../../../src/table/api/table-api.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';

describe('the samples of topics that are not open', () => {
  const format = tableFormat({ topic: 't', key: 'auto', value: 'json', registry: undefined });
  const rows = [{ keyText: 'a', value: Buffer.from('{"n":1,"price":2.5}'), contentType: undefined }];
  const asked: number[] = [];

  /** Stands for a node that samples 150 topics in time, and cannot read `t1`. */
  const task = {
    async ask({ tables }: { tables: string[] }) {
      asked.push(tables.length);
      const sample = await tableSample(format, rows);
      return new Map(tables.slice(0, 150).map((name) => [name, name === 't1' ? 'It is denied.' : sample]));
    },
  } as unknown as Task;

  it('are limited in number and time, say what they lack, and are kept for a while', async () => {
    const clock = new FakeClock();
    const samples = new TopicSamples(clock);
    const names = Array.from({ length: 202 }, (_, i) => `t${i}`);
    const { notices } = await samples.of(names, task);
    expect(notices.map(({ message }) => message.replace(/\. .*/, ''))).to.deep.equal([
      'The columns of "t0", "t2", "t3" and 146 more come from a sample of the newest records',
      'The columns of "t150", "t151", "t152" and 47 more may be missing, because sampling ends after 10 s',
      'The columns of "t200", "t201" may be missing, because at most 200 topics are sampled',
      'The columns of "t1" may be missing',
    ]);
    for (let i = 0; i < 2; i += 1) expect((await samples.of(names, task)).shapes).to.have.length(199);
    await clock.pass(600_000);
    await samples.of(names, task);
    expect(asked).to.deep.equal([200, 50, 200]);
  });

  it('give a numeric no scale to which a client could round, and any numeric fits it', async () => {
    const { shapes } = await new TopicSamples(new FakeClock()).of(['t'], task);
    expect(shapes[0]!.columns[1]).to.deep.equal({ name: 'price', type: 'numeric' });
    const columns = ['n', 'price'].map((name) => ({ name, type: 'numeric(9,4)' as const }));
    const check = (name: string) => () =>
      checkListedTypes(listedTypesOf(shapes), { name: 't', columns }, new Set([name]));
    expect(check('price')).not.to.throw();
    expect(check('n')).to.throw('had integer');
  });
});
