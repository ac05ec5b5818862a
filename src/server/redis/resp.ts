/** A reply as it is sent. */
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

/** An error as clients know it: the first word of the text is its kind. It is no `Error`, because a stack costs more than a command. */
export class ErrorReply {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** A message that is no reply to a command. Only clients with version 3 understand it. */
export class Push {
  readonly items: readonly Reply[];

  constructor(items: readonly Reply[]) {
    this.items = items;
  }
}

/** Items that version 3 sends two by two, each pair as an array. */
export class Pairs extends Array<Reply> {}

/** Strings have one character for each byte. */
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

/** The bytes of a reply, one character for each. */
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

/** Names and values in turn. `Array.flat` takes ten times as long. */
export function flat(map: ReadonlyMap<string, Reply>): Reply[] {
  const items: Reply[] = [];
  for (const [name, value] of map) items.push(name, value);
  return items;
}

/** About how many bytes a reply has. */
export function bytesIn(reply: Reply): number {
  if (typeof reply === 'string') return reply.length;
  if (reply instanceof Encoded) return reply.encoded.length;
  if (reply instanceof ErrorReply) return reply.text.length;
  const items: readonly Reply[] = reply instanceof Map ? flat(reply) : Array.isArray(reply) ? reply : [];
  return items.reduce<number>((sum, item) => sum + bytesIn(item), 0);
}
