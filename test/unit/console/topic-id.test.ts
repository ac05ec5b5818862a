import { mock } from 'node:test';
import { expect } from 'chai';
import { type Place, unfiltered } from '../../../src/console/base/address.ts';
import { ifVersion } from '../../../src/console/base/api.ts';
import { type Options, readAll } from '../../../src/console/rows/query.ts';

describe('the console', () => {
  const browser = {
    location: new URL('http://node.example/'),
    sessionStorage: { getItem: () => null },
    isSecureContext: false,
  };
  before(() => Object.assign(globalThis, browser));
  after(() => {
    for (const name of Object.keys(browser)) Reflect.deleteProperty(globalThis, name);
    mock.restoreAll();
  });

  it('sends the topic id of its rows with the next page of a download, and with a write', async () => {
    const sent: (string | null)[] = [];
    mock.method(globalThis, 'fetch', async (_url: string, { headers }: RequestInit) => {
      sent.push(new Headers(headers).get('Bitacora-Topic-Id'));
      const entries = [{ key: 'a', value: 'v', partition: 0, offset: 4, timestamp: 9, topic: 't-2' }];
      const after = sent.length === 1 ? 'a' : undefined;
      return Response.json({ entries, after }, { headers: { 'Bitacora-Topic-Id': 'first' } });
    });
    const place = { ...unfiltered, table: 't', prefix: '' } as Place;
    const { rows } = await readAll(place, { rows: 10, characters: 1_000 }, {} as Options);
    expect(sent).to.deep.equal([null, 'first']);
    expect(ifVersion(rows[0]!)).to.deep.equal({ 'If-Match': '"0-4-9@t-2"', 'Bitacora-Topic-Id': 'first' });
  });
});
