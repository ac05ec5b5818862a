import { expect } from 'chai';
import { nameValue, startOffset } from '../../../src/cli/value-types.ts';
import { FatalError } from '../../../src/runtime/errors.ts';
import { integer, text } from '../../../src/runtime/options/option-types.ts';
import { flagOf, readOptions, suggestion, UsageError } from '../../../src/runtime/options/read-options.ts';

const flags = {
  partitions: { type: integer(1, 9), help: 'Partitions.', short: 'p' },
  offset: { type: startOffset, help: 'Offset.', short: 'o' },
  config: { type: nameValue, help: 'Config.', many: true },
  nullValue: { type: integer(0, 9), help: 'Null.', default: '7' },
  user: { type: text(/^.+$/, 'text'), env: 'USER_NAME', help: 'User.', hidden: true },
  password: { type: text(/^.+$/, 'text'), env: 'PASSWORD', help: 'Password.', secret: true },
  dryRun: { help: 'Nothing is done.', short: 'd' },
} as const;

const parse = (argv: readonly string[], environment: NodeJS.ProcessEnv = {}) => readOptions(flags, argv, environment);

function complaintOf(argv: readonly string[]): string {
  try {
    parse(argv);
  } catch (error) {
    expect(error).to.be.instanceOf(UsageError);
    return (error as Error).message;
  }
  throw new Error('it was taken');
}

describe('flags of a command', () => {
  it('have the name of their property in kebab case', () => {
    expect(flagOf('replicationFactor', { help: '' })).to.equal('--replication-factor');
    expect(flagOf('brokerPort', { ...flags.partitions, flag: 'port' })).to.equal('--port');
  });

  it('are undefined, false, empty or their default where nothing is given', () => {
    expect(parse([]).values).to.deep.equal({
      partitions: undefined,
      offset: undefined,
      config: [],
      nullValue: 7,
      user: undefined,
      password: undefined,
      dryRun: false,
    });
  });

  it('are taken in every form, among positionals', () => {
    const { values, positionals } = parse([
      'a',
      '--config',
      'x=1',
      '-p',
      '3',
      'b',
      '--config=y=a=b',
      '-d',
      '--null-value=0',
      '--',
      '--c',
    ]);
    expect(positionals).to.deep.equal(['a', 'b', '--c']);
    expect(values).to.deep.include({ partitions: 3, nullValue: 0, dryRun: true });
    expect(values.config).to.deep.equal([
      ['x', '1'],
      ['y', 'a=b'],
    ]);
  });

  for (const argv of [['--offset', '-10'], ['--offset=-10'], ['-o', '-10'], ['-o-10']]) {
    it(`take a negative number as ${argv.join(' ')}`, () => {
      expect(parse(argv).values.offset).to.equal(-10);
    });
  }

  it('leave a negative number after a switch to those who know what it is', () => {
    expect(() => parse(['--dry-run', '-10'])).to.throw(UsageError);
  });

  it('come from the environment if the flag is not given; empty counts as unset', () => {
    expect(parse([], { USER_NAME: 'a' }).values.user).to.equal('a');
    expect(parse(['--user', 'b'], { USER_NAME: 'a' }).values.user).to.equal('b');
    expect(parse([], { USER_NAME: '' }).values.user).to.equal(undefined);
  });

  it('may be repeated if there is a variable too: the last one wins', () => {
    expect(parse(['--user', 'a', '--user', 'b']).values.user).to.equal('b');
  });

  it('tell a wrong variable from a wrong flag', () => {
    for (const env of ['USER_NAME', 'PASSWORD']) {
      expect(() => parse([], { [env]: '\n' }))
        .to.throw(FatalError, `${env} is (hidden): expected text`)
        .and.not.instanceOf(UsageError);
    }
    expect(() => parse(['--user', '\n'])).to.throw(UsageError, '--user is (hidden): expected text');
  });

  it('hide a value into which the line of a secret has run', () => {
    for (const line of ['password=x', 'ssl.keystore.key=x', 'API_KEY=x', 'AWS_SECRET_ACCESS_KEY=x', 'OTLP_HEADERS=x']) {
      expect(() => parse(['--partitions', `1 ${line}`]), line).to.throw('--partitions is (hidden)');
    }
  });

  const mistakes: ReadonlyArray<[argv: readonly string[], complaint: RegExp]> = [
    [['--partitions', '10'], /^--partitions is "10": expected integer 1\.\.9$/],
    [['--partitions='], /^--partitions is "": expected integer/],
    [['--partitions', '1', '-p', '2'], /^--partitions is given 2 times$/],
    [['--config', 'x'], /^--config is "x": expected name=value$/],
    [['--partitons', '1'], /^unknown option --partitons; did you mean --partitions\?$/],
    [['-x'], /^unknown option -x$/],
    [['--partitions'], /^--partitions needs a value$/],
    [['--partitions', '--dry-run'], /^--partitions needs a value; write --partitions=VALUE if it starts with a dash$/],
    [['--password', 'hunter2'], /^--password would show the secret (?!.*hunter2).*: set PASSWORD, or PASSWORD_FILE/],
    [['--password', '-hunter2'], /^--password needs a value; (?!.*hunter2)/],
    [['--dry-run=yes'], /^--dry-run takes no value$/],
    [['--no-dry-run'], /^unknown option --no-dry-run; did you mean --dry-run\?$/],
    [['--offset', 'x'.repeat(1000)], /^--offset is "x{80}…": expected/],
  ];
  for (const [argv, complaint] of mistakes) {
    it(`refuse ${argv.join(' ').slice(0, 40)} with one line`, () => {
      expect(complaintOf(argv)).to.match(complaint).and.not.include('\n');
    });
  }
});

describe('a suggestion', () => {
  const flags = ['--api-port', '--avro-port', '--api-host', '--kafka-topic', '--log-level'];

  for (const [word, expected] of [
    ['--api-prot', '; did you mean --api-port?'],
    ['--API_PORT', '; did you mean --api-port?'],
    ['--port', '; did you mean --api-port or --avro-port?'],
    ['--topic', '; did you mean --kafka-topic?'],
    ['--partition', ''],
    ['-p', ''],
  ] as const) {
    it(`for ${word} is ${JSON.stringify(expected)}`, () => expect(suggestion(word, flags)).to.equal(expected));
  }
});
