import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { HeavyUser, type Request } from '../support/clients/heavy-user.ts';
import { LiveStream } from '../support/clients/live-stream.ts';
import { TestIssuer } from '../support/fakes/issuer.ts';
import { checksLimits } from '../support/judges/limits.ts';
import { kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { AccessFile, linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { patiently, until } from '../support/until.ts';

const mebibyte = 2 ** 20;
/** The memory beside the tables that docs/PRODUCTION.md gives a node with MEMORY_MAX=512MiB. */
const sizingMiB = 192 + 224 + 480;
const rounds = checksLimits ? 2 : 1;
const heavyOrders = checksLimits ? 99_000 : 30_000;
const ordinaryCompanies = [2, 3, 4];
const ordinaryOrders = 2_000;
/** A diff of all lines nearly reaches its limit, and so do the includes of one order. */
const lineCount = checksLimits ? 8_000 : 3_000;
const longText = 'x'.repeat(15_000);

const own = { company_id: { $claim: 'company' } };
const views = {
  my_orders: { table: 'orders', where: own, fields: ['id', 'total'], relations: ['lines'] },
  my_lines: { table: 'lines', where: own, fields: ['order_id', 'text'] },
  my_notes: {
    table: 'notes',
    where: own,
    fields: ['text'],
    insert: { fields: ['text'], set: own },
    update: { fields: ['text'] },
    delete: {},
    bytesMax: '5MiB',
  },
};
const tables = {
  orders: {
    indexes: [['company_id', 'id']],
    relations: { lines: { table: 'lines', on: { order_id: 'id' }, fields: ['text'], limit: 1_000 } },
  },
  lines: { indexes: ['order_id', 'company_id'] },
  notes: { sizeMax: '100MiB', indexes: ['company_id'] },
};
/** Views refuse scans, watches and the log, so staff may also use the tables. */
const rights = `customers jwt:acme/company read:my_orders read:my_lines read:my_notes write:my_notes
staff jwt:acme/staff read:lines history:lines write:lines read:orders write:orders history:orders
`;

function times<T>(length: number, make: (i: number) => T): T[] {
  return Array.from({ length }, (_, i) => make(i));
}

const groups = { group: { by: ['id'], values: { sum: { $sum: 'total' }, most: { $max: 'total' } } }, sort: ['-sum'] };
const diff: Request = ['POST /rpc/diff?table=lines', { since: '1h', limit: 1_000_000 }];
const logPage: Request = ['POST /rpc/log?table=lines', { limit: 5_000 }];
const largestPage: Request = ['POST /rpc/query?table=my_orders', { sort: ['id'], include: ['lines'] }];
const largeGroups: Request = ['POST /rpc/query?table=my_orders', groups];
const watch: Request = ['GET /rpc/watch?table=lines&initial=true'];
const liveOf = (i: number): Request => ['POST /rpc/live?table=my_lines', { queries: { all: { limit: 100 + i } } }];
const upload: Request = ['PUT /rpc?table=lines&key=upload', { text: 'x'.repeat(1_000_000) }];
const largeReads: readonly Request[] = [
  largestPage,
  ['GET /rpc?table=my_orders&key=1&include=lines'],
  ['POST /rpc/query?table=my_lines', { limit: 5_000 }],
  ['POST /rpc/batch?table=my_lines', { keys: times(1_000, String) }],
  ['GET /rpc/scan?table=lines&limit=1000'],
];
const otherRequests: readonly Request[] = [
  logPage,
  ['POST /rpc/log?table=orders', groups],
  ['POST /rpc/undo?table=orders', { since: '1h', prefix: '77' }],
  ['GET /rpc/past?table=orders&key=7&asOf=0s'],
  ['GET /rpc/history?table=orders&key=7'],
  ['POST /rpc/insert?table=my_notes', { text: longText }],
  upload,
];

describe(`a node with three views and one heavy user, on ${kafkaName}`, function () {
  this.timeout(400_000);
  let issuer: TestIssuer;
  let file: AccessFile;
  let node: NodeProcess;
  let heavy: HeavyUser;

  async function ask(token: string, [line, body]: Request, more = {}): Promise<string> {
    const [method, path] = line.split(' ') as [string, string];
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json', ...more };
    const response = await fetch(node.url + path, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok || text.includes('"error"')) throw new Error(`${line}: ${text.slice(-300)}`);
    return text;
  }

  async function fill(table: string, rows: readonly { readonly id: number }[], atOnce: number): Promise<void> {
    for (let from = 0; from < rows.length; from += atOnce) {
      const writes = rows.slice(from, from + atOnce).map((value) => ({ key: String(value.id), value }));
      await ask(tokenOf('root'), [`POST /rpc/batch?table=${table}`, { writes }]);
    }
  }

  before(async function () {
    const { brokerList } = await sharedKafka(this);
    issuer = await TestIssuer.start();
    file = new AccessFile({});
    file.write(linesOf({ root: ['admin'] }) + rights);
    const named = Object.entries(tables).map(([name, table]) => [
      name,
      { ...table, topic: freshTopicName(name), valueFormat: 'json', createTopic: true },
    ]);
    const issuers = { acme: { url: issuer.url, audience: issuer.audience } };
    writeFileSync(`${file.path}.json`, `${JSON.stringify({ issuers, tables: Object.fromEntries(named), views })}\n`);
    node = await NodeProcess.start({
      BROKER_LIST: brokerList,
      CONFIG_FILE: `${file.path}.json`,
      ACCESS_FILE: file.path,
      MEMORY_MAX: '512MiB',
      // The default holds only on a machine that does nothing else.
      ...(!checksLimits && { READ_TIMEOUT_MS: '30000' }),
    });
    node.token = tokenOf('root');
    await node.ready();
    const owners = [times(heavyOrders, () => 1), ...ordinaryCompanies.map((each) => times(ordinaryOrders, () => each))];
    const orders = owners.flat().map((company_id, id) => ({ id, company_id, total: id % 97 }));
    const lines = times(lineCount, (id) => ({ id, company_id: 1, order_id: Math.floor(id / 1_000), text: longText }));
    await fill('orders', orders, 1_000);
    await fill('lines', lines, 60);
    heavy = new HeavyUser(node.port, issuer.token({ sub: 'heavy', company: 1, staff: 'yes' }));
  });
  after(async () => {
    heavy?.leave();
    await node?.end();
    await issuer?.stop();
    file?.remove();
  });

  /** Opens a company's page, and edits a note on it. */
  async function visit(company: number): Promise<void> {
    const token = issuer.token({ sub: `user-${company}`, company, staff: 'yes' });
    const headers = { authorization: `Bearer ${token}` };
    const live = await LiveStream.open(node.port, { notes: { table: 'my_notes' } }, { headers });
    try {
      const page = await ask(token, ['POST /rpc/query?table=my_orders', { limit: 20, include: ['lines'] }]);
      expect(JSON.parse(page).entries).to.have.length(20);
      await ask(token, ['POST /rpc/query?table=my_orders', groups]);
      await ask(token, ['POST /rpc/query?table=my_lines', { count: true }]);
      const text = randomUUID();
      const inserted = await ask(token, ['POST /rpc/insert?table=my_notes', { text }], { 'idempotency-key': text });
      await until(
        () => live.hasEnded || live.lines.some((line) => /"error"/.test(line) || line.includes(text)),
        patiently,
      );
      expect(live.lines.join()).to.include(text).and.not.include('"error"');
      const note = `/rpc?table=my_notes&key=${JSON.parse(inserted).key}`;
      await ask(token, [`GET ${note}`]);
      await ask(token, [`DELETE ${note}`]);
      await ask(token, ['POST /rpc/log?table=orders', { limit: 5 }]);
    } finally {
      live.close();
    }
  }

  async function sendEverything(): Promise<void> {
    for (const request of [largeGroups, ...largeReads, ...otherRequests]) await heavy.read(request);
    await heavy.pause(diff, { mark: '{"row"' });
    // Further diffs wait for the memory of the first, and may send nothing meanwhile.
    for (const request of [logPage, diff, diff]) void heavy.pause(request);
    await Promise.all(times(checksLimits ? 350 : 20, (i) => heavy.pause(liveOf(i))));
    await Promise.all(times(checksLimits ? 50 : 5, () => heavy.pause(watch)));
    const atOnce = checksLimits ? 32 : 6;
    await Promise.all(times(atOnce, () => heavy.read(largeGroups)));
    await Promise.all(times(atOnce, () => heavy.read(largestPage)));
    for (const request of largeReads) {
      await Promise.all(times(atOnce, () => heavy.pause(request, { count: 6 })));
    }
    await Promise.all(times(10 * atOnce, () => heavy.leaveUnfinished(upload)));
  }

  /** Returns the gauge's lines for the parts that requests hold. */
  async function heldParts(): Promise<string[]> {
    const lines = (await (await node.fetch('/metrics')).text()).split('\n');
    return lines.filter((line) => /^bitacora_working_memory_bytes\{part="(?!caches).* [^0]/.test(line));
  }

  it('gives the others no error, stays within its sizing, and gets all memory back [limits]', async () => {
    const errors: string[] = [];
    let isOver = false;
    let visits = 0;
    await visit(ordinaryCompanies[0]!);
    const visiting = ordinaryCompanies.map(async (company) => {
      for (; !isOver; visits += 1) {
        await visit(company).catch((error: Error) => errors.push(error.message));
        // The pause keeps the company below its limit on requests.
        await sleep(100);
      }
    });
    try {
      for (let round = 0; round < rounds; round += 1) {
        heavy.leave();
        await sendEverything();
      }
    } finally {
      isOver = true;
      await Promise.all(visiting);
    }
    expect([...new Set(errors)]).to.deep.equal([]);
    for (const [line] of [diff, watch, liveOf(0), ...largeReads, ...otherRequests]) {
      expect([...heavy.statuses]).to.include(`${line} 200`);
    }
    expect(await heldParts()).to.not.deep.equal([]);
    heavy.leave();
    await until(async () => (await heldParts()).length === 0, patiently);
    if (!checksLimits) return;
    const peakKiB = Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${node.pid}/status`, 'utf8'))![1]);
    const besideMiB = peakKiB / 1024 - (await node.metric('bitacora_memory_used_bytes')) / mebibyte;
    console.log(`      ${visits} visits; at most ${Math.round(besideMiB)} MiB beside the tables`);
    expect(besideMiB).to.be.below(sizingMiB);
  });
});
