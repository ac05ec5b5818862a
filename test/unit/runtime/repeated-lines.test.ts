import { expect } from 'chai';
import { jsonLogger } from '../../../src/runtime/logger.ts';
import { RepeatedLines } from '../../../src/runtime/repeated-lines.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';

function rig() {
  const clock = new FakeClock();
  const written: { msg: string; table?: string; tables?: string[] }[] = [];
  const lines = new RepeatedLines((json) => written.push(JSON.parse(json)), clock);
  const logger = jsonLogger('info', (json) => lines.write(json));
  const of = (table: string) => logger.child({ table });
  return { clock, written, logger, of, texts: () => written.map(({ msg }) => msg) };
}

describe('log lines that many tables repeat', () => {
  it('become one that names the tables, whatever their topics are called', async () => {
    const { clock, of, texts } = rig();
    for (const [table, topic] of Object.entries({ a: 'a', copy: 'copy', prices: 'prices-2' })) {
      of(table).warn(`Topic "${topic}" has a copy. Run "bitacora topics alter ${topic} --config x".`);
    }
    of('other').warn('Topic "other" has 2 copies.');
    await clock.pass(500);
    expect(texts()).to.deep.equal([
      '3 tables (a, copy, prices): Topic "TOPIC" has a copy. Run "bitacora topics alter TOPIC --config x".',
      'Topic "other" has 2 copies.',
    ]);
  });

  it('name 20 of 200 tables in the text, and all in a field', async () => {
    const { clock, of, written } = rig();
    for (let i = 1; i <= 200; i += 1) of(`t${i}`).warn('trouble');
    await clock.pass(500);
    expect(written).to.have.length(1);
    expect(written[0]!.msg).to.match(/^200 tables \(t1, t2, .*, t20 and 180 others\): trouble$/);
    expect(written[0]!.tables).to.have.length(200);
  });

  it('are written at once for the first two topics', async () => {
    const { clock, logger, texts } = rig();
    for (const topic of 'abcde') logger.warn(`reading topic "${topic}" is interrupted`);
    expect(texts()).to.have.length(2);
    await clock.pass(500);
    expect(texts()[2]).to.equal('3 more topics (c, d, e): reading topic "TOPIC" is interrupted');
  });

  it('keep the order of one table, and come before an error', () => {
    const { of, logger, texts } = rig();
    for (let i = 0; i < 2; i += 1) {
      of('a').warn('away');
      of('a').info('back');
    }
    logger.error('failed');
    expect(texts()).to.deep.equal(['away', 'back', 'away', 'back', 'failed']);
  });

  it('wait for three seconds at most', async () => {
    const { clock, of, written } = rig();
    for (let i = 0; i < 10; i += 1) {
      of(`t${i}`).warn('trouble');
      await clock.pass(300);
    }
    expect(written).to.have.length(1);
  });
});
