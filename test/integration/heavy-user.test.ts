import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { text as textOf } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { framed, lengthPrefixed, long } from '../support/avro/avro-bytes.ts';
import { databaseProtocol } from '../support/avro/avro-rig.ts';
import { HeavyUser, type Request } from '../support/clients/heavy-user.ts';
import { LiveStream } from '../support/clients/live-stream.ts';
import { callMessage } from '../support/clients/mcp.ts';
import { TestIssuer } from '../support/fakes/issuer.ts';
import { checksLimits } from '../support/judges/limits.ts';
import { kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { AccessFile, linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { wire } from '../support/postgres-clients/wire-client.ts';
import { patiently, until } from '../support/until.ts';

const mebibyte = 2 ** 20;
/** The memory beside the tables that docs/PRODUCTION.md gives a node with MEMORY_MAX=512MiB. */
const sizingMiB = 192 + 224 + 480;
const rounds = checksLimits ? 2 : 1;
const atOnce = checksLimits ? 32 : 6;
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
  // The Redis port serves the first table.
  lines: { indexes: ['order_id', 'company_id'] },
  orders: {
    indexes: [['company_id', 'id']],
    relations: { lines: { table: 'lines', on: { order_id: 'id' }, fields: ['text'], limit: 1_000 } },
  },
  notes: { sizeMax: '100MiB', indexes: ['company_id'], types: { text: 'text' } },
};
/** Views refuse scans, watches, the log and SQL, so staff may also use the tables. */
const rights = `customers jwt:acme/company read:my_orders read:my_lines read:my_notes write:my_notes
staff jwt:acme/staff read:lines history:lines write:lines read:orders write:orders history:orders sql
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
const mcpQuery: Request = ['POST /mcp', callMessage('query', { table: 'my_lines', limit: 200 })];
const statement = 'select * from lines limit 1000';
const sqlRows: Request = ['POST /rpc/sql', { sql: statement }];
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
  mcpQuery,
  sqlRows,
];

/** The keys of a thousand lines, which lie within the prefix of the token `program`. */
const prefixedKeys = times(1_000, (i) => `${1_000 + i}`);
const rowMark = longText.slice(0, 100);

function redisCommands(user: string, commands: readonly string[][]): string {
  const encoded = (words: string[]) =>
    `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
  return [['AUTH', tokenOf(user)], ...commands].map(encoded).join('');
}

function avroCalls(user: string, count: number, name: string, parameters: object): Buffer {
  const call = databaseProtocol.call(name, parameters);
  const login = [long(1), lengthPrefixed('token'), lengthPrefixed(tokenOf(user))];
  const first = framed(0, databaseProtocol.opening({ withText: true }), ...login, call);
  return Buffer.concat([first, ...times(count - 1, (i) => framed(i + 1, call))]);
}

/** Sends the bytes of any protocol, and expects a line's text in the response. */
async function expectRow(port: number, bytes: string | Buffer): Promise<void> {
  expect(await textOf(connect(port, '127.0.0.1').end(bytes))).to.include(rowMark);
}

describe(`a node with three views and one heavy user, on ${kafkaName}`, function () {
  this.timeout(rounds * 400_000);
  let issuer: TestIssuer;
  let file: AccessFile;
  let node: NodeProcess;
  let heavy: HeavyUser;
  let heavyToken: string;
  let ports: Record<'redis' | 'avro' | 'sql', number>;

  async function ask(token: string, [line, body]: Request, more = {}): Promise<string> {
    const [method, path] = line.split(' ') as [string, string];
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json', ...more };
    const response = await fetch(node.url + path, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok || text.includes('"error"')) throw new Error(`${line}: ${text.slice(-300)}`);
    return text;
  }

  async function fill(table: string, rows: readonly { readonly id: number }[], batchRows: number): Promise<void> {
    for (let from = 0; from < rows.length; from += batchRows) {
      const writes = rows.slice(from, from + batchRows).map((value) => ({ key: String(value.id), value }));
      await ask(tokenOf('root'), [`POST /rpc/batch?table=${table}`, { writes }]);
    }
  }

  before(async function () {
    const { brokerList } = await sharedKafka(this);
    issuer = await TestIssuer.start();
    file = new AccessFile({});
    file.write(
      linesOf({ root: ['admin'], program: ['read:lines/1', 'write:lines/1'], neighbor: ['read:lines/2'] }) + rights,
    );
    const named = Object.entries(tables).map(([name, table]) => [
      name,
      { ...table, topic: freshTopicName(name), valueFormat: 'json', createTopic: true },
    ]);
    const issuers = { acme: { url: issuer.url, audience: issuer.audience } };
    writeFileSync(`${file.path}.json`, `${JSON.stringify({ issuers, tables: Object.fromEntries(named), views })}\n`);
    ports = { redis: await freePort(), avro: await freePort(), sql: await freePort() };
    node = await NodeProcess.start({
      BROKER_LIST: brokerList,
      CONFIG_FILE: `${file.path}.json`,
      ACCESS_FILE: file.path,
      REDIS_PORT: `${ports.redis}`,
      AVRO_PORT: `${ports.avro}`,
      BITACORA_SQL_PORT: `${ports.sql}`,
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
    heavyToken = issuer.token({ sub: 'heavy', company: 1, staff: 'yes' });
    heavy = new HeavyUser(node.port, heavyToken);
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
      await expectRow(ports.redis, redisCommands('neighbor', [['MGET', '2', '20']]));
      await expectRow(ports.avro, avroCalls('neighbor', 1, 'multiGet', { keys: [Buffer.from('2')] }));
    } finally {
      live.close();
    }
  }

  async function sendEverything(): Promise<void> {
    for (const request of [largeGroups, ...largeReads, ...otherRequests]) await heavy.read(request);
    const session = Buffer.concat([wire.start({ user: 'heavy' }), wire.password(heavyToken), wire.query(statement)]);
    await heavy.pauseAt(ports.sql, 'SQL', session, rowMark);
    await heavy.pause(diff, { mark: '{"row"' });
    // Further diffs wait for the memory of the first, and may send nothing meanwhile.
    for (const request of [logPage, diff, diff]) void heavy.pause(request);
    await Promise.all(times(checksLimits ? 10 : 2, (i) => heavy.pauseWebSocket(liveOf(i), rowMark)));
    await Promise.all(times(checksLimits ? 340 : 20, (i) => heavy.pause(liveOf(i))));
    await Promise.all(times(checksLimits ? 50 : 5, () => heavy.pause(watch)));
    await Promise.all(times(atOnce, () => heavy.read(largeGroups)));
    await Promise.all(times(atOnce, () => heavy.read(mcpQuery)));
    await Promise.all(times(atOnce, () => heavy.read(largestPage)));
    for (const request of largeReads) {
      await Promise.all(times(atOnce, () => heavy.pause(request, { count: 6 })));
    }
    await Promise.all(times(atOnce / 2, () => heavy.sendTo(ports.sql, session)));
    for (let i = 0; i < atOnce / 2; i += 1) void heavy.pause(sqlRows);
    await Promise.all(times(10 * atOnce, () => heavy.leaveUnfinished(upload)));
  }

  async function sendAsProgram(): Promise<void> {
    const keys = prefixedKeys.map((key) => Buffer.from(key));
    const reads = [
      [
        ports.redis,
        'GET',
        redisCommands(
          'program',
          prefixedKeys.map((key) => ['GET', key]),
        ),
      ],
      [
        ports.redis,
        'MGET',
        redisCommands(
          'program',
          times(6, () => ['MGET', ...prefixedKeys]),
        ),
      ],
      [ports.avro, 'scan', avroCalls('program', 50, 'scan', { prefix: Buffer.from('1') })],
      [ports.avro, 'multiGet', avroCalls('program', 2, 'multiGet', { keys })],
    ] as const;
    for (const [port, name, bytes] of reads) {
      await Promise.all(times(atOnce, () => heavy.pauseAt(port, name, bytes, rowMark)));
    }
    const value = Buffer.from(JSON.stringify(upload[1]));
    const set = Buffer.from(redisCommands('program', [['SET', '1-upload', String(value)]]));
    const put = avroCalls('program', 1, 'put', { key: Buffer.from('1-upload'), value });
    const polls = avroCalls('program', 100, 'watch', { key: keys[0], waitMs: 60_000 });
    await Promise.all(times(atOnce, () => heavy.sendTo(ports.avro, polls)));
    await Promise.all(times(atOnce, () => heavy.sendTo(ports.redis, set.subarray(0, -1))));
    await Promise.all(times(atOnce, () => heavy.sendTo(ports.avro, put.subarray(0, -1))));
  }

  /** Returns the gauge's lines for the parts that requests hold. */
  async function heldParts(): Promise<string[]> {
    const lines = (await (await node.fetch('/metrics')).text()).split('\n');
    return lines.filter((line) =>
      /^bitacora_working_memory_bytes\{part="(?!bookkeeping|caches|idle_buffers).* [^0]/.test(line),
    );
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
        await sendAsProgram();
      }
    } finally {
      isOver = true;
      await Promise.all(visiting);
    }
    expect([...new Set(errors)]).to.deep.equal([]);
    for (const [line] of [diff, watch, liveOf(0), ...largeReads, ...otherRequests]) {
      expect([...heavy.statuses]).to.include(`${line} 200`);
    }
    expect([...heavy.statuses]).to.include.members(['WebSocket', 'SQL', 'GET', 'MGET', 'scan', 'multiGet']);
    expect(await heldParts()).to.not.deep.equal([]);
    heavy.leave();
    await until(async () => (await heldParts()).length === 0, patiently);
    // The counts of the four companies take up to two minutes to go, so only the check of limits waits for that.
    const bookkeepingBytes = () => node.metric('bitacora_working_memory_bytes', 'part="bookkeeping"');
    expect(await bookkeepingBytes()).to.be.at.most(4 * 5_000);
    if (!checksLimits) return;
    await until(async () => (await bookkeepingBytes()) === 0, patiently);
    const peakKiB = Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${node.pid}/status`, 'utf8'))![1]);
    const besideMiB = peakKiB / 1024 - (await node.metric('bitacora_memory_used_bytes')) / mebibyte;
    console.log(`      ${visits} visits; at most ${Math.round(besideMiB)} MiB beside the tables`);
    expect(besideMiB).to.be.below(sizingMiB);
  });
});
