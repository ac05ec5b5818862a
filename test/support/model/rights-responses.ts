import type { Doors, Query, Request } from './doors.ts';

/** These members are positions or times, which the law leaves out. */
const outsideTheLaw = new Set([
  'partition',
  'offset',
  'position',
  'id',
  'timestamp',
  'timestampMs',
  'expiresAt',
  'expiresAtMs',
  'lagMs',
  'ageMs',
  'lastSeen',
]);
const pagesMax = 30;

export interface Response {
  readonly status: number;
  /** The names of the headers. Their values are positions and times, or repeat the body. */
  readonly headers: string;
  readonly body: {
    readonly entries?: readonly { readonly key: string }[];
    readonly after?: string;
    readonly afterEncoding?: 'base64';
    readonly [member: string]: unknown;
  };
}

/** Returns what a client got as text, without what the law leaves out. */
export function comparable(result: unknown, topic: string): string {
  const json = JSON.stringify(result ?? null, (name, value) => {
    if (value?.type === 'Buffer') return Buffer.from(value.data).toString('latin1');
    if (value instanceof Error) return `${(value as { code?: string }).code ?? ''} ${value.message}`;
    if (name === 'positions') return Object.keys(value ?? {});
    if (name === 'topicId') return 'TOPIC';
    if (name === 'after' && typeof value === 'string') return withoutTopicId(value);
    return outsideTheLaw.has(name) ? '*' : value;
  });
  return json
    .replaceAll(topic, 'TABLE')
    .replace(/127\.0\.0\.1:\d+/g, 'NODE')
    .replace(/offset \d+ of partition \d+/g, 'POSITION');
}

/** Masks the topic id in a query's cursor, since the two tables have different topics. */
export function withoutTopicId(cursor: string): string {
  return cursor.replace(/^(1\.[ad]*\.\d{4,5}\.)([\w-]{40,})$/, (_, head: string, place: string) => {
    return `${head}${Buffer.from(place, 'base64url').subarray(0, -22).toString('base64url')}.TOPIC`;
  });
}

export async function respond(doors: Doors, method: string, path: string, request: Request = {}): Promise<Response> {
  const answer = await doors.http(method, path, request);
  const isJson = answer.headers['content-type']?.includes('json') && answer.text !== '';
  const headers = Object.keys(answer.headers).sort().join(' ');
  return { status: answer.status, headers, body: isJson ? answer.json() : { text: answer.text } };
}

/** Returns each page of a scan or a query. */
export async function pages(doors: Doors, path: string, query: Query): Promise<Response[]> {
  const all = [await respond(doors, 'GET', path, { query })];
  for (let { body } = all[0]!; body.after !== undefined && all.length < pagesMax; { body } = all.at(-1)!) {
    const after = Buffer.from(body.after, body.afterEncoding);
    all.push(await respond(doors, 'GET', path, { query: { ...query, after } }));
  }
  return all;
}

/** Returns the keys of each page of Redis' SCAN. A cursor is a position. */
export async function redisPages({ redis }: Doors, ...options: (string | Buffer)[]): Promise<Buffer[][]> {
  const all: Buffer[][] = [];
  let cursor = '0';
  do {
    const [next, keys] = (await redis.callBuffer('SCAN', cursor, ...options)) as [Buffer, Buffer[]];
    all.push(keys);
    cursor = next.toString();
  } while (cursor !== '0' && all.length < pagesMax);
  return all;
}

/** Shows where two texts begin to differ. */
export function difference(one: string, other: string, names = ['few foreign rows', 'many foreign rows']): string {
  let at = 0;
  while (one[at] === other[at]) at += 1;
  const around = (text: string): string => `${at > 80 ? '…' : ''}${text.slice(Math.max(0, at - 80), at + 160)}`;
  return `  ${names[0]}: ${around(one)}\n  ${names[1]}: ${around(other)}`;
}
