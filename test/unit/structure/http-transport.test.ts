import { expect } from 'chai';
import { type SourceFile, sourceFiles, withoutComments } from './sources.ts';

const door = 'src/doors/http/';
const transport = `${door}transport/`;

/** The undocumented parts of node:http, which any version of Node.js may change. */
const privateParts = [
  /\b(_httpMessage|_header|_headerSent|_implicitHeader|_onPendingData|_storeHeader|_writeRaw|_http_\w+)\b/,
  /\b(httpAllowHalfOpen|useChunkedEncodingByDefault|chunkedEncoding|shouldKeepAlive|HTTPParser)\b/,
  /\bsocket\??\.parser\b/,
  /\b(new|extends) (\w+\.)?(IncomingMessage|ServerResponse)\b/,
];

/** Work below requests and responses. The rest of the door may only ask who the client is, and whether it has left. */
const rawSockets = [
  /\.socket\b(?!\.(remoteAddress|destroyed)\b)/,
  /(?<![\w-])socket\??\.(?!(remoteAddress|destroyed)\b)\w/,
  /\._[a-z]/,
  /\.emit\(/,
  /\bcreateServer\b/,
];

describe(transport, () => {
  const outside = sourceFiles('src').filter(({ path }) => !path.startsWith(transport));

  it('has every use of the private parts of node:http', () => {
    expect(usesIn(outside, privateParts)).to.deep.equal([]);
  });

  it('has all work of the HTTP door on raw sockets', () => {
    const restOfDoor = outside.filter(({ path }) => path.startsWith(door));
    expect(usesIn(restOfDoor, rawSockets)).to.deep.equal([]);
  });
});

function usesIn(files: readonly SourceFile[], patterns: readonly RegExp[]): string[] {
  return files.flatMap(({ path, text }) =>
    withoutComments(text)
      .split('\n')
      .filter((line) => patterns.some((pattern) => pattern.test(line)))
      .map((line) => `${path}: ${line.trim()}`),
  );
}
