import { expect } from 'chai';
import { readAddress } from '../../../src/console/base/address.ts';
import type { Host } from '../../../src/console/base/host.ts';
import { DisplayZone, timeOf, utc } from '../../../src/console/base/time.ts';
import { coverageNote } from '../../../src/console/rows/about.ts';
import { edgesOf, stepFor } from '../../../src/console/rows/timeline/time-counts.ts';
import { loadTimeline, seriesOf, Timeline } from '../../../src/console/rows/timeline/timeline.ts';
import { plainTable } from './samples.ts';

const madrid = new DisplayZone('Europe/Madrid');
const hourMs = 3_600_000;

describe("the console's times", () => {
  it('mean the same when they are read back in any zone, also in the hour that occurs twice', () => {
    const twice = ['2026-10-25T00:30:00Z', '2026-10-25T01:30:00Z'].map(Date.parse);
    expect(twice.map((ms) => madrid.text(ms))).to.eql(['2026-10-25 02:30:00+02:00', '2026-10-25 02:30:00+01:00']);
    for (const name of ['UTC', 'America/St_Johns', 'Asia/Kathmandu', 'Europe/Madrid']) {
      for (const ms of [...twice, -3e12]) expect(madrid.read(new DisplayZone(name).text(ms))!.ms, name).to.equal(ms);
    }
  });

  it('are read in the zone if they have no offset, and refused if they do not exist', () => {
    expect(madrid.read('2026-07-01 12:00')!.ms).to.equal(Date.parse('2026-07-01T10:00Z'));
    expect([madrid.read('2026-02-30'), madrid.read('noon'), DisplayZone.named('Mars/Olympus')].filter(Boolean)).to.eql(
      [],
    );
    expect(utc.moment('now-1mo', Date.parse('2026-03-31T10:00Z'))).to.equal(Date.parse('2026-02-28T10:00Z'));
  });

  it('keep all digits of a number since 1970', () => {
    const shown = (json: string, type: string) => utc.text(timeOf(json, type)!.ms, timeOf(json, type)!.fraction);
    expect(shown('1700000000123456789', 'epoch_ns')).to.equal('2023-11-14 22:13:20.123456789Z');
    expect(shown('"1700000000.5"', 'epoch_s')).to.equal('2023-11-14 22:13:20.5Z');
    expect(shown('-1', 'epoch_ms')).to.equal('1969-12-31 23:59:59.999Z');
    expect(timeOf('1700000000123456', 'epoch_s')).to.equal(undefined);
  });
});

describe("the console's note on the time that a table of records covers", () => {
  it('tells of older records that are left out, also while a transaction hides newer ones', () => {
    const note = (since: string) => coverageNote({ ...plainTable, hiddenOffsets: 2 }, since, utc);
    expect(note('2026-03-01T10:00:00Z')).to.match(/transaction hides up to 2 records.*oldest records are left out/);
    expect(note('beginning'))
      .to.include('transaction hides')
      .and.not.match(/Complete|left out/);
  });
});

describe("the console's histogram of times", () => {
  const edges = (from: string, to: string, most: number): number[] => {
    const span = { from: Date.parse(from), to: Date.parse(to) };
    return edgesOf(span, stepFor(span, most), madrid);
  };
  const hours = (all: number[]) => all.slice(1).map((ms, at) => (ms - all[at]!) / hourMs);

  it('has days of 23 and 25 hours, and two bars for the hour that occurs twice', () => {
    expect(hours(edges('2026-03-28T12:00Z', '2026-03-30T12:00Z', 3))).to.deep.equal([24, 23, 24]);
    expect(hours(edges('2026-10-24T12:00Z', '2026-10-26T12:00Z', 3))).to.deep.equal([24, 25, 24]);
    expect(hours(edges('2026-10-24T23:00Z', '2026-10-25T03:00Z', 4))).to.deep.equal([1, 1, 1, 1]);
  });

  it('begins weeks on Monday and quarters with their first month, in the zone', () => {
    expect(madrid.text(edges('2026-01-01', '2026-02-01', 5)[0]!)).to.equal('2025-12-29 00:00:00+01:00');
    expect(madrid.text(edges('2026-05-20', '2027-05-01', 5)[0]!)).to.equal('2026-04-01 00:00:00+02:00');
  });

  it('forgets the hints of an earlier filter, which would stand beside the new rows', async () => {
    const timeline = Object.assign(new Timeline(), { hints: [{ code: 'field_unknown', field: 'levle' }] });
    const { place } = readAddress('#/keys/logs?q=level=error&time=ts');
    const context = { table: undefined, zone: utc };
    const host: Host = {
      isLive: true,
      zone: utc,
      soughtField: '',
      render: () => {},
      table: () => undefined,
      place: () => place,
      explore: () => undefined,
      tables: () => [],
      context: () => context,
      options: () => ({ ...context, signal: AbortSignal.abort() }),
    };
    await loadTimeline({ timeline, place, host, showsRows: true, readsLog: false, log: undefined, list: undefined });
    expect(timeline.hints).to.eql([]);
  });

  it('gives rare errors a color of their own', () => {
    const top = [...'abcdefg', 'ERROR'].map((name, at) => ({ json: `"${name}"`, rows: 100 - at }));
    expect(seriesOf(top, new Map())).to.have.length(6);
    expect(seriesOf(top, new Map())[0]).to.include({ json: '"ERROR"', color: 'error0' });
  });

  it('keeps the color of a value while others come and go, and never shows one color twice', () => {
    const owners = new Map();
    const colors = (...names: string[]) => {
      const top = names.map((name) => ({ json: name, rows: 1 }));
      return Object.fromEntries(seriesOf(top, owners).map(({ json, color }) => [json, color]));
    };
    expect(colors('1', '2', '"delayed"', '"cancelled"')).to.eql({
      1: 'hue0',
      2: 'hue1',
      '"delayed"': 'warning0',
      '"cancelled"': 'error0',
    });
    expect(colors('0', '2', '"timeout"')).to.eql({ 0: 'hue2', 2: 'hue1', '"timeout"': 'error1' });
    const crowded = colors('3', '4', '5', '6', '7', '1');
    expect([crowded[1], new Set(Object.values(crowded)).size]).to.eql(['hue0', 6]);
  });
});

describe('the "since" of an earlier link', () => {
  it('becomes a range of the times of records, unless the link has a range', () => {
    const placeOf = (query: string) => readAddress(`#/keys/orders?rows=records&${query}`).place;
    expect(placeOf('since=1h')).to.include({ time: '%24record.time', from: 'now-1h', to: 'now' });
    expect(placeOf('since=1h&from=now-2d')).to.include({ time: '', from: 'now-2d', to: '' });
  });
});
