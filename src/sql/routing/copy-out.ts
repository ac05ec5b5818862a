// Reads a COPY … TO STDOUT as a query and the form of its output. The checks give PostgreSQL's SQLSTATEs.
import { type CopyStmt, type Node, scanSync } from 'libpg-query';
import type { Command, CopyForm, Excerpt } from '../command.ts';
import { SqlError, unsupported } from '../sql-error.ts';
import { codePointsIn, quoted } from './names.ts';

type Copy = Extract<Command, { kind: 'copy' }>;

const csvOptions = ['quote', 'escape', 'force_quote'];
const textOptions = ['delimiter', 'null'];
const knownOptions = new Set(['format', 'header', 'encoding', ...textOptions, ...csvOptions]);
/** PostgreSQL has these options too, but only for COPY FROM or for JSON. */
const foreignOptions = /^(freeze|default|force_\w+|on_error|reject_limit|log_verbosity)$/;

/** Throws a `SqlError` if the statement cannot be honoured. */
export function copyOf(copy: CopyStmt, excerpt: Excerpt): Copy {
  if (copy.filename !== undefined) {
    throw unsupported('COPY to a file or a program', "Write TO STDOUT, or use psql's \\copy.");
  }
  return { kind: 'copy', form: formOf(copy.options ?? []), query: queryOf(copy, excerpt) };
}

function queryOf({ relation, attlist = [] }: CopyStmt, { text, offset }: Excerpt): Copy['query'] {
  const tokens = scanSync(text).tokens.filter((token) => !/^(--|\/\*)/.test(token.text));
  const bytes = Buffer.from(text);
  if (relation === undefined) {
    const parameter = tokens.find((token) => /^\$\d/.test(token.text));
    if (parameter !== undefined) throw fault('42P02', `there is no parameter ${parameter.text}`);
    const { end } = tokens[1]!;
    let depth = 0;
    const closing = tokens.find((token) => (token.text === '(' ? !++depth : token.text === ')' && --depth === 0))!;
    return { text: bytes.toString('utf8', end, closing.start), offset: offset + codePointsIn(bytes.subarray(0, end)) };
  }
  // The table's name is taken as it is written, because the parser cuts long names.
  const first = tokens[1]!.text.toLowerCase() === 'binary' ? 2 : 1;
  let last = first;
  while (tokens[last + 1]!.text === '.') last += 2;
  const table = bytes.toString('utf8', tokens[first]!.start, tokens[last]!.end);
  // Without the alias, a column that is missing and has the table's name would mean the whole row.
  return { text: `select ${namesOf(attlist).map(quoted).join() || '*'} from ${table} "copied row"`, offset: undefined };
}

function formOf(options: readonly Node[]): CopyForm {
  const given = new Map<string, Node | undefined>();
  for (const { defname: name = '', arg } of options.flatMap((each) => ('DefElem' in each ? [each.DefElem] : []))) {
    if (given.has(name)) throw fault('42601', 'conflicting or redundant options');
    if (!knownOptions.has(name)) {
      const hint = `The options are ${[...knownOptions].join(', ')}.`;
      if (foreignOptions.test(name)) throw unsupported(`The option ${name} of COPY TO`, hint);
      throw new SqlError({ state: '42601', message: `option "${name}" not recognized`, hint });
    }
    given.set(name, arg);
  }
  const option = (name: string, otherwise: string): string => {
    const text = given.has(name) ? textOf(given.get(name)) : otherwise;
    if (text === undefined) throw fault('42601', `${name} requires a parameter`);
    return text;
  };
  const format = option('format', 'text');
  if (format === 'json') throw unsupported('COPY in JSON', 'Select row_to_json() of the rows.');
  if (format !== 'text' && format !== 'csv' && format !== 'binary') {
    throw fault('22023', `COPY format "${format}" not recognized`);
  }
  const encoding = option('encoding', 'utf8');
  if (!/^(utf8|unicode)$/i.test(encoding.replace(/[\W_]/g, ''))) {
    throw unsupported(`The encoding "${encoding}"`, 'Leave the option out to get UTF8.');
  }
  const isCsv = format === 'csv';
  const header = given.has('header') ? (textOf(given.get('header')) ?? 'true').toLowerCase() : 'false';
  if (header === 'match') throw fault('0A000', 'cannot use "match" with HEADER in COPY TO');
  if (!/^(true|false|on|off|0|1)$/.test(header)) throw fault('42601', 'header requires a Boolean value');
  const quote = option('quote', '"');
  const form: CopyForm = {
    format,
    hasHeader: /^(true|on|1)$/.test(header),
    delimiter: option('delimiter', isCsv ? ',' : '\t'),
    null: option('null', isCsv ? '' : '\\N'),
    quote,
    escape: option('escape', quote),
    quotedColumns: given.has('force_quote') ? columnsOf(given.get('force_quote')) : [],
  };
  for (const name of given.keys()) {
    if (format === 'binary' && textOptions.includes(name)) {
      throw fault('42601', `cannot specify ${name.toUpperCase()} in BINARY mode`);
    }
    if (!isCsv && csvOptions.includes(name)) throw fault('0A000', `COPY ${name.toUpperCase()} requires CSV mode`);
  }
  checkForm(form);
  return form;
}

/** Throws if a reader could not tell the values of the output apart. */
function checkForm(form: CopyForm): void {
  const { format, delimiter, quote } = form;
  if (format === 'binary' && form.hasHeader) throw fault('0A000', 'cannot specify HEADER in BINARY mode');
  for (const name of ['delimiter', 'quote', 'escape'] as const) {
    if (Buffer.byteLength(form[name]) !== 1) throw fault('0A000', `COPY ${name} must be a single one-byte character`);
  }
  if (/[\r\n]/.test(delimiter + form.null)) {
    throw fault('22023', 'COPY delimiter and null representation cannot use newline or carriage return');
  }
  if (format === 'csv' ? delimiter === quote : /[\\.a-z\d]/.test(delimiter)) {
    throw fault('22023', `COPY delimiter cannot be "${delimiter}"`);
  }
  if (form.null.includes(delimiter) || (format === 'csv' && form.null.includes(quote))) {
    throw fault('22023', 'COPY delimiter and quote must not appear in the NULL specification');
  }
}

function columnsOf(arg: Node | undefined): CopyForm['quotedColumns'] {
  if (arg !== undefined && 'A_Star' in arg) return 'all';
  if (arg !== undefined && 'List' in arg) return namesOf(arg.List.items ?? []);
  throw fault('22023', 'argument to option "force_quote" must be a list of column names');
}

function namesOf(nodes: readonly Node[]): string[] {
  const names = new Set<string>();
  for (const name of nodes.map((node) => textOf(node) ?? '')) {
    if (names.has(name)) throw fault('42701', `column "${name}" specified more than once`);
    names.add(name);
  }
  return [...names];
}

function textOf(node: Node | undefined): string | undefined {
  if (node === undefined) return undefined;
  if ('String' in node) return node.String.sval ?? '';
  if ('Integer' in node) return String(node.Integer.ival ?? 0);
  if ('Boolean' in node) return String(node.Boolean.boolval ?? false);
  return 'Float' in node ? node.Float.fval : 'A_Star' in node ? '*' : '()';
}

function fault(state: string, message: string): SqlError {
  return new SqlError({ state, message });
}
