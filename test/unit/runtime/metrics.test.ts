import { expect } from 'chai';
import { Metrics } from '../../../src/runtime/metrics.ts';

describe('metrics', () => {
  let metrics: Metrics;

  beforeEach(() => {
    metrics = new Metrics();
  });

  /** The lines about one metric, its help and type included. */
  async function linesOf(name: string): Promise<string[]> {
    const lines = (await metrics.text()).split('\n');
    return lines.filter((line) => new RegExp(`^(# (HELP|TYPE) )?${name}[ {]`).test(line));
  }

  it('tell a number as it is when somebody asks', async () => {
    let value = 3;
    metrics.gauge('things', 'How many.', () => value);
    metrics.counter('events_total', 'So far.', () => value * 10);
    expect(await linesOf('things')).to.deep.equal(['# HELP things How many.', '# TYPE things gauge', 'things 3']);
    expect(await linesOf('events_total')).to.deep.equal([
      '# HELP events_total So far.',
      '# TYPE events_total counter',
      'events_total 30',
    ]);
    value = 5;
    expect((await linesOf('things')).at(-1)).to.equal('things 5');
    expect((await linesOf('events_total')).at(-1)).to.equal('events_total 50');
    value = 0;
    expect((await linesOf('events_total')).at(-1)).to.equal('events_total 0');
  });

  it('tell a number for each set of labels, and drop those that are gone', async () => {
    let partitions = ['0', '1'];
    const read = () => partitions.map((partition) => ({ labels: { partition }, value: Number(partition) + 7 }));
    metrics.gauge('position', 'Where.', read, 'partition');
    metrics.counter('reads_total', 'How often.', read, 'partition');
    expect((await linesOf('position')).slice(2)).to.deep.equal([
      'position{partition="0"} 7',
      'position{partition="1"} 8',
    ]);
    partitions = ['1'];
    expect((await linesOf('position')).slice(2)).to.deep.equal(['position{partition="1"} 8']);
    expect((await linesOf('reads_total')).slice(2)).to.deep.equal(['reads_total{partition="1"} 8']);
  });

  it('tell how many observations are up to each bound', async () => {
    const read = () => [{ labels: { kind: 'a' }, value: 4, buckets: [2, 1], seconds: 7.5 }];
    metrics.histogram({ name: 'pause_seconds', help: 'How long.', bounds: [0.5, 1], read });
    expect((await metrics.text()).split('\n').filter((line) => line.includes('pause_seconds'))).to.deep.equal([
      '# HELP pause_seconds How long.',
      '# TYPE pause_seconds histogram',
      'pause_seconds_bucket{kind="a",le="0.5"} 2',
      'pause_seconds_bucket{kind="a",le="1"} 3',
      'pause_seconds_bucket{kind="a",le="+Inf"} 4',
      'pause_seconds_sum{kind="a"} 7.5',
      'pause_seconds_count{kind="a"} 4',
    ]);
  });

  it('include those of the process, in the text format of Prometheus', async () => {
    expect(await metrics.text()).to.match(/^process_cpu_seconds_total \d/m);
    expect(metrics.contentType).to.match(/^text\/plain; version=0\.0\.4/);
  });

  it('of two registries do not mix', async () => {
    const other = new Metrics();
    other.gauge('things', 'Others.', () => 1);
    expect(await linesOf('things')).to.deep.equal([]);
  });
});
