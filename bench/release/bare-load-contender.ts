import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tell } from '../contender.ts';

// Tells `bitacora load` that it has a table, and drops the rows unread.
const pages: Readonly<Record<string, object>> = {
  '/tables': { tables: [{ table: 'bare', format: { key: 'string', value: 'string' } }] },
  '/health/node': { settings: { VALUE_BYTES_MAX: '1048576' } },
  '/rpc/batch': { written: [] },
};
const server = createServer((request, response) => {
  request.resume().on('end', () => response.end(JSON.stringify(pages[request.url!.split('?')[0]!])));
});
server.listen(0, '127.0.0.1', () => tell({ port: (server.address() as AddressInfo).port }));
