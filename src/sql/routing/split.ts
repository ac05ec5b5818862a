import { hasSqlDetails, type Node, parseSync, scanSync, type TransactionStmt, type VariableSetStmt } from 'libpg-query';
import { withCommas } from '../../runtime/with-commas.ts';
import type { Command, Excerpt, Parsed, TransactionModes } from '../command.ts';
import { SqlError, unsupported } from '../sql-error.ts';
import { copyOf } from './copy-out.ts';
import { codePointsIn, quoted } from './names.ts';

const statementsMax = 1_000;
/** These are bits of `DeclareCursorStmt.options`. */
const cursorOptions = { binary: 0x1, scroll: 0x2, hold: 0x20 };
const writes = /^(Insert|Update|Delete|Merge|Truncate|Create|Alter|Drop|Rename|Index|View|Grant|Comment|Refresh)/;
/**
 * Matches the statements that control a session, such as SET or FETCH. Only some forms of them work, and only over
 * PostgreSQL's protocol.
 */
const sessionKinds = /^(Variable|Transaction|ClosePortal|Deallocate|Unlisten|Discard|Fetch|DeclareCursor)/;

export interface Tree extends Excerpt {
  /** The statement's tree. Its locations are byte offsets in the whole text. */
  readonly node: Node;
}

/** Parses a text with PostgreSQL's own parser. Throws a `SqlError`. */
export function treesOf(text: string): Tree[] {
  if (text.includes('\0')) throw new SqlError({ state: '22021', message: 'A statement cannot have a zero byte.' });
  const statements = parse(text);
  if (statements.length > statementsMax) {
    throw new SqlError({ state: '54000', message: `A text may have ${withCommas(statementsMax)} statements.` });
  }
  const bytes = Buffer.from(text);
  let counted = 0;
  let offset = 0;
  return statements.map(({ stmt, stmt_location: start = 0, stmt_len: length }) => {
    offset += codePointsIn(bytes.subarray(counted, start));
    counted = start;
    return { node: stmt!, text: bytes.toString('utf8', start, length ? start + length : undefined), offset };
  });
}

function parse(text: string) {
  try {
    return text === '' ? [] : (parseSync(text).stmts ?? []);
  } catch (error) {
    if (!hasSqlDetails(error)) throw error;
    if (error.message.startsWith('stack depth')) throw tooDeep();
    throw new SqlError({ state: '42601', message: error.message, position: error.sqlDetails!.cursorPosition + 1 });
  }
}

export function tooDeep(): SqlError {
  return new SqlError({ state: '54001', message: 'The statement is nested too deeply.', hint: 'Simplify it.' });
}

export function readOnly(what: string): SqlError {
  return new SqlError({
    state: '25006',
    message: `${what} is refused, because SQL only reads here.`,
    hint: 'To change rows, write to the topic, or use PUT /rpc or "bitacora set". For an intermediate result, use WITH.',
  });
}

/** Returns the refusal for a statement that no door can run. */
export function refusalOf({ node, text }: Tree): SqlError {
  const [kind = ''] = Object.keys(node);
  const word = /^(Insert|Update|Delete|Merge)/.exec(kind)?.[0] ?? /^[a-z]+/i.exec(text)?.[0] ?? 'This statement';
  const isWrite = writes.test(kind) || ('CopyStmt' in node && node.CopyStmt.is_from);
  if (isWrite) return readOnly(word.toUpperCase());
  if ('CopyStmt' in node) return unsupported('COPY outside the SQL port', 'Send the SELECT alone, and ask for CSV.');
  const limit = sessionKinds.test(kind) ? ' in this form or place' : '';
  return unsupported(`${word.toUpperCase()}${limit}`, 'Send a SELECT.');
}

export function parsedOf(tree: Tree): Parsed {
  const { text, offset } = tree;
  try {
    return { text, offset, ...(commandOf(tree) ?? { kind: 'refused', fault: refusalOf(tree).fault }) };
  } catch (error) {
    if (!(error instanceof SqlError)) throw error;
    return { text, offset, kind: 'refused', fault: error.fault };
  }
}

function commandOf({ node, text, offset }: Tree): Command | undefined {
  if ('SelectStmt' in node) return { kind: 'query' };
  if ('ExplainStmt' in node) return { kind: 'query', isExplain: true };
  if ('CopyStmt' in node && !node.CopyStmt.is_from) return copyOf(node.CopyStmt, { text, offset });
  if ('VariableShowStmt' in node) return { kind: 'show', name: node.VariableShowStmt.name!.toLowerCase() };
  if ('VariableSetStmt' in node) return setOf(node.VariableSetStmt);
  if ('TransactionStmt' in node) return transactionOf(node.TransactionStmt);
  if ('ClosePortalStmt' in node) return { kind: 'close', name: node.ClosePortalStmt.portalname };
  if ('DeallocateStmt' in node) return { kind: 'deallocate', name: node.DeallocateStmt.name };
  if ('UnlistenStmt' in node) return { kind: 'unlisten' };
  if ('DiscardStmt' in node) return { kind: 'discard', target: lastWord(node.DiscardStmt.target!) };
  if ('FetchStmt' in node) {
    const { ismove, portalname, direction, howMany = 0 } = node.FetchStmt;
    const count = Number(howMany) >= 2 ** 31 - 1 ? Number.POSITIVE_INFINITY : Number(howMany);
    return { kind: ismove ? 'move' : 'fetch', name: portalname!, direction: lastWord(direction!), count };
  }
  if (!('DeclareCursorStmt' in node)) return undefined;
  const { portalname, options = 0 } = node.DeclareCursorStmt;
  const { end } = scanSync(text).tokens.find((token) => token.text.toLowerCase() === 'for')!;
  const bytes = Buffer.from(text);
  return {
    kind: 'declare',
    name: portalname!,
    query: { text: bytes.toString('utf8', end), offset: offset + codePointsIn(bytes.subarray(0, end)) },
    isBinary: (options & cursorOptions.binary) !== 0,
    isScroll: (options & cursorOptions.scroll) !== 0,
    isHeld: (options & cursorOptions.hold) !== 0,
  };
}

/** Returns the last word of a constant in lower case, such as `all` for `DISCARD_ALL`. */
function lastWord<Word extends string>(constant: string): Word {
  return constant.slice(constant.lastIndexOf('_') + 1).toLowerCase() as Word;
}

function setOf({
  kind,
  name: written = '',
  args = [],
  is_local: isLocal = false,
}: VariableSetStmt): Command | undefined {
  const name = written.toLowerCase();
  if (kind === 'VAR_RESET_ALL') return { kind: 'resetAll' };
  if (kind === 'VAR_RESET' || kind === 'VAR_SET_DEFAULT') return { kind: 'set', name, value: undefined, isLocal };
  if (name === 'transaction') return { kind: 'setTransaction', modes: modesOf(args) };
  if (name === 'session characteristics') return { kind: 'setSessionTransactions', modes: modesOf(args) };
  const values = args.map((arg) => constantOf(arg) ?? zoneIntervalOf(arg));
  if (kind !== 'VAR_SET_VALUE' || values.includes(undefined)) return undefined;
  const item = (value = ''): string => (name !== 'search_path' || /^[a-z_]+$/.test(value) ? value : quoted(value));
  return { kind: 'set', name, value: values.map((value) => item(value)).join(', '), isLocal };
}

/**
 * Parses the value of `SET TIME ZONE INTERVAL '+01:00' HOUR TO MINUTE`, which Sequelize sends on connecting. No other
 * SET accepts a cast.
 */
function zoneIntervalOf(node: Node): string | undefined {
  const text = 'TypeCast' in node ? constantOf(node.TypeCast.arg!) : undefined;
  return /^[+-]?\d+:\d+$/.test(text ?? '') ? `interval '${text}'` : undefined;
}

function transactionOf({
  kind,
  options = [],
  savepoint_name: name = '',
  chain = false,
}: TransactionStmt): Command | undefined {
  switch (kind) {
    case 'TRANS_STMT_BEGIN':
    case 'TRANS_STMT_START':
      return { kind: 'begin', modes: modesOf(options) };
    case 'TRANS_STMT_COMMIT':
    case 'TRANS_STMT_ROLLBACK':
      return { kind: lastWord<'commit' | 'rollback'>(kind), isChained: chain };
    case 'TRANS_STMT_SAVEPOINT':
    case 'TRANS_STMT_RELEASE':
      return { kind: lastWord<'savepoint' | 'release'>(kind), name };
    case 'TRANS_STMT_ROLLBACK_TO':
      return { kind: 'rollbackTo', name };
    default:
      return undefined;
  }
}

function modesOf(options: readonly Node[]): TransactionModes {
  const given = new Map(
    options.flatMap((each) => ('DefElem' in each ? [[each.DefElem.defname, constantOf(each.DefElem.arg!)]] : [])),
  );
  const readOnlyFlag = given.get('transaction_read_only');
  const isReadOnly = readOnlyFlag === undefined ? undefined : readOnlyFlag === '1';
  return { isolation: given.get('transaction_isolation'), isReadOnly };
}

/** Returns the text of a constant, or undefined if the node is something else. */
export function constantOf(node: Node): string | undefined {
  if (!('A_Const' in node)) return undefined;
  const { sval, ival, fval } = node.A_Const;
  return sval ? (sval.sval ?? '') : ival ? String(ival.ival ?? 0) : fval?.fval;
}
