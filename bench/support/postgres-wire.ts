import type { Server } from './byte-loop.ts';

/** A message of PostgreSQL's protocol. The first one of a connection has no type. */
function message(type: string, body: string): string {
  return type + int32(body.length + 4) + body;
}

function int32(number: number): string {
  return String.fromCharCode(number >>> 24, (number >>> 16) & 0xff, (number >>> 8) & 0xff, number & 0xff);
}

/** Each connection prepares `statements` under their names. */
export function withStatements(port: number, statements: Readonly<Record<string, string>>, user = 'postgres'): Server {
  const prepare = Object.entries(statements).map(([name, sql]) => message('P', `${name}\0${sql}\0\0\0`));
  const startup = message('', `${int32(3 << 16)}user\0${user}\0database\0postgres\0\0`);
  const greeting = {
    bytes: Buffer.from(startup + prepare.join('') + message('S', ''), 'latin1'),
    isAnswered: (received: string) => received.endsWith(message('1', '') + message('Z', 'I')),
  };
  return {
    port,
    greeting,
    answerEnd(bytes, start, end) {
      for (let at = start; at + 5 <= end; ) {
        const type = String.fromCharCode(bytes[at]!);
        at += 1 + bytes.readInt32BE(at + 1);
        if (type === 'E') throw new Error(`unexpected answer: ${bytes.toString('latin1', start, end)}`);
        if (type === 'Z' && at <= end) return at;
      }
      return -1;
    },
  };
}

/**
 * The request that runs a prepared statement with its one parameter, and then those in `later`, which have none, in one
 * transaction.
 */
export function execution(statement: string, value: string, ...later: string[]): Buffer {
  const run = (name: string, parameters: string): string =>
    message('B', `\0${name}\0\0\0${parameters}\0\0`) + message('E', `\0${int32(0)}`);
  const runs = [run(statement, `\0\x01${int32(value.length)}${value}`), ...later.map((name) => run(name, '\0\0'))];
  return Buffer.from(runs.join('') + message('S', ''), 'latin1');
}
