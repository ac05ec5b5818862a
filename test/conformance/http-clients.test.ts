import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { goFileProgram } from '../support/conformance/go-program.ts';
import { startNginx } from '../support/conformance/nginx.ts';
import { installed, runWell } from '../support/conformance/program.ts';
import { pythonWith } from '../support/conformance/python.ts';
import type { PeerServer } from '../support/judges/peer-program.ts';
import { longWayCount } from '../support/judges/short-way.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { startReadyNode, type TestNode } from '../support/nodes/http-node.ts';

const methods = ['PUT', 'GET', 'POST', 'DELETE', 'GET'];
const hasBody = (method: string): boolean => method.startsWith('P');
const pathOf = (file: string): string => fileURLToPath(new URL(`../support/key-clients/${file}`, import.meta.url));

async function printedStatuses(...command: [program: string, ...args: string[]]): Promise<number[]> {
  const [program, ...args] = await installed(...command);
  const { stdout } = await runWell(program!, args);
  return stdout.match(/^\d+$/gm)!.map(Number);
}

/** Each client sends a request with each of `methods`, and returns the statuses. */
const clients: Readonly<Record<string, (url: string) => Promise<number[]>>> = {
  curl: (url) => {
    const args = methods.flatMap((method) => {
      const body = hasBody(method) ? ['--data-binary', 'value'] : [];
      return ['--next', '-w', '\n%{http_code}\n', '-X', method, ...body, url];
    });
    return printedStatuses('curl', ...args.slice(1));
  },
  "Node's fetch": async (url) => {
    const statuses: number[] = [];
    for (const method of methods) {
      const response = await fetch(url, { method, body: hasBody(method) ? 'value' : null });
      await response.text();
      statuses.push(response.status);
    }
    return statuses;
  },
  "Python's requests": async (url) =>
    printedStatuses(await pythonWith('requests==2.32.5'), pathOf('keys.py'), url, ...methods),
  "Go's net/http": async (url) => printedStatuses(await goFileProgram(pathOf('keys.go')), url, ...methods),
  "Java's HttpClient": (url) =>
    printedStatuses('java', '-XX:TieredStopAtLevel=1', pathOf('Keys.java'), url, ...methods),
};

/** The settings of nginx, or undefined if there is no proxy. */
const proxies: Readonly<Record<string, string | undefined>> = {
  directly: undefined,
  'behind nginx with its defaults': '',
  'behind nginx with keep-alive': `proxy_http_version 1.1; proxy_set_header Connection "";
    proxy_set_header X-Request-Id $request_id; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;`,
};

for (const [where, settings] of Object.entries(proxies)) {
  describe(`the short way, ${where}`, function () {
    this.timeout(60_000);
    let node: TestNode;
    let nginx: PeerServer | undefined;

    before(async function () {
      node = await startReadyNode();
      if (settings !== undefined) nginx = await orSkip(this, startNginx(node, settings));
    });
    after(() => Promise.all([node.stop(), nginx?.stop()]));

    for (const [name, send] of Object.entries(clients)) {
      it(`takes every request of ${name}`, async function () {
        const before = longWayCount(await node.metrics.text());
        const statuses = await orSkip(this, send(`http://127.0.0.1:${(nginx ?? node).port}/rpc?key=k`));
        expect(statuses).to.deep.equal([200, 200, 200, 200, 404]);
        expect(longWayCount(await node.metrics.text())).to.equal(before);
      });
    }
  });
}
