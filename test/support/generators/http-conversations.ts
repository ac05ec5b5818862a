// Generates what a client sends on one HTTP connection. All texts have one character for each byte.
import { encodeKeys } from '../../../src/cluster/lookup-calls.ts';
import { sha256 } from '../../../src/cluster/owner-calls.ts';
import { protocol } from '../../../src/cluster/protocol.ts';
import type { Random } from '../protocol/mutations.ts';

export interface Piece {
  readonly text: string;
  /** The client waits this many turns of the event loop after it has sent the piece. */
  readonly turns: number;
}

/** Only bodies name this key, so a record of it proves that a body has run as a request. */
export const keyInBodies = 'in-a-body';

const keys = ['a1', 'a2', 'b1', 'a%31', '%ff%20+', 'a%E2%82%AC'];
const lookUps = encodeKeys(['a1', 'a2', 'b1', 'none']);
const lookUpsTarget = `/rpc/cluster/look-ups?protocol=${protocol}&sha256=${sha256(lookUps)}`;
const oddTargets = [
  ...['/rpc', '/rpc?', '/rpc?key=', '/rpc/?key=a1', '/RPC?key=a1', '/rpc?key=%6', '/rpc?key=a1#f', '/rpc?key=aé'],
  ...['http://localhost/rpc?key=a1', '/health/live', '/nothing', '/rpc/query?count=true'],
];
const parameters = [
  ...['table=test', 'table=some', 'table=some', 'table=other', 'key=a2', 'value=7', 'ttlMs=1500', 'ttlMs=x'],
  ...['consistency=linearizable', 'consistency=local', 'fields=n', 'headers=true', 'unknown=1', ''],
];
const usualFields = [
  ...['Accept: */*', 'accept: text/plain', 'Accept: application/octet-stream', 'Accept-Encoding: gzip'],
  ...['Content-Type: application/json', 'content-type: text/css', 'Content-Type: application/x-www-form-urlencoded'],
  ...['If-Match: *', 'If-None-Match: *', 'If-Match: "0-1"', 'If-None-Match: W/"0-2", "0-3"', 'If-Match: nonsense'],
  ...['Cookie: a=b; c=d', 'Via: 1.1 proxy', 'X-Forwarded-Proto: https', 'X-Request-Id: 7', 'Connection: keep-alive'],
  `traceparent: 00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`,
  'Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAEAAEAA',
];
const oddFields = [
  ...['Origin: https://allowed.test', 'Origin: https://other.test', 'Origin: http://localhost', 'Origin: null'],
  ...['Sec-Fetch-Site: cross-site', 'Sec-Fetch-Site: same-origin', 'Sec-Fetch-Mode: navigate', 'Host: other.test'],
  ...['Connection: close', 'Connection: CLOSE', 'Connection: keep-alive, close', 'Proxy-Connection: close'],
  ...['Connection: closed', 'Connection:', 'Connection: close\t', 'Upgrade: websocket', 'Connection: upgrade'],
  ...['Content-Encoding: gzip', 'Content-Encoding: identity', 'Expect: 100-continue', 'Expect: more', 'TE: chunked'],
  ...['If-Match:', 'IF-MATCH:*', 'If-None-Match: \t* \t', 'Content-Type: text/é', 'Content-Type:', 'Authorization: x'],
  ...['__proto__: a', 'constructor: a', 'Idempotency-Key: 1', 'Bitacora-Position: nonsense'],
  `X-Long: ${'x'.repeat(17_000)}`,
  Array(1_001).fill('a:').join('\r\n'),
];
const malformedFields = [
  ...['nonsense', 'Accept : */*', ': a', 'X-A: a\0b', 'X-A: a\x7f', 'X-A: a\nX-B: b', 'X-A: a\rb', 'X-A: b\r\n c'],
  ...['X(A): b', 'Content-Length: -1', 'Content-Length: +1', 'Content-Length: 0x1', 'Content-Length: 1, 1'],
  ...['Content-Length:', 'Content-Length: 0\r\nContent-Length: 0', 'Content-Length: 1e0'],
];
const bodies = [
  ...['', 'v', '{"n":1,"secret":2}', '{"n":1}', '{"n":2}', '\xe2\x82\xac', '\xff\0', '\r\n\r\n', 'x'.repeat(1_024)],
];
const batches = [
  ...['{"keys":["a1"]}', '{"keys":["a1","b1","a2","a9"]}', ' { "keys" : [ "a2" , "a\xe2\x82\xac" ] }\n', '{"keys":[]}'],
  ...['{"keys":["a1",""]}', '{"keys":["a\\u0031"]}', '{"keys":["a\xff"]}', '{"keys":["a1",]}', '{"keys":["a1"]}}'],
  '{"writes":[{"key":"a2","value":"w"}],"keys":["a2"]}',
];
const queries = ['{"where":{"n":1}}', '{"count":true}', '{"where":{"n":{"$near":1}}}', ''];

/** `logins` are values of `Authorization`. The first one must have all rights. */
export function conversation(random: Random, logins: readonly string[]): Piece[] {
  const pieces: Piece[] = [];
  let unsent = '';
  const send = (length: number, turns: number): void => {
    pieces.push({ text: unsent.slice(0, length), turns });
    unsent = unsent.slice(length);
  };
  for (let left = random.below(8); left >= 0; left -= 1) {
    const { head, body } = request(random, logins);
    unsent += head + body;
    if (random.below(3) === 0) send(unsent.length - body.length, 2);
    while (random.below(5) === 0) send(random.below(unsent.length + 1), random.pick([1, 2, 8]));
    // The rest may share a piece with the next request. The rest of the last request is then never sent.
    if (random.below(8) > 0) send(unsent.length, random.pick([0, 1, 2, 8, 8, 8, 8, 8]));
  }
  return pieces;
}

function request(random: Random, logins: readonly string[]): { head: string; body: string } {
  const oneIn = (count: number): boolean => random.below(count) === 0;
  const method = random.pick(oneIn(20) ? ['HEAD', 'PATCH', 'OPTIONS', 'put'] : ['GET', 'GET', 'PUT', 'POST', 'DELETE']);
  let target = oneIn(15) ? random.pick(oddTargets) : `/rpc?key=${random.pick(keys)}`;
  const jsons = method === 'POST' && oneIn(2) ? random.pick([batches, batches, queries]) : undefined;
  if (jsons !== undefined) target = jsons === batches ? '/rpc/batch?' : '/rpc/query?';
  const isOfPeer = oneIn(8) && (method === 'GET' || jsons !== undefined);
  if (isOfPeer) target = method === 'GET' ? target.replace('/rpc?', '/rpc/cluster?') : lookUpsTarget;
  while (oneIn(5)) target += `&${random.pick(parameters)}`;
  const version = oneIn(20) ? random.pick(['1.0', '1.0', '1.0', '1.2', '1.1 ']) : '1.1';

  const fields: string[] = [];
  const add = (field: string): void => void fields.splice(random.below(fields.length + 1), 0, field);
  if (!oneIn(40)) add('Host: localhost');
  if (!oneIn(20)) add(`Authorization: ${oneIn(2) ? logins[0] : random.pick(logins)}`);
  while (oneIn(2)) add(random.pick(usualFields));
  while (oneIn(6)) add(random.pick(oddFields));
  if (oneIn(30)) add(random.pick(malformedFields));

  let body = '';
  if (method.startsWith('P') !== oneIn(15)) {
    const inner = `PUT /rpc?key=${keyInBodies}&value=1 HTTP/1.1\r\nHost: localhost\r\nAuthorization: ${logins[0]}\r\n\r\n`;
    body = oneIn(4) ? inner : isOfPeer ? `${lookUps}` : random.pick(jsons ?? bodies);
    if (oneIn(30)) body = body.padEnd(1_025);
    if (oneIn(15)) {
      add('Transfer-Encoding: chunked');
      body = `${body && `${body.length.toString(16)}\r\n${body}\r\n`}0\r\n\r\n`;
    } else {
      const [before, after] = oneIn(10) ? [random.pick(['', '\t', ' 00']), random.pick(['', ' ', '\t'])] : [' ', ''];
      add(`${random.pick(['Content-Length', 'content-length'])}:${before}${body.length}${after}`);
    }
  }
  if (fields.length > 0 && oneIn(20)) add(random.pick(fields));
  const line = `${oneIn(40) ? '\r\n' : ''}${method} ${target} HTTP/${version}`;
  return { head: [line, ...fields, '', ''].join('\r\n'), body };
}
