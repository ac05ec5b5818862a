import { expect } from 'chai';
import { message } from '../../../../src/doors/postgres/messages.ts';
import { PostgresServer } from '../../../../src/doors/postgres/postgres-server.ts';
import type { Sql } from '../../../../src/doors/postgres/session.ts';
import { ServerTls } from '../../../../src/doors/tls.ts';
import { Access } from '../../../../src/node/access.ts';
import { Tables } from '../../../../src/node/tables.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { Metrics } from '../../../../src/runtime/metrics.ts';
import { stalledMs, WorkingMemory } from '../../../../src/runtime/working-memory.ts';
import { notice } from '../../../../src/sql/notice.ts';
import type { RunOptions } from '../../../../src/sql/service.ts';
import type { Statement } from '../../../../src/sql/statement.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { TestIssuer } from '../../../support/fakes/issuer.ts';
import { orSkip } from '../../../support/kafka/kafka.ts';
import { AccessFile, linesOf, tokenOf } from '../../../support/nodes/access-file.ts';
import { Certificates } from '../../../support/nodes/certificates.ts';
import { requests, WireClient, wire } from '../../../support/postgres-clients/wire-client.ts';
import { slowReader, wantRoom } from '../../../support/rigs/full-account.ts';
import { keepingLogger } from '../../../support/rigs/replica-rig.ts';
import { idle, until } from '../../../support/until.ts';

const { start, password, query, parse, bind, execute, sync } = wire;
const columns = [{ name: 'n', typeOid: 25, typeSize: -1, typeModifier: -1, typeName: 'text' }];
const oneRow = ['T n:25', 'D 1', 'C SELECT 1', 'Z I'];

const wide = Array.from({ length: 1_500 }, () => columns[0]!);
const results: Record<string, string[][]> = { two: [['1'], ['2']], large: [['x'.repeat(12_000_000)]] };

/**
 * `endless` has rows without end, `slow` waits until `finish` is called, and `wide` has many columns. Any other
 * statement has its `results`, or one row.
 */
class ScriptedSql implements Sql {
  calls = 0;
  batches = 0;
  open = 0;
  last: { statement: Statement; options: RunOptions } | undefined;
  finish: (() => void) | undefined;

  check: Sql['check'] = (client) => void client.rights();
  setting: Sql['setting'] = async (_client, _name, value) => `checked ${value}`;
  describe: Sql['describe'] = async (_client, { text }) => ({
    parameterTypes: [],
    columns: text === 'wide' ? wide : columns,
  });

  split: Sql['split'] = async (_client, text) => {
    this.calls += 1;
    const form = {
      format: 'text',
      hasHeader: false,
      delimiter: ',',
      null: '',
      quote: '"',
      escape: '"',
      quotedColumns: [],
    } as const;
    const query = { text: text.replace('copy ', ''), offset: 0 };
    return [query.text === text ? { kind: 'query', ...query } : { kind: 'copy', text, offset: 0, query, form }];
  };

  run: Sql['run'] = async (client, statement, options) => {
    const { text } = statement;
    const { signal } = options;
    this.last = { statement, options };
    if (text === 'slow') {
      await new Promise<void>((resolve, reject) => {
        this.finish = resolve;
        signal.addEventListener('abort', () => reject(signal.reason));
      });
    }
    this.open += 1;
    const batches = [[...(results[text] ?? [['1']])]];
    const next = async () => {
      this.batches += 1;
      return text === 'endless' ? [['x'.repeat(100_000)]] : batches.pop();
    };
    const close = (): void => {
      this.open -= 1;
    };
    const rights = client.rights();
    const checkRights = (): void => {
      if (client.rights() !== rights) throw new BitacoraError('access_denied', 'The rights have changed.');
    };
    const notices = text === 'noticed' ? [notice('undecoded', 'Some rows are left out.')] : [];
    return { columns, tables: [], notices, next, checkRights, close };
  };
}

describe('a connection to the SQL port', () => {
  let clock: FakeClock;
  let account: WorkingMemory;
  let sql: ScriptedSql;
  let server: PostgresServer;
  let lines: string[];
  const cleanUps: (() => unknown)[] = [];

  async function serve(
    given: { file?: AccessFile; certificates?: Certificates; issuer?: TestIssuer } = {},
  ): Promise<void> {
    const { file, certificates, issuer } = given;
    clock = new FakeClock();
    sql = new ScriptedSql();
    lines = [];
    const parts = {
      tables: new Tables([]),
      clock,
      logger: keepingLogger(lines),
      issuers: issuer && [issuer.settings()],
    };
    account = new WorkingMemory(256 * 2 ** 20, clock);
    parts.tables.memory = account;
    const access = file && new Access({ ...parts, path: file.path, clusterSecret: undefined, nodeId: 'node:8082' });
    const [certFile = '', keyFile = '', clientCaFile] = ['node.pem', 'node.key', 'ca.pem'].map((name) =>
      certificates?.path(name),
    );
    const tls = certificates && new ServerTls({ ...parts, certFile, keyFile, clientCaFile });
    const metrics = new Metrics({ process: false });
    server = new PostgresServer({
      ...parts,
      sql,
      access,
      tls,
      metrics,
      host: '127.0.0.1',
      port: 0,
      http: { port: 8082 },
    });
    await access?.run();
    await server.run();
    cleanUps.push(() => Promise.all([server.stop(), access?.stop(), file?.remove(), certificates?.remove()]));
  }

  const fresh = (): WireClient => new WireClient(server.port);
  const started = (parameters = {}): Promise<WireClient> => WireClient.start(server.port, parameters);
  const passing = { pause: () => clock.leap(1_000) };

  afterEach(() => Promise.all(cleanUps.splice(0).map((cleanUp) => cleanUp())));

  it('declines TLS and GSS, offers protocol 3.0 for a later one, and refuses others', async () => {
    await serve();
    const client = fresh();
    expect([await client.request(requests.gss), await client.request(requests.tls)]).to.deep.equal(['N', 'N']);
    const answer = await client.ask(start({ user: 'any', '_pq_.news': 'on' }, 0x3_0002));
    expect([...answer.slice(0, 2), answer.at(-1)]).to.deep.equal(['v 196608 _pq_.news', 'R 0', 'Z I']);
    expect(await fresh().ask(start({ user: 'any' }, 0x2_0000))).to.deep.equal(['E FATAL 0A000', 'closed']);
  });

  it('needs no SQL process to start, or for what pools send', async () => {
    await serve();
    const client = await started({ TimeZone: 'Asia/Tokyo', DateStyle: 'ISO' });
    for (const text of ['-- ping', ';', 'BEGIN', "SET application_name = 'pool'", 'ROLLBACK;']) {
      expect((await client.query(text))[0]).to.match(/^[IC]/);
    }
    expect(sql.calls).to.equal(0);
  });

  it('takes settings from the start-up message and its options, and refuses what it cannot honour', async () => {
    await serve();
    const client = await started({
      options: '-c search_path=a,\\ b --bitacora.consistency=linearizable',
      TimeZone: 'cet',
    });
    expect(await client.query('one')).to.include('S TimeZone checked cet');
    expect(sql.last!.statement.settings).to.deep.equal({ search_path: 'checked a, b', timezone: 'checked cet' });
    expect((sql.last!.options.consistency as () => unknown)()).to.deep.equal({ level: 'linearizable' });
    for (const [state, parameters] of Object.entries({
      '55P02': { replication: 'database' },
      '0A000': { DateStyle: 'German' },
      '22023': { statement_timeout: '-1' },
      '42601': { options: '-x' },
    })) {
      expect(await fresh().ask(start({ user: 'any', ...parameters }))).to.deep.equal([`E FATAL ${state}`, 'closed']);
    }
  });

  it('tells a client of HTTP where to go', async () => {
    await serve();
    const response = await fetch(`http://127.0.0.1:${server.port}/`);
    expect(await response.text()).to.equal('This is the SQL port. The HTTP port is 8082.\n');
  });

  it('takes a token as the password of its name, logs a wrong one, and ends when the token is revoked', async () => {
    const file = new AccessFile({ ada: ['read', 'sql'], bob: ['read'] });
    await serve({ file });
    const logIn = async (user: string, token: string, client = fresh()): Promise<string[]> => {
      expect(await client.ask(start({ user }))).to.deep.equal(['R 3']);
      return client.ask(password(token));
    };
    expect(await logIn('ada', 'guess')).to.deep.equal(['E FATAL 28P01', 'closed']);
    expect(lines.join()).to.include('refused a request with a wrong token').and.not.include('guess');
    expect(await logIn('bob', tokenOf('ada'))).to.deep.equal(['E FATAL 28P01', 'closed']);
    expect(await logIn('postgres', tokenOf('ada'))).to.include('R 0');
    expect(await logIn('bob', tokenOf('bob'))).to.deep.equal(['E FATAL 42501', 'closed']);
    const client = fresh();
    await logIn('ada', tokenOf('ada'), client);
    await client.query('begin');
    expect(await client.ask(parse('endless'), bind({ portal: 'p' }), execute('p', 1), sync)).to.include('s');
    file.write(linesOf({ bob: ['read'] }));
    await until(() => lines.join().includes('loaded ACCESS_FILE again'), passing);
    expect(await client.ask(execute('p', 1), sync)).to.deep.equal(['E FATAL 28P01', 'closed']);
    expect(sql.open).to.equal(0);
  });

  it('counts each statement once among the requests of its user, and stays open after a refusal', async () => {
    await serve({ file: new AccessFile({ ada: ['read', 'sql', 'limit:requests=3'] }) });
    const client = await started({ user: 'ada' });
    await client.ask(password(tokenOf('ada')));
    const bound = [bind(), execute(), sync];
    for (const messages of [[query('one')], [parse('one'), ...bound], bound]) {
      expect(await client.ask(...messages)).to.include('D 1');
    }
    for (const messages of [bound, [parse('one'), ...bound], [query('one')]]) {
      expect(await client.ask(...messages)).to.deep.equal(['E ERROR 53400', 'Z I']);
    }
    await clock.leap(1_000);
    expect(await client.query('one')).to.deep.equal(oneRow);
  });

  it('takes a large JWT as the password of any user, and ends idle and busy sessions when it expires', async () => {
    const issuer = await TestIssuer.start();
    cleanUps.push(() => issuer.stop());
    const file = new AccessFile({});
    file.write('analysts jwt:acme/sub read sql');
    await serve({ file, issuer });
    issuer.nowMs = () => clock.nowMs();
    const stranger = await started({ user: 'ana' });
    expect(await stranger.ask(password(issuer.token({ aud: 'other' })))).to.deep.equal(['E FATAL 28P01', 'closed']);
    const quiet = await started({ user: 'whoever' });
    const busy = await started({ user: 'postgres' });
    const token = issuer.token({ groups: 'g'.repeat(12_000) });
    for (const client of [quiet, busy]) expect(await client.ask(password(token))).to.include('R 0');
    expect(await quiet.query('one')).to.deep.equal(oneRow);
    const answer = busy.query('slow');
    await until(() => sql.finish !== undefined);
    await clock.leap(3_600_000);
    expect(await answer).to.deep.equal(['E FATAL 28000', 'closed']);
    expect(sql.last!.options.signal.aborted).to.equal(true);
    expect(await quiet.ask()).to.deep.equal(['E FATAL 28000', 'closed']);
  });

  it('gives no further row of an open result once the rights of the token have changed', async () => {
    const file = new AccessFile({ ada: ['read', 'sql'] });
    await serve({ file });
    const client = await started({ user: 'ada' });
    await client.ask(password(tokenOf('ada')));
    await client.query('begin');
    expect(await client.ask(parse('two'), bind({ portal: 'p' }), execute('p', 1), sync)).to.include('D 1');
    file.write(linesOf({ ada: ['read', 'sql:other'] }));
    await until(() => lines.join().includes('loaded ACCESS_FILE again'), passing);
    expect(await client.ask(execute('p', 1), sync)).to.deep.equal(['E ERROR 42501', 'Z E']);
  });

  it('allows only small messages, no statement and one minute before the login', async () => {
    await serve({ file: new AccessFile({ ada: ['read', 'sql'] }) });
    expect(await fresh().ask(start({ user: 'x'.repeat(10_000) }))).to.deep.equal(['E FATAL 08P01', 'closed']);
    for (const instead of [query('one'), password('x'.repeat(10_000))]) {
      expect(await (await started()).ask(instead)).to.deep.equal(['E FATAL 08P01', 'closed']);
    }
    const silent = await started();
    await clock.leap(62_000);
    expect(await silent.ask()).to.deep.equal(['closed']);
    expect(sql.calls).to.equal(0);
  });

  it('requires TLS if the node has it, on request or at once, and takes a certificate in place of a token', async function () {
    const certificates = new Certificates();
    await orSkip(this, certificates.make('ca'));
    await Promise.all([certificates.make('node', 'ca'), certificates.make('ada', 'ca')]);
    const file = new AccessFile({});
    file.write(`ada certificate read sql\n${linesOf({ bob: ['read', 'sql'] })}`);
    await serve({ file, certificates });
    expect(await fresh().ask(start({ user: 'ada' }))).to.deep.equal(['E FATAL 28000', 'closed']);
    expect(await fresh().ask(wire.request(requests.tls), start({ user: 'ada' }))).to.deep.equal([
      'E FATAL 08P01',
      'closed',
    ]);
    const ofAda = {
      ca: certificates.text('ca.pem'),
      cert: certificates.text('ada.pem'),
      key: certificates.text('ada.key'),
    };
    const asking = fresh();
    const direct = fresh();
    expect(await asking.request(requests.tls)).to.equal('S');
    await asking.secure(ofAda);
    expect(await asking.ask(start({ user: 'ada' }))).to.include('R 0');
    await direct.secure({ ...ofAda, ALPNProtocols: ['postgresql'] });
    expect(await direct.ask(start({ user: 'bob' }))).to.deep.equal(['R 3']);
    expect(await direct.ask(password(tokenOf('bob')))).to.include('R 0');
    // The limit for a login must not end the socket beneath TLS.
    await clock.leap(62_000);
    const answer = asking.query('slow');
    await until(() => sql.finish);
    await asking.cancel();
    expect(await answer).to.deep.equal(['E ERROR 57014', 'Z I']);
    expect(await direct.query('one')).to.deep.equal(oneRow);
  });

  it('cancels a statement only for the right key, at its timeout, or when the client leaves', async () => {
    await serve();
    const client = await started({ statement_timeout: '5s' });
    const running = async (): Promise<AbortSignal> => {
      sql.finish = undefined;
      client.socket.write(query('slow'));
      await until(() => sql.finish);
      return sql.last!.options.signal;
    };
    // The timer of a failed message must not cancel the next statement.
    expect(await client.ask(message('D', 'Sunknown'), sync)).to.deep.equal(['E ERROR 26000', 'Z I']);
    await clock.pass(1_000);
    const first = await running();
    await client.cancel(Buffer.alloc(8));
    await clock.pass(4_999);
    expect(first.aborted).to.equal(false);
    await clock.pass(1);
    expect(await client.ask()).to.deep.equal(['E ERROR 57014', 'Z I']);
    expect(client.fault.M).to.include('statement timeout');
    await client.cancel();
    const second = await running();
    expect(second.aborted).to.equal(false);
    client.socket.destroy();
    await until(() => second.aborted);
  });

  for (const text of ['endless', 'copy endless']) {
    it(`pulls no rows of "${text}" while the client reads none, and closes the result when it has stalled for long`, async () => {
      await serve();
      const client = await started();
      client.socket.pause().write(query(text));
      await until(() => sql.batches > 0);
      await idle();
      expect(sql.batches).to.be.below(500);
      await until(() => sql.open === 0, { pause: () => clock.leap(100_000) });
      client.socket.destroy();
    });
  }

  it('sends notices, and responses at Flush', async () => {
    await serve();
    const client = await started();
    expect(await client.query('noticed')).to.deep.equal(['N NOTICE 00000', ...oneRow]);
    client.socket.write(Buffer.concat([parse('one'), bind(), execute('', 1), wire.flush]));
    expect(await client.read(/^s/)).to.deep.equal(['1', '2', 'D 1', 's']);
    expect(await client.ask(sync)).to.deep.equal(['Z I']);
    expect(sql.open).to.equal(0);
  });

  it('goes on after a message that is too long, incomplete or no UTF-8, and ends at an unknown one', async () => {
    await serve();
    const client = await started();
    for (const [state, bad] of Object.entries({
      '54000': parse('x'.repeat(3 * 2 ** 20)),
      '08P01': message('P', 'name'),
      '22021': message('P', '', Buffer.of(0xff, 0, 0, 0)),
    })) {
      expect(await client.ask(bad, bind(), execute(), sync)).to.deep.equal([`E ERROR ${state}`, 'Z I']);
    }
    expect(await client.query('one')).to.deep.equal(oneRow);
    expect(await client.ask(message('?'))).to.deep.equal(['E FATAL 08P01', 'closed']);
    expect(lines).to.deep.equal([]);
  });

  it('limits the number of statements and portals', async () => {
    await serve();
    const client = await started();
    const names = (count: number): string[] => Array.from({ length: count }, (_, index) => `n${index}`);
    const statements = await client.ask(...names(2_001).map((name) => parse('one', name)), sync);
    expect(statements.slice(1_999)).to.deep.equal(['1', 'E ERROR 54000', 'Z I']);
    const portals = await client.ask(...names(33).map((portal) => bind({ portal, statement: 'n0' })), sync);
    expect(portals.slice(31)).to.deep.equal(['2', 'E ERROR 54000', 'Z I']);
  });

  it('closes the connection that holds most, when all hold too much', async () => {
    await serve();
    // Each portal counts the text of its statement.
    const portals = Array.from({ length: 32 }, (_, index) => bind({ portal: `p${index}` }));
    const hoard = async (bytes: number): Promise<WireClient> => {
      const client = await started();
      await client.query('begin');
      expect((await client.ask(parse('x'.repeat(bytes)), ...portals, sync)).at(-1)).to.equal('Z T');
      return client;
    };
    const greedy = await hoard(2_000_000);
    for (let count = 0; count < 4; count += 1) await hoard(1_700_000);
    await clock.pass(2 * stalledMs);
    expect(lines).to.deep.equal([]);
    wantRoom(account);
    await clock.pass(200);
    expect(await greedy.ask()).to.deep.equal(['E FATAL 53200', 'closed']);
  });

  it('starts no query for a slowed user, who can still end a transaction', async () => {
    await serve();
    const client = await started();
    await client.query('begin');
    await client.ask(parse('x'.repeat(100_000), 'kept'), sync);
    slowReader(account, 2);
    const answer = client.query('one');
    await idle();
    await clock.pass(31_000);
    expect([await answer, sql.last]).to.deep.equal([['E ERROR 53000', 'Z E'], undefined]);
    expect(await client.query('rollback')).to.deep.equal(['C ROLLBACK', 'Z I']);
  });

  const holdings: Record<string, Buffer[]> = {
    'the first rows of a portal': [parse('large'), bind({ portal: 'p' }), wire.describe('P', 'p')],
    'rows that the client does not take': [query('large')],
    'the columns of prepared statements': Array.from({ length: 100 }, (_, index) => parse('wide', `n${index}`)),
  };
  for (const [what, messages] of Object.entries(holdings)) {
    it(`counts ${what} as memory`, async () => {
      await serve();
      const greedy = [await started(), await started(), await started(), await started()];
      const portals = Array.from({ length: 32 }, (_, index) => bind({ portal: `p${index}` }));
      for (const client of greedy) {
        await client.query('begin');
        expect((await client.ask(parse('x'.repeat(2_000_000)), ...portals, sync)).at(-1)).to.equal('Z T');
      }
      expect(lines).to.deep.equal([]);
      const { socket } = await started();
      socket.pause().write(Buffer.concat(messages));
      await until(() => account.isFull);
      wantRoom(account);
      await until(() => lines.join().includes('working memory is full'), passing);
      socket.destroy();
    });
  }

  it('ends a transaction that is idle for longer than the client has allowed', async () => {
    await serve();
    const client = await started({ idle_in_transaction_session_timeout: '5s' });
    await clock.leap(700_000);
    expect(await client.query('begin')).to.deep.equal(['C BEGIN', 'Z T']);
    await clock.leap(7_000);
    expect(await client.ask()).to.deep.equal(['E FATAL 25P03', 'closed']);
  });

  it('finishes the current statement when the node stops, and tells all clients why it closes', async () => {
    await serve();
    const waiting = await started();
    const busy = await started();
    const answer = busy.query('slow');
    const finish = await until(() => sql.finish);
    void server.drain();
    expect(await waiting.ask()).to.deep.equal(['E FATAL 57P01', 'closed']);
    finish();
    expect([...(await answer), ...(await busy.ask())]).to.deep.equal([...oneRow, 'E FATAL 57P01', 'closed']);
  });
});
