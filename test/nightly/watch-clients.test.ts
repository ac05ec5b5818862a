import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { ask } from '../support/clients/http-client.ts';
import { goFileProgram } from '../support/conformance/go-program.ts';
import { startNginx } from '../support/conformance/nginx.ts';
import { installed } from '../support/conformance/program.ts';
import { pythonWith } from '../support/conformance/python.ts';
import type { PeerServer } from '../support/judges/peer-program.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { until } from '../support/until.ts';

const pathOf = (file: string): string => fileURLToPath(new URL(`../support/watch-clients/${file}`, import.meta.url));

/** Each command takes a URL, and prints the lines of the response. */
const clients: Readonly<Record<string, () => Promise<string[]>>> = {
  "Python's requests": async () => [await pythonWith('requests==2.32.5'), pathOf('watch.py')],
  "Go's net/http": async () => [await goFileProgram(pathOf('watch.go'))],
  "Java's HttpClient": () =>
    installed('java', '-Dfile.encoding=UTF-8', '-Dstdout.encoding=UTF-8', pathOf('Watch.java')),
  curl: () => installed('curl', '-sSN'),
  'curl with HTTP/1.0': () => installed('curl', '-sSN', '--http1.0'),
};

/** What nginx gets besides `proxy_pass`. undefined: there is no proxy. */
const ways: Readonly<Record<string, string | undefined>> = {
  directly: undefined,
  'through nginx with its defaults': '',
  'through nginx with HTTP/1.1': 'proxy_http_version 1.1;',
};

for (const [way, settings] of Object.entries(ways)) {
  describe(`a watch, ${way}`, function () {
    this.timeout(60_000);
    let node: TestNode;
    let nginx: PeerServer | undefined;

    beforeEach(async function () {
      node = await startReadyNode({ valueBytesMax: 1_000_000 });
      await until(() => node.table.store.isOrdered);
      if (settings !== undefined) nginx = await orSkip(this, startNginx(node, settings));
    });
    afterEach(() => Promise.all([node.stop(), nginx?.stop()]));

    for (const [name, command] of Object.entries(clients)) {
      it(`gives ${name} each event before the next one, and ends without an error`, async function () {
        const [program, ...args] = await orSkip(this, command());
        const url = `http://127.0.0.1:${(nginx ?? node).port}/rpc/watch`;
        const child = spawn(program!, [...args, url], { stdio: ['ignore', 'pipe', 'inherit'] });
        const closed = once(child, 'close');
        const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
        const next = async (): Promise<unknown> => JSON.parse((await lines.next()).value);
        expect(await next()).to.include({ event: 'synced' });
        for (const value of ['año', 'x'.repeat(200_000), 'last']) {
          await ask(node, 'PUT', '/rpc?key=k', { body: value });
          expect(await next()).to.include({ event: 'put', value });
        }
        await node.stop();
        expect(await closed).to.deep.equal([0, null]);
      });
    }
  });
}
