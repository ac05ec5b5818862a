import { PassThrough, Readable } from 'node:stream';
import { expect } from 'chai';
import { type Command, kafkaCommand } from '../../../src/cli/command.ts';
import { commands } from '../../../src/cli/commands.ts';
import { dispatch } from '../../../src/cli/dispatch.ts';
import { commandHelp } from '../../../src/cli/help.ts';
import { Output } from '../../../src/cli/print/output.ts';
import { FatalError } from '../../../src/runtime/errors.ts';
import { packageVersion } from '../../../src/runtime/version.ts';

interface Ran {
  readonly code: number;
  readonly stdout: string;
  readonly notes: readonly string[];
  /** The server that would run, and a flag of it. */
  readonly started: ReadonlyArray<readonly [program: string | undefined, port: unknown]>;
}

async function run(argv: readonly string[], environment: NodeJS.ProcessEnv = {}, table = commands): Promise<Ran> {
  const stream = new PassThrough({ encoding: 'utf8', highWaterMark: 1_048_576 });
  const notes: string[] = [];
  const started: [string | undefined, unknown][] = [];
  const noted = ({ flags }: { flags: object }, name: string | undefined): void => {
    const { apiPort, brokerPort } = flags as Record<string, unknown>;
    started.push([name, apiPort ?? brokerPort]);
  };
  const idle = (command: Command): Command =>
    command.isServer ? { ...command, run: async (input) => noted(input, command.path[0]) } : command;
  const code = await dispatch(table.map(idle), argv, {
    environment,
    stdin: Readable.from([]),
    output: new Output(stream),
    note: (line) => void notes.push(line),
    interrupted: () => new AbortController().signal,
  });
  return { code, stdout: String(stream.read() ?? ''), notes, started };
}

describe('the command line', () => {
  for (const [argv, port] of [
    [[], 8082],
    [['start'], 8082],
    [['--api-port', '8083'], 8083],
    [['start', '--api-port=8083'], 8083],
  ] as const) {
    it(`starts a node for "bitacora ${argv.join(' ')}"`, async () => {
      expect((await run(argv)).started).to.deep.equal([['start', port]]);
    });
  }

  it('starts the broker', async () => {
    expect((await run(['broker', '--port', '0'])).started).to.deep.equal([['broker', 0]]);
  });

  for (const argv of [['--version'], ['-v'], ['start', '--version', '--api-port', 'x'], ['broker', '-v']]) {
    it(`prints the version for ${argv.join(' ')}`, async () => {
      expect(await run(argv)).to.deep.include({ code: 0, stdout: `${packageVersion()}\n`, started: [] });
    });
  }

  it('refuses wrong flags of a server with code 1, as everything that keeps it from starting', async () => {
    expect(await run(['--api-prot', '8083'])).to.deep.include({
      code: 1,
      notes: ['bitacora: unknown option --api-prot; did you mean --api-port?', 'Run "bitacora start --help" for help.'],
    });
    expect(await run([], { API_PORT: 'x' })).to.deep.include({
      code: 1,
      notes: ['bitacora: API_PORT is "x": expected integer 1..65535'],
    });
  });

  for (const word of ['--help', '-h', 'help']) {
    it(`lists every command for ${word}`, async () => {
      const { code, stdout } = await run([word]);
      expect(code).to.equal(0);
      for (const { path, summary } of commands) {
        expect(stdout)
          .to.include(`  ${path.join(' ')}`)
          .and.include(summary);
      }
    });
  }

  it('lists the commands of a group', async () => {
    const { code, stdout } = await run(['topics', '--help']);
    expect(code).to.equal(0);
    expect(stdout).to.include('topics create').and.not.include('groups list');
  });

  for (const each of commands) {
    const name = each.path.join(' ');
    it(`tells all about ${name}, whatever else is wrong`, async () => {
      const { code, stdout } = await run([...each.path, '--no-such-flag', '--help'], { BROKER_LIST: 'x:' });
      expect([code, stdout]).to.deep.equal([0, commandHelp(each)]);
    });

    it(`refuses an unknown flag of ${name}, and says where to find help`, async () => {
      const { code, notes } = await run([...each.path, 'a', '--no-such-flag']);
      expect(code).to.equal(each.isServer ? 1 : 2);
      expect(notes).to.deep.equal([
        'bitacora: unknown option --no-such-flag',
        `Run "bitacora ${name} --help" for help.`,
      ]);
    });
  }

  const mistakes: ReadonlyArray<[argv: readonly string[], complaint: string | RegExp]> = [
    [['topics'], '"topics" needs a command: create, list, describe, delete, alter'],
    [['topics', 'lits'], 'unknown command "topics lits"; did you mean list?'],
    [['tpics'], 'unknown command "tpics"; did you mean topics?'],
    [
      ['frobnicate'],
      /^unknown command "frobnicate"; expected demo, start, explore, get, set, delete, scan, watch, query, search, sql, mcp, history, diff, undo, load, dump, export, import, config, size, access, broker, status, doctor, rehome, snapshot, produce, consume, topics, groups, transactions, types, stream, completion$/,
    ],
    [['gte', 'city'], 'unknown command "gte"; did you mean get?'],
    [['get'], '"get" needs KEY'],
    [['set', 'a', 'b', 'c'], '"set" does not take "c"'],
    [['set', 'a', 'b', '--ttl', '30'], /^--ttl is "30": expected a number with a unit/],
    [['set', 'a', 'b', '--if-absent', '--if-version', '0-1'], '--if-absent and --if-version exclude each other'],
    [['get', 'a', '--token', 'x'], /^--token would show the secret .*: set BITACORA_TOKEN,/],
    [['topics', 'create'], '"topics create" needs NAME...'],
    [['topics', 'alter', 'a'], 'nothing to change: use --partitions, --config or --delete-config'],
    [['topics', 'alter', 'a', 'b'], '"topics alter" does not take "b"'],
    [['topics', 'alter', 'a', '--config', 'x=1', '--delete-config', 'x'], /--config and --delete-config both name x/],
    [['topics', 'list', '--broker-list', 'no:pe'], /^--broker-list is "no:pe": expected host:port/],
    [['groups', 'reset-offsets', 'g', '--to', 'latest'], /needs --topic$/],
    [['groups', 'reset-offsets', 'g', '--topic', 't'], /needs --to$/],
    [['groups', 'reset-offsets', 'g', '-t', 't:0', '-t', 't:1', '--to', 'latest'], /names t twice/],
    [['produce', 'a', '--key', 'k', '-K', '='], '--key and --key-separator exclude each other'],
    [['produce', 'a', '--format', 'json', '--key', 'k'], '--key does not work with --format json'],
    [['produce', 'a', '--format', 'json', '--whole'], '--whole does not work with --format json'],
    [['produce', 'a', '--whole', '-K', '='], '--key-separator does not work with --whole'],
    [['consume', 'a', '--from-beginning', '--offset', '1'], '--from-beginning and --offset exclude each other'],
    [['consume', 'a', '--group', 'g', '--offset', '1'], /^--offset does not work with --group/],
    [['consume', 'a', '--group', 'g', '--partition', '1'], /^--partition does not work with --group/],
    [['consume', 'a', 'b', 'a'], 'topic a is given twice'],
    [['export', 'file'], '"export" needs --topic'],
    [['import', 'file', 'other'], '"import" does not take "other"'],
    [['import', '--append', '--verify'], '--verify does not work with --append'],
  ];
  for (const [argv, complaint] of mistakes) {
    it(`refuses "${argv.join(' ')}" with a line, where to find help, and code 2`, async () => {
      const { code, notes, stdout } = await run(argv);
      expect([code, stdout]).to.deep.equal([2, '']);
      if (typeof complaint === 'string') expect(notes[0]).to.equal(`bitacora: ${complaint}`);
      else expect(notes[0]!.replace('bitacora: ', '')).to.match(complaint);
      expect(notes[1]).to.match(/^Run "bitacora .*--help" for help\.$/);
      expect(notes).to.have.length(2);
    });
  }
});

describe('how a command reaches Kafka', () => {
  async function connectionOf(argv: readonly string[], environment: NodeJS.ProcessEnv): Promise<unknown> {
    let seen: unknown;
    const probe = kafkaCommand({
      path: ['probe'],
      summary: 'probes',
      flags: {},
      run: async ({ connection }) => {
        seen = connection;
      },
    });
    const { code, notes } = await run(['probe', ...argv], environment, [probe]);
    return code === 0 ? seen : [code, ...notes];
  }

  it('is localhost:9092 where nothing is said, or the port of the broker here', async () => {
    expect(await connectionOf([], {})).to.deep.include({
      brokers: ['localhost:9092'],
      tls: undefined,
      sasl: undefined,
    });
    expect(await connectionOf([], { BROKER_PORT: '9093' })).to.deep.include({ brokers: ['localhost:9093'] });
  });

  it('comes from the flag before the environment', async () => {
    const environment = { BROKER_LIST: 'a:1,b:2' };
    expect(await connectionOf([], environment)).to.deep.include({ brokers: ['a:1', 'b:2'] });
    for (const flag of ['--broker-list', '--bootstrap-server']) {
      expect(await connectionOf([flag, 'c:3'], environment)).to.deep.include({ brokers: ['c:3'] });
    }
  });

  it('knows TLS and a login as the node does', async () => {
    const environment = {
      KAFKA_SSL: 'true',
      KAFKA_SASL_MECHANISM: 'plain',
      KAFKA_SASL_USERNAME: 'ada',
      KAFKA_SASL_PASSWORD: 'hunter2',
    };
    expect(await connectionOf([], environment)).to.deep.include({
      tls: {},
      sasl: { mechanism: 'plain', username: 'ada', password: 'hunter2' },
    });
    expect(await connectionOf(['--kafka-ssl', 'false'], environment)).to.deep.include({ tls: undefined });
  });

  it('is not hindered by what the environment tells a node', async () => {
    const environment = { API_HOST: '0.0.0.0', KAFKA_TOPIC: 'not a topic', PEERS: 'a:1', ZOOKEEPER_HOST: 'b:2' };
    expect(await connectionOf([], environment)).to.deep.include({ brokers: ['localhost:9092'] });
  });

  it('that cannot be used ends with one line and code 1', async () => {
    expect(await connectionOf([], { BROKER_LIST: 'x:' })).to.deep.equal([
      1,
      'bitacora: BROKER_LIST is "x:": expected host:port, several separated by commas',
    ]);
    expect(await connectionOf([], { KAFKA_SASL_PASSWORD: 'hunter2' })).to.deep.equal([
      1,
      'bitacora: KAFKA_SASL_MECHANISM, KAFKA_SASL_USERNAME and KAFKA_SASL_PASSWORD belong together: set all three or none',
    ]);
  });

  it('is no secret that a complaint shows', async () => {
    const shown = await connectionOf(['--kafka-sasl-password', 'hunter2', '--kafka-sasl-mechanism', 'plain'], {});
    expect(JSON.stringify(shown)).not.to.include('hunter2');
  });
});

describe('a command that fails', () => {
  it('ends with its one line and code 1', async () => {
    const failing = kafkaCommand({
      path: ['fail'],
      summary: 'fails',
      flags: {},
      run: async () => {
        throw new FatalError('the disk is full');
      },
    });
    const { code, notes } = await run(['fail'], {}, [failing]);
    expect([code, notes]).to.deep.equal([1, ['bitacora: the disk is full']]);
  });
});
