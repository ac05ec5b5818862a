import { BSON, type Db } from 'mongodb';
import type { Postgres } from '../test/support/debezium/postgres.ts';
import { httpAnswerEnd, type Server } from './byte-loop.ts';
import { execution, withStatements } from './postgres-wire.ts';
import { productIndexes } from './query-documents.ts';

export type Question =
  | { readonly kind: 'one'; readonly ean: number }
  | { readonly kind: 'top'; readonly category: string }
  | { readonly kind: 'scan'; readonly brand: string };

/** A database as `byteLoop` sees it. Requests are prepared bytes of its own protocol, so that no driver is measured. */
export interface Database extends Server {
  request(question: Question): Buffer;
}

export const topLimit = 20;
export const stockBelow = 5;
const scanLimit = 1_000;

function filterOf(question: Question): object {
  if (question.kind === 'one') return { ean: question.ean };
  if (question.kind === 'top') return { category: question.category };
  return { brand: question.brand, stock: { $lt: stockBelow } };
}

export function bitacoraAt(port: number, method: 'GET' | 'POST'): Database {
  const request = (question: Question): Buffer => {
    const where = filterOf(question);
    const rest = { one: { limit: 1 }, top: { sort: ['-price'], limit: topLimit }, scan: { limit: scanLimit } }[
      question.kind
    ];
    const parameters = Object.entries({ where: JSON.stringify(where), ...rest }).map(
      ([name, value]) => `${name}=${encodeURIComponent(String(value))}`,
    );
    const body = JSON.stringify({ where, ...rest });
    return Buffer.from(
      method === 'GET'
        ? `GET /rpc/query?${parameters.join('&')} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`
        : `POST /rpc/query HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    );
  };
  return { port, request, answerEnd: httpAnswerEnd };
}

const opMsg = 2013;
/** The header of a message, its flags and the kind of its section. */
const opMsgHeadBytes = 21;
const cursorMark = Buffer.from('\x03cursor\0');

export async function indexMongo(db: Db, port: number): Promise<Database> {
  const collection = db.collection('products');
  await collection.createIndexes(
    productIndexes.map((fields) => ({ key: Object.fromEntries(fields.map((field) => [field, 1])) })),
  );
  // Otherwise a checkpoint writes all of it during the measurement.
  await db.admin().command({ fsync: 1 });
  return {
    port,
    request(question) {
      const rest = {
        one: { limit: 1 },
        top: { sort: { price: -1 }, limit: topLimit },
        scan: { limit: scanLimit, batchSize: scanLimit },
      }[question.kind];
      const find = { find: 'products', filter: filterOf(question), ...rest, singleBatch: true, $db: db.databaseName };
      const message = Buffer.concat([Buffer.alloc(opMsgHeadBytes), BSON.serialize(find)]);
      message.writeInt32LE(message.length, 0);
      message.writeInt32LE(opMsg, 12);
      return message;
    },
    answerEnd(bytes, start, end) {
      const after = end - start < 4 ? end + 1 : start + bytes.readInt32LE(start);
      if (after > end) return -1;
      const first = start + opMsgHeadBytes + 4;
      if (cursorMark.every((byte, i) => bytes[first + i] === byte)) return after;
      throw new Error(`unexpected answer: ${bytes.toString('latin1', start, after)}`);
    },
  };
}

const statements: Readonly<Record<Question['kind'], string>> = {
  one: `SELECT doc FROM products WHERE (doc->'ean')::bigint = $1 LIMIT 1`,
  top: `SELECT doc FROM products WHERE doc->>'category' = $1 ORDER BY (doc->'price')::numeric DESC LIMIT ${topLimit}`,
  scan: `SELECT doc FROM products WHERE doc->>'brand' = $1 AND (doc->'stock')::numeric < ${stockBelow} LIMIT ${scanLimit}`,
};

export async function indexPostgres(postgres: Postgres): Promise<Database> {
  await postgres.sql(`
    CREATE INDEX ON products (((doc->'ean')::bigint));
    CREATE INDEX ON products ((doc->>'category'), ((doc->'price')::numeric));
    CREATE INDEX ON products USING gin ((doc->'tags'));
    VACUUM ANALYZE products; CHECKPOINT;`);
  return {
    ...withStatements(postgres, statements),
    request: ({ kind, ...rest }) => execution(kind, String(Object.values(rest)[0])),
  };
}
