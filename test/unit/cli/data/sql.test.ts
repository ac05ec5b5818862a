import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Writable } from 'node:stream';
import { expect } from 'chai';
import { printStatement, type Session } from '../../../../src/cli/data/sql/print.ts';
import { prompt } from '../../../../src/cli/data/sql/prompt.ts';
import { type Source, StatementError } from '../../../../src/cli/data/sql/source.ts';
import { splitStatements } from '../../../../src/cli/data/sql/statements.ts';
import { Output } from '../../../../src/cli/print/output.ts';
import { runCli } from '../../../support/nodes/cli-process.ts';
import { until } from '../../../support/until.ts';

const { signal } = new AbortController();

function headOf(names: readonly string[], notices: readonly string[] = []): string {
  return `${JSON.stringify({ columns: names.map((name) => ({ name })), notices }).slice(0, -1)},"rows":[`;
}

function sessionOf(run: Source['run'], { csv = false, json = false, isTTY = false } = {}) {
  const seen = { stdout: '', notes: [] as string[] };
  const write = (chunk: Buffer, _encoding: string, done: () => void): void => {
    seen.stdout += chunk.toString();
    done();
  };
  const stream = Object.assign(new Writable({ write }), { isTTY });
  const tables: Source['tables'] = async (name) =>
    JSON.stringify({ tables: [name ? { name, columns: [{ name: `of ${name}`, type: 'text' }] } : { name: 'orders' }] });
  const note = (line: string): void => void seen.notes.push(line);
  const session: Session = { source: { run, tables }, flags: { csv, json }, output: new Output(stream), note };
  const print = (text = '', line = 1) => printStatement(session, { text, line }, signal);
  return { seen, stream, session, print };
}

async function* answer(...pieces: string[]): AsyncGenerator<string> {
  yield* pieces;
}

describe('bitacora sql', () => {
  it('splits a script only at the semicolons that end a statement', () => {
    const statements = [
      `select ';''', "a;""" -- ;\n`,
      String.raw`select E'\';', '\', date'\'`,
      'select $$;$$, $a$ $$; $a$, a$b$, $1 /* ; /* ; */ ; */ ',
    ];
    const { whole, rest } = splitStatements(`;\n-- first\n${statements.join(';\n')};; /* only a comment */`);
    expect(whole).to.deep.equal([3, 5, 6].map((line, at) => ({ text: statements[at], line })));
    expect(rest).to.equal(undefined);
    for (const open of ["select ';", 'select ";', 'select $a$;', 'select /* /* */ ;', String.raw`select e'\';`]) {
      expect(splitStatements(open)).to.deep.equal({ whole: [], rest: { text: open, line: 1 } });
    }
  });

  it('keeps all digits and all columns, and lets no text command a terminal or a spreadsheet', async () => {
    const row = String.raw`[12345678901234567890.10,"=é\u001b[2J",null,{"a": 9007199254740993}]`;
    const printed = async (options: Parameters<typeof sessionOf>[1]): Promise<string> => {
      const pieces = [headOf(['id', 'id', 'id_2', 'j\x07']), `\n${row.slice(0, 9)}`, `${row.slice(9)}\n]}\n`];
      const { seen, print } = sessionOf(() => answer(...pieces), options);
      await print();
      return seen.stdout;
    };
    expect(await printed({ json: true })).to.equal(
      `${String.raw`{"id":12345678901234567890.10,"id_3":"=é\u001b[2J","id_2":null,"j\u0007":{"a": 9007199254740993}}`}\n`,
    );
    expect(await printed({ csv: true })).to.equal(
      `\ufeffid,id,id_2,j\x07\n12345678901234567890.10,'=é\x1b[2J,,"{""a"":9007199254740993}"\n`,
    );
    for (const csv of [true, false]) {
      expect(await printed({ csv, isTTY: true }))
        .to.include('12345678901234567890.10')
        .and.match(/^[ -~é\n]+$/);
    }
  });

  it('prints rows before the result ends, and stops reading when its reader has gone', async () => {
    let blocks = 0;
    let isReleased = false;
    const { seen, stream, print } = sessionOf(async function* () {
      try {
        yield headOf(['n']);
        for (; blocks < 100; blocks += 1) {
          if (seen.stdout !== '') stream.emit('error', Object.assign(new Error(), { code: 'EPIPE' }));
          yield '\n[1],'.repeat(1_000);
        }
      } finally {
        isReleased = true;
      }
    });
    await print();
    expect([blocks, isReleased, seen.stdout]).to.deep.equal([2, true, `n\n${'1\n'.repeat(1_000)}`]);
  });

  it('says that a result is incomplete if it fails or breaks off after some rows', async () => {
    for (const end of ['\n],"error":{"detail":"division by zero"}}\n', ',\n[2']) {
      const { seen, print } = sessionOf(() => answer(headOf(['n'], ['A notice.']), '\n[1]', end));
      expect(await print().catch(String)).to.include('the result is incomplete');
      expect(seen.notes).to.deep.equal(['A notice.']);
    }
  });

  it('puts the caret under the place of an error, also after wide characters', async () => {
    const { seen, print } = sessionOf(() => {
      throw new StatementError({ detail: 'column "x" does not exist', hint: 'Try "y".', position: 15 });
    });
    expect(await print("select\n\t'😀日', x\nfrom t", 4).catch(({ message }) => message)).to.equal(
      'column "x" does not exist. Try "y".',
    );
    expect(seen.notes).to.deep.equal(["LINE 5:  '😀日', x", `${' '.repeat(17)}^`]);
  });

  it('has a prompt that goes on after an error and after Ctrl-C, and keeps its history', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-prompt-'));
    const historyFile = join(folder, 'history');
    const asked: string[] = [];
    const { seen, session } = sessionOf(async function* (sql, cancel) {
      asked.push(sql);
      if (sql === 'slow') await once(cancel, 'abort');
      if (!sql.startsWith('select')) throw new StatementError({ detail: 'no such statement' });
      yield `${headOf(['n'])}\n[1]\n]}\n`;
    });
    const start = () => {
      const input = new PassThrough();
      return { input, ended: prompt(session, { input, output: new PassThrough().resume(), historyFile }) };
    };
    try {
      const { input, ended } = start();
      input.write('\\dt\r\\d "shop.orders";\rwrong;\rslow; dropped;\rdropped too;\r');
      await until(() => asked.includes('slow'));
      input.write('\x03');
      await until(() => seen.notes.includes('Cancelled.'));
      input.write("half typed\x03select '\r\\q';\rselect -- one\r1;\r\\q\r");
      await ended;
      expect(asked).to.deep.equal(['wrong', 'slow', "select '\n\\q'", 'select -- one\n1']);
      expect(seen.notes.slice(1)).to.deep.equal(['ERROR: no such statement', 'Cancelled.', '1 row', '1 row']);
      expect(seen.stdout).to.match(/^table\norders\ncolumn +type\nof shop.orders +text\n/);
      expect((await readFile(historyFile, 'utf8')).trimEnd().split('\n').at(-1)).to.equal('select 1;');
      const again = start();
      again.input.write('\x1b[A\r\x04');
      await again.ended;
      expect(asked.at(-1)).to.equal('select 1');
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  for (const [argv, complaint] of [
    [['--csv', '--json', 'select 1'], 'exclude each other'],
    [['--rows', 'keys', 'select 1'], '--rows is for reading Kafka without a node: add --broker-list'],
    [['--node', 'localhost:1', '--broker-list', 'localhost:1', 'select 1'], 'remove it or --node'],
    [['--param', '1', 'select $1; select $1'], '--param needs exactly one statement'],
    [['--zone', '+02:00', 'select 1'], 'the name of a time zone'],
    [[], 'needs a statement'],
  ] as const) {
    it(`refuses ${JSON.stringify(argv)}`, async () => {
      const { code, stderr } = await runCli({ brokerList: '' }, ['sql', ...argv]);
      expect(stderr).to.include(complaint);
      expect(code).to.equal(2);
    });
  }
});
