import { scanSync } from 'libpg-query';
import { unsupported } from '../sql-error.ts';
import { codePointsIn } from './names.ts';
import { routeOf } from './route.ts';
import { constantOf, treesOf } from './split.ts';

/**
 * Returns the query of an EXPLAIN, with spaces in place of the words before it, so that errors keep their positions.
 * Throws a `SqlError` for an option that asks for more than the plain text.
 */
export function explainedIn(text: string): string {
  const [tree, second] = treesOf(text);
  // `routeOf` throws the error for any other text.
  if (tree === undefined || second !== undefined || !('ExplainStmt' in tree.node)) return routeOf(text).text;
  const { options = [] } = tree.node.ExplainStmt;
  for (const option of options) {
    const { defname = '', arg } = 'DefElem' in option ? option.DefElem : {};
    const value =
      arg === undefined
        ? 'on'
        : 'String' in arg
          ? arg.String.sval
          : 'Integer' in arg
            ? (arg.Integer.ival ?? 0)
            : constantOf(arg);
    if (
      /^((verbose|costs) (on|true|1)|format text|(verbose|costs|analyze|buffers|timing) (off|false|0))$/i.test(
        `${defname} ${value}`,
      )
    ) {
      continue;
    }
    throw unsupported(`EXPLAIN with this use of ${defname.toUpperCase()}`, 'Write EXPLAIN and the query alone.');
  }
  const tokens = scanSync(text).tokens.filter((token) => !/^(--|\/\*)/.test(token.text));
  const last =
    options.length > 0 && tokens[1]!.text === '(' ? tokens.find((token) => token.text === ')') : tokens[options.length];
  const bytes = Buffer.from(text);
  return ' '.repeat(codePointsIn(bytes.subarray(0, last!.end))) + bytes.toString('utf8', last!.end);
}
