/** One text for all spellings of a number: `1.50` and `15e-1` both give `15e-1`. */
export function exactNumber(text: string): string {
  const match = /^(-?)(\d+)(?:\.(\d+))?(?:e([+-]?\d+))?$/i.exec(text);
  if (match === null) throw new Error(`${text} is no number`);
  const [, sign, whole, fraction = '', exponent = '0'] = match;
  const digits = (whole + fraction).replace(/^0+/, '');
  const significant = digits.replace(/0+$/, '');
  if (significant === '') return '0';
  return `${sign}${significant}e${Number(exponent) - fraction.length + digits.length - significant.length}`;
}

/** A number that keeps all its digits, and that no text equals. */
export interface Exact {
  readonly $number: string;
}

export function exact(text: string): Exact {
  return { $number: exactNumber(text) };
}

/** Parses JSON, with an `Exact` for each number. */
export function parseExactly(json: string): unknown {
  const tokens = /"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g;
  return JSON.parse(json.replace(tokens, (token) => (token.startsWith('"') ? token : JSON.stringify(exact(token)))));
}
