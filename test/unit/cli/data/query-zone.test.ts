import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { runCli } from '../../../support/nodes/cli-process.ts';

describe('bitacora query, with a scripted node', () => {
  const tables = [{ table: 't', timeFields: ['ts', 'day'], dateFields: ['day'], types: { rare: 'epoch_s' } }];
  let server: Server;
  let responses: [status: number, body: object][];
  let filters: unknown[];

  before(async () => {
    server = createServer(async (request, response) => {
      if (request.url!.startsWith('/tables')) return void response.end(JSON.stringify({ tables }));
      filters.push(JSON.parse(await text(request)).where);
      const [status, body] = responses.shift() ?? [200, { count: 1 }];
      response.writeHead(status).end(JSON.stringify(body));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
  });
  beforeEach(() => {
    responses = [];
    filters = [];
  });
  after(() => server.close().closeAllConnections());

  const query = (...argv: string[]) =>
    runCli({ brokerList: '' }, ['query', ...argv], '', {
      BITACORA_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    });

  it('reads the times of a filter in --zone, but not dates, texts or times with an offset', async () => {
    const filter =
      'ts>=2013-02-08 (rare<2013-07-01 10:00:00.5 or day=2013-02-08) ts<2013-02-09T00:00Z note~=2013-02-08';
    await query('--count', '--zone', 'America/New_York', '--filter', `${filter} ts>1969-12-01 10:00:00.5`);
    const conditions = [
      { ts: { $gte: '2013-02-08T05:00:00Z' } },
      { $or: [{ rare: { $lt: '2013-07-01T14:00:00.5Z' } }, { day: { $eq: '2013-02-08' } }] },
      { ts: { $lt: '2013-02-09T00:00Z' } },
      { note: { $contains: '2013-02-08' } },
      { ts: { $gt: '1969-12-01T15:00:00.5Z' } },
    ];
    expect(filters).to.deep.equal([{ $and: conditions }]);
    const refused = await query('--count', '--zone', 'Asia/Tokyo', '--where', 'note>2013-02-08');
    expect([refused.code, refused.stderr.includes('"note" does not compare as a time')]).to.deep.equal([2, true]);
  });

  it('prints the starts of ranges in --zone, and leaves a date its day', async () => {
    responses = [[200, { groups: [{ ts: '2013-02-08T22:00:00.000Z', day: '2013-02-08T00:00:00.000Z', count: 1 }] }]];
    const { stdout } = await query('--every', 'ts=1h', '--every', 'day=1d', '--zone', 'America/St_Johns', '--csv');
    expect(stdout.toString()).to.equal('ts,day,count\n2013-02-08T18:30:00.000-03:30,2013-02-08T00:00:00.000Z,1\n');
  });

  it('asks again while the node builds columns, but not after another slow query', async () => {
    const slow = (facts = {}): [number, object] => [422, { code: 'query_too_slow', detail: 'Too slow.', ...facts }];
    responses = [slow({ buildingColumns: true })];
    expect(await query('--count')).to.deep.include({ code: 0, stdout: Buffer.from('1\n') });
    responses = [slow()];
    expect([(await query('--count')).code, filters.length]).to.deep.equal([3, 3]);
  });
});
