/** A reply that is already encoded for sending. */
export class Encoded {
  readonly encoded: string;

  constructor(encoded: string) {
    this.encoded = encoded;
  }
}

/** A short text that is not data, such as OK. */
export class Status extends Encoded {
  readonly text: string;

  constructor(text: string) {
    super(`+${text}\r\n`);
    this.text = text;
  }
}

/**
 * An error reply. The first word of its text is the error code, such as ERR. The class does not extend `Error`, because
 * creating an `Error` captures a stack trace, which takes longer than running a whole command.
 */
export class ErrorReply {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** A message that is not the reply to a command. Only clients of RESP3 understand it. */
export class Push {
  readonly items: readonly Reply[];

  constructor(items: readonly Reply[]) {
    this.items = items;
  }
}

/**
 * A list of pairs, stored flat as name, value, name, value. RESP2 sends the flat list, and RESP3 sends each pair as an
 * array of its own.
 */
export class Pairs extends Array<Reply> {}

/** The reply to a command. Its strings have one character for each byte. */
export type Reply =
  | null
  | number
  | bigint
  | string
  | Encoded
  | ErrorReply
  | Push
  | readonly Reply[]
  | ReadonlyMap<string, Reply>;

export type Version = 2 | 3;

/** Encodes a reply as a string with one character for each byte. */
export function encodeReply(reply: Reply, version: Version): string {
  if (typeof reply === 'string') return `$${reply.length}\r\n${reply}\r\n`;
  if (reply === null) return version === 2 ? '$-1\r\n' : '_\r\n';
  if (typeof reply === 'number' || typeof reply === 'bigint') return `:${reply}\r\n`;
  if (reply instanceof Encoded) return reply.encoded;
  if (reply instanceof ErrorReply) return `-${Buffer.from(reply.text.replace(/[\r\n]+/g, ' ')).toString('latin1')}\r\n`;
  const encode = (each: Reply): string => encodeReply(each, version);
  if (reply instanceof Map) {
    const head = version === 2 ? `*${2 * reply.size}` : `%${reply.size}`;
    return `${head}\r\n${flat(reply).map(encode).join('')}`;
  }
  if (reply instanceof Pairs && version === 3) {
    const pairs = Array.from({ length: reply.length / 2 }, (_, i) => [reply[2 * i]!, reply[2 * i + 1]!]);
    return encode(pairs);
  }
  const [type, items] = reply instanceof Push ? ['>', reply.items] : ['*', reply as readonly Reply[]];
  return `${type}${items.length}\r\n${items.map(encode).join('')}`;
}

/** Returns the map's entries as one flat list: name, value, name, value. `Array.flat` would take ten times as long. */
export function flat(map: ReadonlyMap<string, Reply>): Reply[] {
  const items: Reply[] = [];
  for (const [name, value] of map) items.push(name, value);
  return items;
}

/** Estimates the size of a reply in bytes. */
export function bytesIn(reply: Reply): number {
  if (typeof reply === 'string') return reply.length;
  if (reply instanceof Encoded) return reply.encoded.length;
  if (reply instanceof ErrorReply) return reply.text.length;
  const items: readonly Reply[] = reply instanceof Map ? flat(reply) : Array.isArray(reply) ? reply : [];
  return items.reduce<number>((sum, item) => sum + bytesIn(item), 0);
}
