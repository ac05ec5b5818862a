import { expect } from 'chai';
import { LogOutput, waitingBytesMax } from '../../../src/runtime/log-output.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';

/** An output that takes `room` bytes, and then fails with `code`. */
function rig(code: string, room: number) {
  const clock = new FakeClock();
  const device = { room, text: '' };
  const resumed: number[] = [];
  const output = new LogOutput((bytes) => {
    if (device.room === 0) throw Object.assign(new Error(code), { code });
    const taken = Math.min(device.room, bytes.length);
    device.room -= taken;
    device.text += bytes.toString('utf8', 0, taken);
    return taken;
  }, clock);
  output.onResumed = (dropped) => resumed.push(dropped);
  return { clock, device, output, resumed };
}

describe('the output of the log', () => {
  it('keeps lines whole and in order for a slow reader', async () => {
    const { clock, device, output } = rig('EAGAIN', 6);
    for (const line of ['one\n', 'two\n', 'three\n']) output.write(line);
    expect(device.text).to.equal('one\ntw');
    device.room = 100;
    await clock.pass(100);
    expect(device.text).to.equal('one\ntwo\nthree\n');
    expect(output.dropped).to.equal(0);
  });

  it('drops and counts lines once too many wait, and reports them when the reader is back', async () => {
    const { clock, device, output, resumed } = rig('EAGAIN', 0);
    const line = `${'x'.repeat(1023)}\n`;
    for (let i = 0; i < waitingBytesMax / line.length + 5; i += 1) output.write(line);
    expect([output.dropped, resumed]).to.deep.equal([5, []]);
    device.room = Number.POSITIVE_INFINITY;
    await clock.pass(100);
    expect([device.text.length, resumed]).to.deep.equal([waitingBytesMax, [5]]);
  });

  it('drops and counts lines on a full disk, and begins a new line when there is room again', () => {
    const { device, output, resumed } = rig('ENOSPC', 6);
    for (const line of ['one\n', 'two\n', 'three\n']) output.write(line);
    expect(output.dropped).to.equal(2);
    device.room = 100;
    output.write('four\n');
    expect([device.text, resumed]).to.deep.equal(['one\ntw\nfour\n', [2]]);
  });

  it('writes waiting lines at the end, and gives up on a reader that takes none', () => {
    const { device, output } = rig('EAGAIN', 0);
    output.write('last\n');
    output.flushSync(5);
    expect(device.text).to.equal('');
    device.room = 100;
    output.flushSync(5);
    expect(device.text).to.equal('last\n');
  });
});
