import { expect } from 'chai';
import { wishesFor, wishFlags, withFixedWishes } from '../../../src/cli/data/wish-flags.ts';
import { withFixedTimes } from '../../../src/cli/moments.ts';
import { readOptions } from '../../../src/runtime/options/read-options.ts';

describe('the times of commands', () => {
  const zone = 'Europe/Madrid';
  // The first and the last column are in UTC, in 2026. The clocks change on 29 March and 25 October.
  for (const [title, now, given, expected] of [
    ['a time that has come today', '03-05T14:00', '9:30', '03-05T08:30'],
    ['a time that has not come today', '03-05T10:00', '12:00', '03-04T11:00'],
    ['a day that has begun only in the zone', '03-05T23:30', '00:10', '03-05T23:10'],
    ['a range over midnight', '03-05T10:00', '23:00 01:00', '03-04T22:00 03-05T00:00'],
    ['a range that has not ended', '03-05T11:30', '12:00 13:00', '03-05T11:00 03-05T12:00'],
    ['an end on the day of the start', '03-05T10:00', '2026-02-01T12:00 12:10', '02-01T11:00 02-01T11:10'],
    ['an end after a duration', '03-05T14:00', '3d 12:00', '3d 03-05T11:00'],
    ['positions', '03-05T10:00', '0:10 0:41,1:17', '0:10 0:41,1:17'],
    ['a night of 23 hours', '03-29T08:00', '23:00 04:00', '03-28T22:00 03-29T02:00'],
    ['a time that the clocks skip', '03-29T08:00', '02:30', '03-29T01:00'],
    ['a time that has come once of twice', '10-25T00:45', '02:30', '10-25T00:30'],
    ['a time that has come twice', '10-25T08:00', '02:30', '10-25T01:30'],
    ['an end in the first of two hours', '10-25T08:00', '2026-10-25T02:10+02:00 02:20', '10-25T00:10 10-25T00:20'],
    ['an end that has yet to come again', '10-25T01:30', '02:10 02:50', '10-25T01:10 10-25T01:50'],
  ] as const) {
    it(`reads ${title}`, () => {
      const [since, until] = given.split(' ');
      const fixed = withFixedTimes({ since, until, zone }, () => {}, Date.parse(`2026-${now}Z`));
      expect([fixed.since, fixed.until].join(' ').replace(/2026-|:00\.000Z| $/g, '')).to.equal(expected);
    });
  }

  it('says which day and zone it has taken, and refuses an unknown zone', () => {
    const notes: string[] = [];
    withFixedTimes({ since: '12:00' }, (line) => notes.push(line), Date.parse('2026-03-05T11:30Z'));
    expect(notes).to.deep.equal(['12:00 means 2026-03-04T12:00:00+00:00. For another time zone than UTC, add --zone.']);
    expect(() => withFixedTimes({ zone: 'Madrid' }, () => {})).to.throw('there is no time zone "Madrid"');
  });

  it('pairs the times of each topic', () => {
    const { values } = readOptions(wishFlags, ['--since', '2026-02-01,logs:2026-02-03', '--until', '12:00'], {});
    const flags = withFixedWishes({ ...values, zone }, () => {});
    expect(['orders', 'logs'].map((topic) => wishesFor(flags, topic).until?.timeMs)).to.deep.equal(
      ['2026-02-01T11:00Z', '2026-02-03T11:00Z'].map(Date.parse),
    );
  });
});
