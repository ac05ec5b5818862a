import { expect } from 'chai';
import { ConsoleTab } from '../../support/clients/console-tab.ts';
import { until } from '../../support/until.ts';

/** This module reads the log for the tab's address, and notes the state at each redraw. */
const reader = `
  import { readAddress } from './base/address.ts';
  import { utc } from './base/time.ts';
  import { TableLog } from './log/table-log.ts';
  import { Timeline } from './rows/timeline/timeline.ts';

  output = [];
  const { place } = readAddress(location.hash);
  const table = { table: 'orders', rows: 'records', timeFields: ['$record.time'] };
  const cards = new Map();
  const render = () => output.push({ status: log.status()[0].textContent, card: { ...cards.get('level') } });
  const host = { render, zone: utc, table: () => table, context: () => ({ table, zone: utc }), explore() {} };
  const log = new TableLog({ host, place, cards, timeline: new Timeline(), address: () => '', showList() {} });
  log.start();
`;

describe("the console's read of a table's log", () => {
  it('announces its result only once the cards have their counts', async () => {
    const tab = new ConsoleTab();
    tab.respond = (_path, body) => {
      const own = body.includes('"facets"') ? { groups: [], facets: [{ groups: [] }] } : { after: 'next' };
      return new Response(`${JSON.stringify({ result: { matches: 0, complete: true, gaps: [], ...own } })}\n`);
    };
    const url = 'http://console.invalid/#/keys/orders?columns=level';
    const redraws = await tab.evaluate<{ status: string; card: object }[]>(reader, url);
    const first = await until(() => redraws.find(({ status }) => status.includes('This result is from the log')));
    expect(first.card).to.have.property('summary');
  });
});
