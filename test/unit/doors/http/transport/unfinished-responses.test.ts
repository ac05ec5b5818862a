import { expect } from 'chai';
import { type ConnectedNode, transports, useTransport } from '../../../../support/rigs/http-transports.ts';
import { until } from '../../../../support/until.ts';

const queries = '{"queries":{"all":{}}}';
/** Each stream's request, and the last text that it sends before it falls silent. */
const streams = {
  'a watch': ['GET /rpc/watch HTTP/1.0\r\n\r\n', 'synced'],
  'live results': [`POST /rpc/live HTTP/1.0\r\nContent-Length: ${queries.length}\r\n\r\n${queries}`, 'examined'],
} as const;

for (const transport of transports) {
  describe(`a streamed response to HTTP/1.0 over ${transport.name}`, () => {
    const start = useTransport(transport);

    async function open([request, lastText]: readonly [string, string]): Promise<ConnectedNode> {
      const rig = await start();
      rig.socket.send(request);
      await until(() => rig.socket.rest.includes(lastText));
      return rig;
    }

    for (const [what, stream] of Object.entries(streams)) {
      it(`resets the connection of ${what} that is cut`, async () => {
        const { node, socket } = await open(stream);
        await node.http.stop();
        await socket.closed();
        expect(socket.failure).to.include({ code: 'ECONNRESET' });
      });

      it(`closes the connection of ${what} in order if the response finishes`, async () => {
        const { node, socket } = await open(stream);
        await node.http.drain();
        await socket.closed();
        expect(socket.failure).to.equal(undefined);
      });
    }
  });
}
