import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { expect } from 'chai';
import { parserFor } from '../../../../../src/cli/data/row-files/csv-parsers.ts';
import {
  checkRowFile,
  type Row,
  RowError,
  type RowFile,
  type RowOptions,
} from '../../../../../src/cli/data/row-files/row-file.ts';

type Input = string | Buffer;
type Options = Partial<RowOptions>;

function open(input: Input, options: Options = {}): Promise<RowFile> {
  return checkRowFile(Readable.from([input]), { keys: ['id'], ...options });
}

async function rowsIn(file: RowFile): Promise<Row[]> {
  const rows: Row[] = [];
  try {
    for await (const some of file.rows()) rows.push(...some);
  } finally {
    await file.close();
  }
  return rows;
}

/** Each row as its key, a space and its value. */
async function read(input: Input, options?: Options): Promise<string[]> {
  return (await rowsIn(await open(input, options))).map(({ key, json }) => `${key} ${json}`);
}

async function refusal(input: Input, options?: Options): Promise<string> {
  const outcome = await open(input, options).catch((error: unknown) => error);
  expect(outcome).to.be.instanceOf(RowError);
  return (outcome as RowError).message;
}

async function notesOf(input: Input, options?: Options): Promise<string> {
  const file = await open(input, options);
  await file.close();
  return file.notes.join('\n');
}

function withColumn(cells: readonly string[], delimiter = ','): string {
  return [`id${delimiter}x`, ...cells.map((cell, id) => `${id}${delimiter}"${cell}"`)].join('\n');
}

async function column(cells: readonly string[], options?: Options, delimiter?: string): Promise<string> {
  const rows = await read(withColumn(cells, delimiter), options);
  return rows.map((row) => /"x":(.*)\}$/.exec(row)![1]).join(' ');
}

describe('a file of rows', () => {
  describe('as people save it', () => {
    const clean = 'id,name,price\n1,"López, Ana",12.50\n2,"€ ""x""\ny",\n';
    const expected = ['1 {"id":1,"name":"López, Ana","price":12.50}', '2 {"id":2,"name":"€ \\"x\\"\\ny","price":null}'];
    const lines = expected.map((row) => row.slice(2));
    const forms: Record<string, Input> = {
      clean,
      'with a BOM and CRLF': `\ufeff${clean.replaceAll('\n', '\r\n')}`,
      'with CR, and none at the end': clean.trimEnd().replaceAll('\n', '\r'),
      'in UTF-16': Buffer.from(`\ufeff${clean}`, 'utf16le'),
      'in UTF-16, big-endian, without a BOM': Buffer.from(clean, 'utf16le').swap16(),
      'in Windows-1252': Buffer.from(clean.replace('€', '\x80'), 'latin1'),
      gzipped: gzipSync(clean),
      'with semicolons and decimal commas': 'sep=;\nid;name;price\n1;López, Ana;12,50\n2;"€ ""x""\ny";\n',
      'with tabs': 'id\tname\tprice\n1\tLópez, Ana\t12.50\n2\t"€ ""x""\ny"\t\n',
      'below a title': `"Best" prices, 2026\nid\n,,\n${clean}`,
      'with empty rows and columns': '\nid,name,price,,\n,,,,\n1,"López, Ana",12.50,,\n\n2,"€ ""x""\ny",,,\n \n',
      'with every cell quoted': '"id","name","price"\n"1","López, Ana","12.50"\n"2","€ ""x""\ny",""\n',
      'with a space after each comma': 'id, name, price\n1,"López, Ana", 12.50\n2,"€ ""x""\ny", \n',
      'joined from two': clean.replace('\n2', '\n\ufeffid,name,price\n2'),
      'as JSON lines': `\ufeff${lines.join('\r\n\r\n')}`,
      'as a JSON array': `[\n ${lines.join(',\n ').replaceAll('":', '":\n ')}\n]`,
    };
    for (const [name, input] of Object.entries(forms)) {
      it(`gives the same rows ${name}`, async () => {
        expect(await read(input, { keys: ['ID'] })).to.deep.equal(expected);
      });
    }

    it('reads quoted names and cells that follow a comma and a space', async () => {
      const header = '"score", "id", "a, b"\n';
      expect(await read(`${header}1, "x", " y, ""z"","\n${header}2, "w" , "Heroes" live\n`)).to.deep.equal([
        'x {"score":1,"id":"x","a, b":" y, \\"z\\","}',
        'w {"score":2,"id":"w","a, b":"\\"Heroes\\" live"}',
      ]);
      const columns = ['id', 'name'];
      expect(await read('1, "a, b"\n2, "c"\n', { columns })).to.deep.equal([
        '1 {"id":1,"name":"a, b"}',
        '2 {"id":2,"name":"c"}',
      ]);
      expect(await read('id, size\n1, "5\n2, 6"\n')).to.deep.equal([
        '1 {"id":1,"size":"\\"5"}',
        '2 {"id":2,"size":"6\\""}',
      ]);
      expect(await refusal('id, a\n1,"b"c\n')).to.include('line 2 has text after a closing quote');
      expect(await refusal('id, a\n1,"b\n')).to.include('line 2 opens a quote');
    });

    it('keeps quotes after a space if they would join the cells of a row', async () => {
      const dittoMarks = 'id, a, b\n"1", x, y\n"2", ", "\n';
      expect(await read(dittoMarks)).to.deep.equal(['1 {"id":1,"a":"x","b":"y"}', '2 {"id":2,"a":"\\"","b":"\\""}']);
      expect(await notesOf(dittoMarks)).to.match(/Quotes after a space.*line 3/);
      expect(await read(dittoMarks, { quotes: 'double' })).to.deep.equal(await read(dittoMarks));
      expect(await refusal(`${dittoMarks}3, x\n`)).to.include('has 2 cells');
    });

    it('keeps quotes after a space in names, and in a file without a header, with --quotes none', async () => {
      expect(await read('id, "a"\n1, x\nid, "a"\n', { quotes: 'none' })).to.deep.equal(['1 {"id":1,"\\"a\\"":"x"}']);
      expect(await read('1, "x"\n', { quotes: 'none', columns: ['id', 'a'] })).to.deep.equal([
        '1 {"id":1,"a":" \\"x\\""}',
      ]);
    });

    it('parses a cell after a space that has millions of quotes', async () => {
      const parse = await parserFor('double', true);
      expect(parse(`1, "${'""'.repeat(8_000_000)},"\n`, ',').records.map(({ length }) => length)).to.deep.equal([2]);
    });

    it('says what it has assumed', async () => {
      const file = await open(Buffer.from('Prices\n\nid,name\n1,L\xf3pez\n', 'latin1'));
      await file.close();
      expect(file.notes.join(' ')).to.match(/header is on line 3.*Windows-1252/);
    });

    it('takes the names of columns and the encoding from options', async () => {
      const input = Buffer.from('a;\xa3\xf3d\x9f\n', 'latin1');
      const options = { keys: [], columns: ['key', 'value'], encoding: 'windows-1250' };
      expect(await read(input, options)).to.deep.equal(['a "Łódź"']);
    });

    it('keeps rows and lines right across the pieces in which it is read', async () => {
      const ids = Array.from({ length: 9_000 }, (_, id) => id);
      const text = (id: number): string => `😀é"},\\\n${'x'.repeat(id % 17)}`;
      const csv = `id,t\r\n${ids.map((id) => `${id},"${text(id).replace('"', '""').replace('\n', '\r\n')}"\r\n`).join('')}`;
      const objects = ids.map((id) => JSON.stringify({ id, t: text(id) }));
      for (const [input, lineOf] of [
        [csv, (id: number) => 2 + 2 * id],
        [Buffer.from(csv, 'utf16le'), (id: number) => 2 + 2 * id],
        [objects.join('\r\n'), (id: number) => 1 + id],
        [`[${objects.join()}]`, () => 1],
      ] as const) {
        const rows = await rowsIn(await open(input));
        expect(rows).to.deep.equal(ids.map((id) => ({ line: lineOf(id), key: String(id), json: objects[id] })));
      }
    });
  });

  describe('has columns', () => {
    it('of numbers if all cells survive that', async () => {
      expect(await column(['0', '-1.50', '', '9007199254740991', '1.5E-05', '0.30000000000000004'])).to.equal(
        '0 -1.50 null 9007199254740991 1.5E-05 0.30000000000000004',
      );
    });

    const texts = [
      '007',
      '01067',
      '12345678901234567890',
      '9007199254740993',
      '+34600123',
      '12E3',
      '1e+999',
      '2026-01-02',
    ];
    for (const cell of [...texts, '01.02.2026', 'true', 'unknown']) {
      it(`of text if one cell is ${cell}`, async () => {
        expect(await column(['1', cell])).to.equal(`"1" "${cell}"`);
      });
    }

    it('of text with a note, if they look like numbers', async () => {
      const file = await open('id,name,price,born\n1,Ana,$12.50,2026-01-02\nTotal,,,');
      await file.close();
      expect(file.notes).to.deep.equal([
        'The column "id" is text, because line 3 has "Total".',
        'The column "price" is text, because line 2 has "$12.50".',
      ]);
    });

    it('of fractions with all their digits, except in keys and dumps', async () => {
      const cells = ['48.053808600000004', '.097', '-.5', '1.5e10'];
      expect(await column(cells)).to.equal('48.053808600000004 0.097 -0.5 1.5e10');
      expect(await notesOf(withColumn(cells))).to.equal('');
      expect(await read('id\n.5\n')).to.deep.equal(['.5 {"id":".5"}']);
      expect(await read('id,x\n1,a\nNA,b')).to.deep.equal(['1 {"id":"1","x":"a"}', 'NA {"id":"NA","x":"b"}']);
      expect(await read('_key,x,y\na,48.053808600000004,NA\nb,1,1', { keys: [] })).to.deep.equal([
        'a {"x":"48.053808600000004","y":"NA"}',
        'b {"x":"1","y":"1"}',
      ]);
    });

    it('with null for the usual markers, but only among numbers', async () => {
      for (const marker of ['NA', 'N/A', 'NULL', '\\N', 'NaN']) {
        expect(await column([marker, '95'])).to.equal('null 95');
        expect(await column([marker, '095'], { types: new Map([['x', 'number']]) })).to.equal('null 95');
      }
      expect(await column(['NA', '95'], { types: new Map([['x', 'text']]) })).to.equal('"NA" "95"');
      expect(await column(['NA', '95'], { nullValues: [''] })).to.equal('"NA" "95"');
      expect(await column(['NA', 'ES'])).to.equal('"NA" "ES"');
      expect(await notesOf(withColumn(['NA', 'ES']))).to.equal('');
      expect(await column(['NA'])).to.equal('"NA"');
    });

    it('with null for the markers that an option names', async () => {
      const options = { nullValues: ['-999', '?'] };
      expect(await column(['-999', '?', '5'], options)).to.equal('null null 5');
      expect(await column(['?', 'NA', '5'], options)).to.equal('null "NA" "5"');
      expect(await column(['?', 'true'], options)).to.equal('null true');
      expect(await column(['?', '[]'], { ...options, types: new Map([['x', 'json']]) })).to.equal('null []');
      expect(await read('id,x\n?,?', options)).to.deep.equal(['? {"id":"?","x":null}']);
    });

    it('of text if their commas may be those of lists', async () => {
      expect(await column(['2,4', '3,10', '7'])).to.equal('"2,4" "3,10" "7"');
      expect(await read('id\tx\ty\n1\t2,45\t0.5')).to.deep.equal(['1 {"id":1,"x":"2,45","y":0.5}']);
      expect(await column(['2,4'], { decimal: 'comma' })).to.equal('2.4');
      expect(await column(['2,4'], {}, ';')).to.equal('2.4');
      expect(await column(['2,4', '3,05'])).to.equal('2.4 3.05');
      expect(await column(['12,50', '19,99'])).to.equal('12.50 19.99');
    });

    it('of numbers if their own cells rule out lists, also beside decimal points', async () => {
      expect(await read('id\tx\ty\n1\t1.234,50\t0.5')).to.deep.equal(['1 {"id":1,"x":1234.50,"y":0.5}']);
    });

    it('whose decimal mark no column with markers puts in doubt', async () => {
      expect(await read('id;x;y\n1.234;3,5;NA\n2;1;0.5')).to.deep.equal([
        '1234 {"id":1234,"x":3.5,"y":null}',
        '2 {"id":2,"x":1,"y":0.5}',
      ]);
      expect(await read('id,x,y\n1,1.234,NA\n2,1,"3,05"')).to.deep.equal([
        '1 {"id":1,"x":1.234,"y":null}',
        '2 {"id":2,"x":1,"y":3.05}',
      ]);
    });

    const noted: ReadonlyArray<readonly [string, RegExp, Options?]> = [
      [withColumn(['1', 'NA', 'NA']), /"x", 2 cells are null: such as "NA" on line 3\..*--type x=text/],
      [withColumn(['?', '1', 'NA', '2']), /"x" is text, because line 2 has "\?".*--null-value NA --null-value '\?'/],
      [withColumn(['1', '-']), /line 3 has "-".*--null-value=- if/],
      [withColumn(['+34600', '1']), /"x" is text, because line 2 has "\+34600".*--type x=number/],
      [withColumn(['1', '2,4']), /"x" is text, because line 3 has "2,4".*--decimal comma/],
      [withColumn(['2,4']), /"x" is text, because line 2 has "2,4".*--decimal comma/, { decimal: 'point' }],
      [withColumn(['NA', '1,234']), /"x" is text, because it is ambiguous: "1,234" on line 3.*--decimal point/],
      [withColumn(['12,50']), /"12,50" on line 2 is 12\.50.*--type x=text/],
      [withColumn(['1.9', '1.10']), /"1\.10" on line 3 equals 1\.1\..*--type x=text/],
      [withColumn(['0.12345678901234567890']), /round "0\.12345678901234567890" on line 2.*--type x=text/],
      [withColumn(['a', '\\N']), /on line 3 stays text.*--null-value '\\N'/],
      ['id,x,y\n1,NA,NA\n2,5,b', /"y", "NA" on line 2 stays text.*--null-value NA if/],
      ['id,x,y\n1,"2,4",0.5', /"x" is text.*If it is a number, add --type x=number/],
      ['Ana,31\nEva,45', /Line 1 is read as the header.*"31".*--columns/, { keys: [], rowNumbers: true }],
      [withColumn(['NA', 'NA']), /"x", "NA" on line 2 stays text.*--null-value NA if/],
      [withColumn(['1.50', '2.25', '3']), /^$/],
    ];
    for (const [input, note, options] of noted) {
      it(`with the note ${note}`, async () => {
        expect(await notesOf(input, options)).to.match(note);
      });
    }

    it('without a name at the end, which rows may lack', async () => {
      expect(await read('id,x,,\n1,a\n2,b,late,')).to.deep.equal([
        '1 {"id":1,"x":"a","column3":null}',
        '2 {"id":2,"x":"b","column3":"late"}',
      ]);
      expect(await read('id,column3,\n1,a,b')).to.deep.equal(['1 {"id":1,"column3":"a","column3_":"b"}']);
    });

    it('of booleans', async () => {
      expect(await column(['TRUE', 'false', ''])).to.equal('true false null');
    });

    it('whose decimal mark their cells, the file or an option shows', async () => {
      expect(await column(['1.234', '1.234,5'])).to.equal('1234 1234.5');
      expect(await column(['1,234', '1,234.5'])).to.equal('1234 1234.5');
      expect(await column(['1.234', '\u22122'])).to.equal('1.234 -2');
      expect(await column(['1.234'], { decimal: 'comma' }, ';')).to.equal('1234');
      expect(await read('id;a;b\n1;1.234;0,5')).to.deep.equal(['1 {"id":1,"a":1234,"b":0.5}']);
    });

    it('that stop the load if they are ambiguous', async () => {
      for (const input of [withColumn(['1,234']), withColumn(['1.234'], ';'), withColumn(['10.100.200.250'])]) {
        expect(await refusal(input)).to.match(/column "x" is ambiguous.*line 2.*--decimal comma or --type x=text/);
      }
      expect(await refusal(withColumn(['1.5', '2,5']))).to.match(/"1.5" on line 2 and "2,5" on line 3.*--type x=text/);
    });

    it('of the type that an option names', async () => {
      const typed = (type: 'text' | 'number' | 'json'): Options => ({ types: new Map([['X', type]]) });
      expect(await column(['1,234', '5'], typed('text'))).to.equal('"1,234" "5"');
      expect(await column(['007', '12345678901234567890'], typed('number'))).to.equal('7 12345678901234567890');
      expect(await column(['[1, 2.50]'], typed('json'))).to.equal('[1,2.50]');
      expect(await refusal(withColumn(['1', 'many']), typed('number'))).to.include(
        'line 3 has "many" in the column "x"',
      );
      expect(await refusal('id,y\n1,2', typed('text'))).to.include('--type names "X"');
    });
  });

  describe('has quotes', () => {
    const titles = async (input: string, options?: Options): Promise<string[]> =>
      (await rowsIn(await open(input, options))).map(({ json }) => JSON.parse(json).x);

    it('that are ordinary characters in TSV, if they would join rows or are not closed', async () => {
      for (const cells of [['"Open end', 'Plain', 'Single 12"', 'Last'], ['"Heroes" live'], ['"Open', 'a\\"']]) {
        const input = `id\tx\n${cells.map((cell, id) => `${id}\t${cell}\n`).join('')}`;
        expect(await titles(input)).to.deep.equal(cells);
        expect(await notesOf(input)).to.match(/ordinary characters, because of line 2.*--quotes double/);
      }
    });

    it('after a backslash', async () => {
      const input = 'id,x\n1,"the \\"big\\", cup"\n2,"C:\\\\"\n3,a\\b\n';
      expect(await titles(input)).to.deep.equal(['the "big", cup', 'C:\\', 'a\\b']);
      expect(await notesOf(input)).to.include('is read as a quote, because of line 2');
      expect(await titles('id,x\n1,"C:\\"\n2,"a\\\\b"')).to.deep.equal(['C:\\', 'a\\\\b']);
    });

    it('of the style that an option names', async () => {
      expect(await titles('id\tx\n1\t"Heroes"', { quotes: 'none' })).to.deep.equal(['"Heroes"']);
      expect(await titles('id\tx\n1\t"a\n2\tb"', { quotes: 'double' })).to.deep.equal(['a\n2\tb']);
    });
  });

  describe('has keys', () => {
    it('that are the numbers of its rows', async () => {
      const forms = [
        'a,b\nx,1.5\n\nx,1.5\n',
        'Report\n\na;b\nx;1,5\nx;1,5\n',
        'a,b\nx,1.5,\nx,1.5,\n',
        '{"a":"x","b":1.5}\n{"a":"x","b":1.5}\n',
      ];
      const options = { keys: [], rowNumbers: true };
      for (const input of forms) {
        expect(await read(input, options), input).to.deep.equal(['1 {"a":"x","b":1.5}', '2 {"a":"x","b":1.5}']);
      }
      expect(await read('key,value\na,b', options)).to.deep.equal(['1 {"key":"a","value":"b"}']);
    });

    it('with all digits of a JSON number', async () => {
      const rows = ['{"id":9007199254740993,"n":1.10}', '{"id":9007199254740992,"n":1e400}'];
      expect(await read(rows.join('\n'))).to.deep.equal([`9007199254740993 ${rows[0]}`, `9007199254740992 ${rows[1]}`]);
    });

    it('of several columns, which it finds in any spelling', async () => {
      const file = await open('item,shop\n2,north\n2,south\n', { keys: ['shop', 'item'] });
      const asked = ['{"item":2.0, "shop":"north"}', '{"shop":"north","item":"2"}', '{"shop":"west","item":2}', '{"'];
      expect(asked.map(file.hasKey)).to.deep.equal([true, false, false, false]);
      const keys = (await rowsIn(file)).map(({ key }) => key);
      expect(keys).to.deep.equal(['{"shop":"north","item":2}', '{"shop":"south","item":2}']);
    });

    it('and tells thousands of them from others', async () => {
      const ids = Array.from({ length: 20_000 }, (_, id) => String(id));
      const file = await open(`id\n${ids.slice(0, 10_000).join('\n')}`);
      await file.close();
      expect(file.count).to.equal(10_000);
      expect(ids.filter(file.hasKey)).to.deep.equal(ids.slice(0, 10_000));
    });

    it('beside its values, if no column is named', async () => {
      const input = '{"key":"a","value":"1"}\n{"key":"u1","value":{"name": "Ana"},"offset":3}\n';
      expect(await read(input, { keys: [] })).to.deep.equal(['a "1"', 'u1 {"name":"Ana"}']);
    });
  });

  describe('with repeated and missing keys', () => {
    const files = {
      CSV: 'id,x\n,none\na,1\nb,2\na,3\na,4\n',
      'JSON on one line': '[{"x":"none"},{"id":"a","x":1},{"id":"b","x":2},{"id":"a","x":3},{"id":"a","x":4}]',
      'JSON lines': '{"id":null}\n{"id":"a","x":1}\n{"id":"b","x":2}\n{"id":"a","x":3}\n{"id":"a","x":4}\n',
    };
    const row = (id: string, x: number): string => `${id} {"id":"${id}","x":${x}}`;
    for (const [name, input] of Object.entries(files)) {
      it(`keeps the first or the last row of ${name}, and counts the others`, async () => {
        const skipMissingKeys = true;
        expect(await read(input, { skipMissingKeys, repeatedKeys: 'first' })).to.deep.equal([row('a', 1), row('b', 2)]);
        expect(await read(input, { skipMissingKeys, repeatedKeys: 'last' })).to.deep.equal([row('b', 2), row('a', 4)]);
        const file = await open(input, { skipMissingKeys, repeatedKeys: 'last' });
        await file.close();
        expect(file).to.deep.include({ count: 2, leftOut: { repeated: 2, missing: 1 } });
      });

      it(`names the flag that ${name} still needs`, async () => {
        expect(await refusal(input, { skipMissingKeys: true })).to.include('--repeated-keys');
        expect(await refusal(input, { repeatedKeys: 'last' })).to.include('--skip-missing-keys');
      });
    }

    it('says how to load a list that lies inside an object', async () => {
      const advice = await refusal('{"4217":[{"code":"EUR"}]}', { keys: ['code'] });
      expect(advice).to.include('take it out of its object').and.not.include('--skip-missing-keys');
    });

    it('takes two spellings of a number for one key', async () => {
      const options: Options = { repeatedKeys: 'last', types: new Map([['id', 'number']]) };
      expect(await read('id,x\n7,a\n7,b\n007,c', options)).to.deep.equal(['7 {"id":7,"x":"c"}']);
    });

    it('keeps the last rows of a long file', async () => {
      const input = `id,x\n${Array.from({ length: 5_000 }, (_, n) => `k${n % 2},${n}\n`).join('')}`;
      expect(await read(input, { repeatedKeys: 'last' })).to.deep.equal([row('k0', 4_998), row('k1', 4_999)]);
    });
  });

  describe('is refused', () => {
    const faults: ReadonlyArray<readonly [Input, string, Options?]> = [
      ['id,x\n1,"a\nb"\n\n1,c', 'line 5 repeats the key "1" of line 2'],
      ['id,x\n7,a\n007,b', 'line 3 repeats the key "7" of line 2', { types: new Map([['id', 'number']]) }],
      ['id,x\n1,a\n1,b\n1,a', 'line 4 repeats the key', { keys: ['id', 'x'] }],
      ['{"id":1}\n{"id":"1"}', 'line 2 repeats the key "1" of line 1'],
      ['id,x\n1,a\n ,b', 'line 3 has no key'],
      ['[{"id":1},\n{"id":null}]', 'line 2 has no key'],
      [`id\n${'é'.repeat(32_769)}`, 'the key on line 2 has more than 65536 bytes'],
      ['sku,x\n1,a\n2,id\n', 'the header has no such column. Line 1 has "sku", "x"'],
      ['# a, b, c, d\n# e\nID_1,x\n1,a\n2,b', 'did you mean "ID_1"? Line 3 has', { keys: ['id1'] }],
      ['#code,x\n1,a\n2,b', 'did you mean "#code"? Line 1 has', { keys: ['code'] }],
      ['{"Code":1}', 'did you mean "Code"?', { keys: ['cdoe'], skipMissingKeys: true }],
      ['id,x\n1,a', 'add --key', { keys: [] }],
      ['{"key":"a","value":"AA==","encoding":"base64"}', 'add --key', { keys: [] }],
      ['Id,ID\n1,2', '"id" may mean "Id", "ID"'],
      ['id,x,x\n1,2,3', 'has the column "x" twice'],
      ['id,x\n1,a,b', 'line 2 has 3 cells, but the file has 2 columns'],
      ['id,x,y\n1,a,b\n2,a', 'line 3 has 2 cells'],
      ['id,x\n1,a\n2,"b\n3,c', 'line 3 opens a quote that is never closed'],
      ['id,x\n1,"a"b\n2,"c"', 'line 2 has text after a closing quote'],
      ['"id"\t"x"\n"1"\t"cut', 'line 2 opens a quote that is never closed'],
      ['id\tx\n1\t"a" b\n2', 'With --quotes none, line 3 has one cell'],
      ['_key,x\na,1', 'leave out --row-numbers', { keys: [], rowNumbers: true }],
      ['_key,x\na,1', 'leave out --null-value', { keys: [], nullValues: ['NA'] }],
      ['{"id":1}\n{"id":2,}', 'the row on line 2 is not valid JSON'],
      ['[{"id":1},\n{"id":2}', 'the JSON is not closed after line 2'],
      ['[{"id":1},\n2]', 'line 2 has "2]"'],
      ['{"format":"bitacora-export","version":1}', 'bitacora import'],
      [Buffer.from('id\n\xc3\xa9\n\xe9\n', 'latin1'), 'line 3 is not UTF-8, unlike the text before it'],
      [Buffer.from('id\n\xe9\n\xc3\xa9\n', 'latin1'), 'line 3 is UTF-8, unlike the text before it'],
      [gzipSync('id\n1\n2\n').subarray(0, -6), 'the gzip file is damaged or cut off'],
      ['PK\x03\x04\x14\0', 'save the sheet as CSV'],
      ['// exported\n{"id":1}', 'line 1 has "// exported"'],
      ['', 'the file is empty'],
      [`{"id":1}\n{"id":"${'x'.repeat(17 * 1024 * 1024)}`, 'the row on line 2 has more than 16 MiB'],
    ];
    for (const [input, message, options] of faults) {
      it(`with: ${message}`, async () => {
        expect(await refusal(input, options)).to.include(message);
      });
    }

    it('if it changes after its check', async () => {
      const folder = mkdtempSync(join(tmpdir(), 'rows-'));
      try {
        const path = join(folder, 'rows.csv');
        writeFileSync(path, 'id\n1\n');
        const file = await checkRowFile(path, { keys: ['id'] });
        appendFileSync(path, '1\n');
        expect(String(await rowsIn(file).catch((error) => error))).to.include('the file changed while it was read');
      } finally {
        rmSync(folder, { recursive: true });
      }
    });
  });
});

describe('rows from a stream', () => {
  const { TMPDIR } = process.env;

  afterEach(() => {
    if (TMPDIR === undefined) delete process.env.TMPDIR;
    else process.env.TMPDIR = TMPDIR;
  });

  for (const folder of [tmpdir(), join(tmpdir(), 'bitacora-no-such-folder')]) {
    it(`are all read, few or many, ${folder === tmpdir() ? 'with' : 'without'} a temporary folder`, async () => {
      process.env.TMPDIR = folder;
      for (const count of [2, 60]) {
        const lines = Array.from({ length: count }, (_, id) => `{"id":${id},"text":"${'x'.repeat(100_000)}"}\n`);
        expect(await rowsIn(await checkRowFile(Readable.from(lines), { keys: ['id'] }))).to.have.length(count);
      }
    });
  }
});
