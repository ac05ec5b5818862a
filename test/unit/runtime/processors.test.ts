import { expect } from 'chai';
import { processorCount } from '../../../src/runtime/processors.ts';

function countWith(groups: string, files: Record<string, string>): number {
  return processorCount(
    (path) => (path === '/proc/self/cgroup' ? groups : (files[path.replace('/sys/fs/cgroup/', '')] ?? '')),
    16,
  );
}

describe('the number of processors', () => {
  it('is that of the machine without a quota', () => {
    expect(countWith('', {})).to.equal(16);
    expect(countWith('0::/\n', { 'cpu.max': 'max 100000\n' })).to.equal(16);
  });

  it('follows the lowest quota of a control group and its parents', () => {
    expect(countWith('0::/\n', { 'cpu.max': '50000 100000\n' })).to.equal(1);
    expect(countWith('0::/a/b\n', { 'a/cpu.max': '250000 100000\n', 'a/b/cpu.max': '400000 100000\n' })).to.equal(2);
    const files = { 'cpu/cpu.cfs_quota_us': '300000\n', 'cpu/cpu.cfs_period_us': '100000\n' };
    expect(countWith('4:cpu,cpuacct:/docker/abc\n', files)).to.equal(3);
  });
});
