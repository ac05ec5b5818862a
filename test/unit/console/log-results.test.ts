import { mock } from 'node:test';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { readAddress } from '../../../src/console/base/address.ts';
import type { Table } from '../../../src/console/base/api.ts';
import { may, mayReadLog } from '../../../src/console/base/rights.ts';
import { utc } from '../../../src/console/base/time.ts';
import { LogCards } from '../../../src/console/log/log-cards.ts';
import { rowsToSave } from '../../../src/console/log/log-download.ts';
import { bodiesOf, LogRead } from '../../../src/console/log/read.ts';
import { TableLog } from '../../../src/console/log/table-log.ts';
import type { Card } from '../../../src/console/rows/cards/cards.ts';
import { outcomeOf } from '../../../src/console/rows/download.ts';
import { chosenSeries, seriesOf, Timeline } from '../../../src/console/rows/timeline/timeline.ts';
import { until } from '../../support/until.ts';
import { plainTable } from './samples.ts';

const context = { table: plainTable, zone: utc };
const placeOf = (query: string) => readAddress(`#/keys/t?${query}`).place;
const common = { tables: ['t'], readToEnd: false };
const bodyOf = bodiesOf(placeOf('q=level=error'), context, common);
const cut = { code: 'bytes_limit', message: 'The read reached its limit.' };

describe('a result from the log in the console', () => {
  const { send } = LogRead.prototype;
  let sent: Record<string, unknown>[];

  /** Answers each request with the next result, after an entry for each of its `keys`. */
  function respond(...results: ({ keys?: string[] } & Record<string, unknown>)[]) {
    sent = [];
    LogRead.prototype.send = async (body) => {
      const { keys = [], ...result } = results[sent.push(JSON.parse(body)) - 1]!;
      const events = [...keys.map((key) => ({ entry: { key, value: { key } } })), { result: { gaps: [], ...result } }];
      return new Response(events.map((each) => `${JSON.stringify(each)}\n`).join(''));
    };
  }

  function cardsOf(columns: string) {
    const cards = new Map<string, Card>();
    const counter = new LogCards({ host: { render() {} }, place: placeOf(`columns=${columns}`), cards });
    return { cards, counter, load: () => counter.load(bodyOf, context, []) };
  }

  function pageOf(query: string) {
    const host = { render() {}, context: () => context, table: () => plainTable, zone: utc };
    const page = { host, place: placeOf(query), timeline: new Timeline(), cards: new Map(), showList() {} };
    return page as unknown as TableLog['page'];
  }

  async function finish(log: TableLog) {
    log.start();
    await log.counting;
  }

  before(() => Object.assign(globalThis, { innerWidth: 1_000 }));
  after(() => Reflect.deleteProperty(globalThis, 'innerWidth'));
  afterEach(() => {
    LogRead.prototype.send = send;
    mock.restoreAll();
  });

  describe('while its lines arrive', () => {
    let stream: ReadableStreamDefaultController<Uint8Array>;

    async function arrive(event: object) {
      stream.enqueue(Buffer.from(`${JSON.stringify(event)}\n`));
      await nextTurn();
    }

    function holdOpen() {
      const body = new ReadableStream<Uint8Array>({
        start(controller) {
          stream = controller;
        },
      });
      LogRead.prototype.send = async () => new Response(body);
    }

    /** Begins a read whose redraws take `drawMs` by the page's clock. `drawn` gets the matches that each has shown. */
    function begin(drawMs: number) {
      let nowMs = 0;
      mock.method(Date, 'now', () => nowMs);
      holdOpen();
      const drawn: number[] = [];
      const read: LogRead = new LogRead(() => {
        drawn.push(read.progress?.matches ?? 0);
        nowMs += drawMs;
      });
      return { read, drawn, ended: read.run(bodyOf, {}) };
    }

    it('rests after a slow redraw, but draws the result at once', async () => {
      const { drawn, ended } = begin(60_000);
      for (const matches of [1, 2, 3]) await arrive({ progress: { matches } });
      // This timer runs after any that has been set without a rest.
      await sleep(5);
      await arrive({ result: { matches: 4, gaps: [] } });
      await ended;
      expect(drawn).to.deep.equal([0, 4]);
    });

    it('draws the last line after the rest, although no further one arrives', async () => {
      const { drawn } = begin(2);
      for (const matches of [1, 2, 3]) await arrive({ progress: { matches } });
      await until(() => drawn.at(-1) === 3);
      stream.close();
    });

    it('rests for five seconds at most, also if the clock jumps during a redraw', async () => {
      const timers = mock.method(globalThis, 'setTimeout');
      const { read } = begin(600_000);
      await arrive({ progress: { matches: 1 } });
      read.stop();
      expect(timers.mock.calls.map((call) => call.arguments[1])).to.deep.equal([5_000]);
    });

    it('draws nothing after a stop, because another read may have the page by then', async () => {
      const { read, drawn } = begin(2);
      await arrive({ progress: { matches: 1 } });
      read.stop();
      const before = [...drawn];
      await sleep(20);
      expect(drawn).to.deep.equal(before);
    });
  });

  it('reads the ends of the topic again only once they are old for the range', async () => {
    const page = pageOf('time=$record.time&from=now-1h');
    const requests = async () => {
      respond({}, {}, {});
      await finish(new TableLog(page));
      return sent.length;
    };
    expect([await requests(), await requests()]).to.deep.equal([3, 1]);
    page.logEnds!.readAtMs -= 300_000;
    expect(await requests()).to.equal(3);
  });

  it('can go on after a stop between the rows and the bars', async () => {
    respond({}, {}, {}, {}, {});
    const log = new TableLog(pageOf(''));
    log.start();
    await log.rowsRead;
    log.stop();
    expect(log).to.include({ isAtEnd: true, isDone: false });
    await finish(log);
    expect(log.isDone).to.equal(true);
  });

  it('counts all cards in one read and each once, and keeps the gaps of each', async () => {
    respond({ facets: [{ groups: [], gaps: [cut] }, { groups: [{ b: 'x', rows: 3 }] }] });
    const { cards, load } = cardsOf('a,b');
    const loads = [load(), load()];
    expect(sent).to.have.length(1);
    await Promise.all(loads);
    await load();
    expect(sent).to.have.length(1);
    expect([...cards.values()].map(({ gaps }) => gaps)).to.deep.equal([[cut.message], []]);
  });

  it('counts no card after a stop, until the user goes on', async () => {
    respond({}, {}, {});
    const { cards, counter, load } = cardsOf('a,b');
    const first = load();
    counter.stop();
    await Promise.all([first, load()]);
    expect(sent).to.have.length(1);
    expect(cards.get('b')?.problem?.message).to.include('ended before');
    counter.retry();
    await load();
    expect(sent).to.have.length(2);
  });

  it('shows a failed read on all its cards, and does not repeat it', async () => {
    respond();
    const { cards, load } = cardsOf('a,b');
    await load();
    expect(sent).to.have.length(1);
    for (const { problem } of cards.values()) expect(problem?.message).to.include('connection broke');
  });

  it('notes when going on gets a card no further', async () => {
    respond(...[4, 8, 8].map((offsetsDone) => ({ offsetsDone, gaps: [cut] })));
    const { cards, counter, load } = cardsOf('a');
    for (const isStuck of [false, false, true]) {
      counter.retry();
      await load();
      expect(cards.get('a')).to.include({ isStuck });
    }
  });

  it('lets a card go on after a shutdown, however far the reads have come', async () => {
    const shutdown = { code: 'cancelled', message: 'The read was cancelled.' };
    const reads = [cut, shutdown, cut].map((gap) => ({ offsetsDone: 4, gaps: [gap] }));
    respond(...reads);
    const { cards, counter, load } = cardsOf('a');
    for (const { gaps } of reads) {
      counter.retry();
      await load();
      expect(cards.get('a')).to.deep.include({ isStuck: false, gaps: [gaps[0]!.message] });
    }
  });

  const groups = Array.from({ length: 30 }, (_, a) => ({ a, rows: 2 }));
  const numbers = { facets: [{ groups: [{ rows: 60, min: 0, max: 29 }] }] };

  it('draws a histogram of unexpected numbers with two reads', async () => {
    respond({ facets: [{ groups: [...groups, { a: 'n/a', rows: 1 }] }] }, numbers);
    const { cards, load } = cardsOf('a');
    await load();
    const { histogram, values } = cards.get('a')!.summary!;
    expect(histogram?.ranges.map(({ rows }) => rows)).to.deep.equal(Array(15).fill(4));
    expect(values.top).to.deep.equal([{ json: '"n/a"', rows: 1 }]);
    expect(sent[1]).to.have.deep.nested.property('where', sent[0]!.where);
  });

  it('follows a switch to the top values during a count', async () => {
    respond({ facets: [{ groups }] }, numbers, { facets: [{ groups }] });
    const { cards, load } = cardsOf('a');
    const first = load();
    Object.assign(cards.get('a')!, { wantsRanges: false, isBusy: true });
    await Promise.all([first, load()]);
    expect(cards.get('a')!.summary).to.have.keys('values', 'hasChoice');
  });

  it('draws no bars from a part of the values', async () => {
    respond({ facets: [{ groups, hasMore: true }] }, numbers);
    const { cards, load } = cardsOf('a');
    await load();
    expect(cards.get('a')?.summary?.histogram).to.include({ isDeferred: true, max: '29' });
  });

  it('downloads page after page, and says so if the node cuts one', async () => {
    respond({ keys: ['a'], after: '1' }, { keys: ['b'], after: '2', gaps: [cut] });
    const saving = { signal: new AbortController().signal, tell() {} };
    const contents = await rowsToSave(new LogRead(() => {}), bodyOf, ['-ms'], saving);
    expect(sent[1]).to.deep.include({ after: '1', sort: ['-ms'] });
    expect(outcomeOf(contents).problem).to.equal(`The file has 2 rows, and may lack others. ${cut.message}`);
  });

  it('comes from a view only if that opts in, and names no hidden timestamp', () => {
    const view: Table = { ...plainTable, view: true, fields: ['level'] };
    const table: Table = { ...view, log: true };
    const denied = { ...table, rights: { name: 'ana', read: [''] } };
    expect([view, table, denied].map(mayReadLog)).to.deep.equal([false, true, false]);
    expect(may(table, 'history')).to.equal(false);
    const body = bodiesOf(placeOf('time=$record.time&from=now-2h&to=now-1h'), { table, zone: utc }, common)({});
    expect(JSON.parse(body)).to.deep.include({ where: {}, since: '2h', until: '1h' });
  });

  it('splits the bars by the values in the address, with all their digits', () => {
    const chosen = chosenSeries(placeOf('series=[12345678901234567891,"b"]'));
    const series = seriesOf([{ json: '"error"', rows: 9 }], new Map(), chosen);
    expect(series.map(({ json }) => json)).to.deep.equal(['12345678901234567891', '"b"']);
    expect(chosenSeries(placeOf('series=[1'))).to.equal(undefined);
  });
});
