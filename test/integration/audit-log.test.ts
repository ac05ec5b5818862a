import { mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { expect } from 'chai';
import { McpClient } from '../support/clients/mcp.ts';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { AccessFile, basic, tokenOf } from '../support/nodes/access-file.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { until } from '../support/until.ts';

interface PgClient {
  connect(): Promise<void>;
  end(): Promise<void>;
  query(text: string, parameters?: string[]): Promise<unknown>;
}

const pg: { Client: new (options: object) => PgClient } = createRequire(import.meta.url)('pg');

describe('the audit log of a node', function () {
  this.timeout(120_000);
  const topic = freshTopicName('audit');
  let access: AccessFile;
  let node: InProcessNode;
  let sql: PgClient;
  let path: string;

  before(async function () {
    const kafka = await sharedKafka(this);
    await createTopic(kafka, topic, { partitions: 1, config: { 'cleanup.policy': 'compact' } });
    const records = ['a', 'b', 'a'].map((key, n) => ({ key, value: JSON.stringify({ n, name: 'private' }) }));
    await produceRaw(kafka, topic, records);
    await createTopic(kafka, `${topic}-b`, { partitions: 1, config: { 'cleanup.policy': 'compact' } });
    await produceRaw(
      kafka,
      `${topic}-b`,
      Array.from({ length: 100 }, (_, n) => ({ key: `${n % 50}`, value: `{"n":${n}}` })),
    );
    const tables = { t: { topic, relations: { other: { table: 'b', key: 'n' } } }, b: { topic: `${topic}-b` } };
    access = new AccessFile({ ada: ['admin'], bo: ['read'] });
    path = `${access.path}.log`;
    writeFileSync(`${access.path}.json`, `${JSON.stringify({ clusterName: topic, tables })}\n`);
    const port = await freePort();
    node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      CONFIG_FILE: `${access.path}.json`,
      ACCESS_FILE: access.path,
      SNAPSHOT_INTERVAL_MS: '0',
      BITACORA_SQL_PORT: String(port),
      BITACORA_AUDIT_LOG: path,
    });
    await node.ready();
    sql = new pg.Client({ host: '127.0.0.1', port, user: 'ada', password: tokenOf('ada') });
    await sql.connect();
  });
  beforeEach(() => writeFileSync(path, ''));
  after(async () => {
    await sql?.end();
    await node?.stop();
    access?.remove();
  });

  async function post(route: string, body: string, user = 'ada'): Promise<string> {
    return (await node.fetch(`/rpc/${route}`, { method: 'POST', body, headers: basic(user) })).text();
  }

  /** Waits for the lines of ended requests, compares their gist, and returns them whole. */
  async function expectLines(...expected: string[]): Promise<Record<string, unknown>[]> {
    const read = () =>
      readFileSync(path, 'utf8')
        .split('\n')
        .flatMap((line) => (line.endsWith('}') ? JSON.parse(line) : []))
        .filter(({ outcome }) => outcome !== 'running');
    await until(() => read().length >= expected.length, { what: 'the lines' });
    const gists = read().map(({ user, kind, tool = kind, tables, rows, outcome, error = '' }) =>
      `${user} ${tool} [${tables}] ${rows} ${outcome} ${error}`.trim(),
    );
    expect(gists).to.deep.equal(expected);
    expect(readFileSync(path, 'utf8')).not.to.match(/private|token:of/);
    return read();
  }

  it('has queries over the log, and cuts only refused ones', async () => {
    const padded = `{${' '.repeat(9_000)}"tables":["t*"]}`;
    await post('log', padded);
    await post('log', '{"count":true}');
    await post('log', '{}', 'bo');
    await post('log', padded, 'bo');
    await post('log', '{"limit":-1}');
    const lines = await expectLines(
      'ada log [t] 3 ok',
      'ada log [t] 1 ok',
      'bo log [t] 0 refused access_denied',
      'bo log [] 0 refused table_unknown',
      'ada log [] 0 refused parameter_invalid',
    );
    expect(lines[0]).to.include({ version: 1, address: '127.0.0.1', question: padded });
    expect(lines[3]).to.include({ question: padded.slice(0, 4_096), cut: true });
  });

  it('has the statements of each door and path, and no values of rows', async () => {
    await post('sql', 'select upper(name) from t');
    await post('sql', 'select 1', 'bo');
    await post('sql', '{"sql":5}');
    for (const key of ['a', 'z']) await sql.query('select n from t where _key = $1', [key]);
    for (const text of ['select name::int from t', 'selec', 'delete from t']) await sql.query(text).catch(() => {});
    await sql.query('begin; declare c binary cursor for select array[name] from t; fetch all c; commit');
    const lines = await expectLines(
      'ada sql [t] 2 ok',
      'bo sql [] 0 refused access_denied',
      'ada sql [] 0 refused parameter_invalid',
      'ada sql [t] 1 ok',
      'ada sql [t] 0 ok',
      'ada sql [t] 0 failed 22P02',
      'ada sql [] 0 refused 42601',
      'ada sql [] 0 refused 25006',
      'ada sql [t] 2 ok',
    );
    expect(lines[3]).to.deep.include({ question: 'select n from t where _key = $1', parameters: ['a'] });
  });

  it('does not cut a refused statement that has reached a table, because its error may quote a row', async () => {
    const question = `select ${' '.repeat(9_000)} current_setting(name) from t`;
    expect(await post('sql', question)).to.include('private');
    await until(() => /"outcome":"refused"/.test(readFileSync(path, 'utf8')), { what: 'the line' });
    expect(readFileSync(path, 'utf8')).not.to.include('"cut"');
  });

  it('has a statement whose client leaves', async () => {
    const body = `select t0.n from ${Array.from({ length: 22 }, (_, i) => `t t${i}`)}`;
    const response = await node.fetch('/rpc/sql', { method: 'POST', body, headers: basic('ada') });
    expect(response.status).to.equal(200);
    await response.body!.cancel();
    await until(() => /"outcome":"(?!running)/.test(readFileSync(path, 'utf8')), { what: 'the line' });
    expect(readFileSync(path, 'utf8')).to.match(/"cancelled","rows":[1-9]/);
  });

  it('has one line for each call of an agent', async () => {
    const agent = new McpClient({ port: Number(new URL(node.url).port) }, tokenOf('ada'));
    await agent.call('get', { table: 't', key: 'a' });
    await agent.call('search_log', { tables: ['t'] });
    await agent.call('sql', { sql: 'select * from t' });
    await agent.call('query', { table: 'u' });
    await agent.call('query', { table: 't', include: ['other'] });
    const [first] = await expectLines(
      'ada get [t] 1 ok',
      'ada search_log [t] 3 ok',
      'ada sql [t] 2 ok',
      'ada query [u] 0 refused table_unknown',
      'ada query [t,b] 2 ok',
    );
    expect(first).to.include({ kind: 'agent', question: '{"table":"t","key":"a"}' });
  });

  it('has diffs and undos, and lets no undo write without its line', async () => {
    const undo = `{"since":"0:2@${topic}","until":"0:3@${topic}","write":true}`;
    rmSync(path);
    mkdirSync(path);
    expect(await post('undo', undo)).to.include('audit_unavailable');
    expect(await sql.query('select 1').catch(String)).to.include('audit log');
    rmSync(path, { recursive: true });
    await post('diff', `{"since":"0:2@${topic}"}`);
    await post('undo', undo, 'bo');
    await post('undo', undo);
    const lines = await expectLines(
      'ada undo [t] 0 failed audit_unavailable',
      'ada diff [t] 1 ok',
      'bo undo [t] 0 refused access_denied',
      'ada undo [t] 1 ok',
    );
    expect(lines[3]).to.include({ written: 1 });
  });

  it("counts an undo's writes before it has reported them, because it may end in between", async () => {
    const tables = node.openTables;
    const line = tables.audit!.begin({ kind: 'undo' });
    const at = (offset: number) => ({ positions: new Map([[0, offset]]) });
    const request = { since: at(50), until: at(100), writes: true, deletesAdded: false, limit: 1, bars: 1 };
    const listener = { signal: new AbortController().signal, onWrites: async () => {}, onRow: async () => line.end() };
    await tables
      .named('b')
      .past(tables.logLimits!, line)
      .undo({ ...request, positionText: String }, listener);
    expect((await expectLines('null undo [] 1 ok'))[0]).to.include({ written: 50 });
  });

  it('goes on in a private file after a rotation, and after half a line', async () => {
    renameSync(path, `${path}.1`);
    writeFileSync(path, '{"version":1,"i', { mode: 0o644 });
    await post('log', '{"limit":1}');
    await expectLines('ada log [t] 1 ok');
    if (process.platform !== 'win32') expect(statSync(path).mode & 0o777).to.equal(0o600);
  });
});
