import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { expect } from 'chai';
import { kafkaName, type OwnKafka, ownKafka } from '../../support/kafka/kafka.ts';
import { createTopic, produceRaw, withAdmin } from '../../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../../support/nodes/access-file.ts';
import { CliProcess, runCli } from '../../support/nodes/cli-process.ts';
import { Explored } from '../../support/nodes/explored.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';

/** Returns the sockets on which a process of Linux listens for TCP. */
function listeningSockets(pid: number): string[] {
  const tables = ['tcp', 'tcp6'].map((name) => `/proc/${pid}/net/${name}`).filter(existsSync);
  const rows = tables.flatMap((path) => readFileSync(path, 'utf8').split('\n')).map((row) => row.trim().split(/\s+/));
  const listening = rows.filter((row) => row[3] === '0A').map((row) => `socket:[${row[9]}]`);
  const own = readdirSync(`/proc/${pid}/fd`).map((name) => readlinkSync(`/proc/${pid}/fd/${name}`));
  return own.filter((target) => listening.includes(target));
}

describe(`bitacora sql, on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: OwnKafka;

  before(async function () {
    kafka = await ownKafka(this);
    await createTopic(kafka, 'customers', { config: { 'cleanup.policy': 'compact' } });
    const customers = ['Anna', 'Ana'].map((name) => ({ key: 'c1', value: JSON.stringify({ name }) }));
    await produceRaw(kafka, 'customers', customers);
    for (const topic of ['shop.orders', 'prices', 'empty']) await createTopic(kafka, topic);
    const order = (total: string, at: string) => ({ value: `{"customer":"c1","total":${total},"at":"${at}"}` });
    const timestamp = String(Date.now() - 2 * 86_400_000);
    await produceRaw(kafka, 'shop.orders', [{ ...order('7', '2001-01-01T00:00:00Z'), timestamp }]);
    await produceRaw(kafka, 'shop.orders', [
      order('12345678901234567890.25', '2026-03-01T23:30:00Z'),
      order('1', '2026-03-02T10:00:00Z'),
    ]);
    await produceRaw(
      kafka,
      'prices',
      ['1', '2'].map((cents) => ({ key: 'p', value: `{"cents":${cents}}` })),
    );
  });
  after(() => kafka?.stop());

  it('joins the topics that a script names, tells how it has read them, and writes nothing', async () => {
    const stateOfKafka = () =>
      withAdmin(kafka, async (admin) => [(await admin.listTopics()).sort(), (await admin.listGroups()).groups]);
    const before = await stateOfKafka();
    const script = [
      'select name, date_trunc(\'day\', at) as day, sum(total) from "shop.orders" join customers c on c._key = customer group by 1, 2;',
      'select cents from prices; select count(*) from empty;',
      'select nme from customers;',
      "select 'never';",
    ];
    const flags = ['--zone', 'Europe/Madrid', '--rows', 'prices:keys', '--since', '1d', '--json'];
    const schemaFlags = ['--strict-columns', '--newest-schema', 'customers:false'];
    // PowerShell writes UTF-16. The command `copy` leaves the byte order mark of each file, and appends a Ctrl-Z.
    const saved = Buffer.from(`\ufeff${script.join('\r\n').replace('select cents', '\ufeff$&')}`, 'utf16le');
    const input = Buffer.concat([saved, Buffer.of(0x1a)]);
    const { code, stdout, stderr } = await runCli(kafka, ['sql', ...flags, ...schemaFlags], input);
    expect(stdout.toString().split('\n'), stderr).to.deep.equal([
      '{"name":"Ana","day":"2026-03-02T00:00:00+01:00","sum":12345678901234567891.25}',
      '{"cents":2}',
      '{"count":0}',
      '',
    ]);
    expect(stderr)
      .to.match(/^Read "shop.orders" as with --rows records .* --value-format json --types at=time\.$/m)
      .and.match(/^Read "customers" as with --rows keys .* --newest-schema false\.$/m)
      .and.match(/"shop.orders" lacks records from before \S+, because --since/)
      .and.include(
        `LINE 3: select nme from customers\n${' '.repeat(15)}^\nbitacora: column "nme" does not exist. Perhaps`,
      );
    expect(stderr.match(/The topic has no records, so its formats are unknown/g)).to.have.length(1);
    expect(code).to.equal(1);
    expect(await stateOfKafka()).to.deep.equal(before);
  });

  it('refuses a script in Windows-1252, unless only its comments differ from UTF-8', async () => {
    const commented = await runCli(kafka, ['sql', '--json'], Buffer.from('/*\nMálaga\n*/ select 1 as n', 'latin1'));
    expect(commented.stdout.toString(), commented.stderr).to.equal('{"n":1}\n');
    const { code, stderr } = await runCli(kafka, ['sql'], Buffer.from("select 1;\r\nselect 'Málaga'", 'latin1'));
    expect(stderr).to.include('on standard input, line 2 is not UTF-8 (it may be Windows-1252');
    expect(code).to.equal(1);
  });

  it('gives no result that lacks values because of a type that it has guessed', async () => {
    await createTopic(kafka, 'dirty', { config: { 'cleanup.policy': 'compact' } });
    // The guess goes by the newest records.
    const times = ['soon', ...Array(3_000).fill('2026-03-01T10:00:00Z')];
    await produceRaw(
      kafka,
      'dirty',
      times.map((at, i) => ({ key: `k${i}`, value: JSON.stringify({ at }) })),
    );
    const ask = async (statement: string, ...flags: string[]) => {
      const { code, stdout, stderr } = await runCli(kafka, ['sql', statement, '--json', ...flags]);
      return code === 0 ? String(stdout).trim() : stderr;
    };
    const count = 'select count(at) from dirty';
    for (const rows of ['keys', 'records']) expect(await ask(count, '--rows', rows)).to.include('were guessed');
    expect(await ask(count, '--types', 'dirty:at=text')).to.equal('{"count":3001}');
    expect(await ask(count, '--types', 'dirty:at=time')).to.equal('{"count":3000}');
    expect(await ask("select * from dirty where _key = 'k0'")).to.include('"_unfit":{"at":"soon"}');
    expect(await ask(`${count} where _unfit is null`)).to.equal('{"count":3000}');
    const joined = "select a.*, b.at as other from customers a, dirty b where b._key = 'k0'";
    expect(await ask(joined)).to.include('were guessed');
    expect(await ask("select at from dirty where _key = 'k0'")).to.include('were guessed');
    // A link of the console names the guessed types.
    const explored = await Explored.start([kafka.brokerList, '--port', '0'], {});
    try {
      await explored.ask('PUT', '/explore/table?topic=dirty', { types: { at: 'time' } });
      expect(JSON.stringify((await explored.ask('POST', '/rpc/sql', { sql: count })).json())).to.include(
        'were guessed',
      );
    } finally {
      explored.process.child.kill('SIGKILL');
    }
  });

  it('refuses a setting for a topic that does not exist', async () => {
    const { code, stderr } = await runCli(kafka, ['sql', '--rows', 'price:keys', 'select 1']);
    expect(stderr).to.include('"price", which Kafka does not list; did you mean prices?');
    expect(code).to.equal(2);
  });

  it('refuses the variable that asks for lax columns', async () => {
    const { code, stderr } = await runCli(kafka, ['sql', 'select 1'], '', { BITACORA_STRICT_COLUMNS: 'false' });
    expect(stderr).to.include('BITACORA_STRICT_COLUMNS').and.include('CHANGELOG.md');
    expect(code).to.equal(1);
  });

  it('asks a node with the token, and sends the parameters', async () => {
    const access = new AccessFile({ ana: ['read', 'sql'], bo: ['read'] });
    const settings = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: 'customers', ACCESS_FILE: access.path };
    const node = await InProcessNode.start(settings);
    const ask = (name: string, ...argv: string[]) =>
      runCli(kafka, ['sql', ...argv], '', { BITACORA_URL: node.url, BITACORA_TOKEN: tokenOf(name) });
    try {
      await node.ready();
      const found = await ask('ana', '--param', 'c1', 'select _key, name from customers where _key = $1');
      expect([found.code, found.stdout.toString(), found.stderr]).to.deep.equal([
        0,
        '_key  name\nc1    Ana\n',
        '1 row\n',
      ]);
      const wrong = await ask('ana', 'selec 1');
      expect([wrong.code, wrong.stderr.split('\n')[1]]).to.deep.equal([1, `${' '.repeat(8)}^`]);
      const denied = await ask('bo', 'select 1');
      expect(denied.stderr).to.include('lacks the right "sql"');
      expect(denied.code).to.equal(3);
    } finally {
      await node.end();
      access.remove();
    }
  });

  it('listens on no port, and ends at once when its reader stops, or at Ctrl-C [release]', async () => {
    const many = 'select a, b from prices, generate_series(1, 1000) a, generate_series(1, 1000) b';
    for (const end of ['pipe', 'signal']) {
      const program = new CliProcess(kafka, ['sql', '--csv', many]);
      await program.shows('a,b\n');
      // The result is far larger than the pipe, so the command cannot end meanwhile.
      const stdout = program.child.stdout!.pause();
      if (process.platform === 'linux') expect(listeningSockets(program.child.pid!)).to.deep.equal([]);
      if (end === 'pipe') stdout.destroy();
      else program.child.kill('SIGINT');
      stdout.resume();
      const { code, stderr } = await program.result();
      expect([code, /bitacora: .*/.exec(stderr)?.[0]]).to.deep.equal(
        end === 'pipe' ? [0, undefined] : [1, 'bitacora: the statement was interrupted'],
      );
    }
  });
});
