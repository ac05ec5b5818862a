// Decodes and encodes messages over several turns of the event loop. A request may have tens of thousands of parts, and
// handling it in one turn, as `Message.decode` and `Message.encode` do, would block other clients.
import { type Field, type Fields, includesVersion, type Message, struct } from '../../kafka/protocol/schema.ts';
import { WireReader, WireWriter } from '../../kafka/protocol/wire.ts';
import { paced } from '../../runtime/turns.ts';

type Codec = ReturnType<Field<unknown>['codec']>;
type Value = Record<string, unknown>;

/** The wire layout of a structure in one version of its message. */
interface Layout {
  readonly isFlexible: boolean;
  /**
   * The untagged fields of this version, in wire order. For an array of structures, `element` is the layout of one
   * structure.
   */
  readonly placed: readonly { name: string; preset: unknown; codec: Codec; element: Layout | undefined }[];
  /**
   * The codec for the fields that are not in `placed`. It handles the tagged fields, and supplies defaults for the
   * fields that this version lacks.
   */
  readonly rest: Codec;
}

/** Caches the layouts by the name and version of their message. */
const layouts = new Map<string, Layout>();

/** Decodes a request over several turns of the event loop. Rejects with a `WireError` if the request is malformed. */
export function decodeInTurns(request: Message, body: Buffer, version: number): Promise<unknown> {
  return inTurns(decode(layoutOfMessage(request, version), new WireReader(body)));
}

/**
 * Encodes the value over several turns of the event loop. Returns a message whose `encode` only writes the finished
 * bytes.
 */
export async function encodedInTurns(message: Message, value: unknown, version: number): Promise<Message> {
  const writer = new WireWriter();
  await inTurns(encode(layoutOfMessage(message, version), writer, value as Value));
  const parts = writer.finishParts();
  return {
    ...message,
    encode: (frame) => {
      for (const part of parts) frame.sharedBytes(part);
    },
  };
}

async function inTurns<Result>(steps: Generator<void, Result>): Promise<Result> {
  const pace = paced();
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done) return step.value;
    const turn = pace();
    if (turn !== undefined) await turn;
  }
}

function* decode({ isFlexible, placed, rest }: Layout, reader: WireReader): Generator<void, Value> {
  const value: Value = {};
  for (const { name, codec, element } of placed) {
    const { at } = reader;
    const length = element === undefined ? 0 : isFlexible ? reader.uvarint() - 1 : reader.int32();
    if (length <= 0) {
      reader.at = at;
      value[name] = codec.decode(reader);
      continue;
    }
    reader.expectElements(length);
    const elements: Value[] = [];
    while (elements.length < length) elements.push(yield* decode(element!, reader));
    value[name] = elements;
  }
  yield;
  return Object.assign(value, rest.decode(reader));
}

function* encode({ isFlexible, placed, rest }: Layout, writer: WireWriter, value: Value): Generator<void, void> {
  for (const { name, preset, codec, element } of placed) {
    const part = value[name] === undefined ? preset : value[name];
    if (element === undefined || !Array.isArray(part)) {
      codec.encode(writer, part);
      continue;
    }
    if (isFlexible) writer.uvarint(part.length + 1);
    else writer.int32(part.length);
    for (const each of part) yield* encode(element, writer, each);
  }
  rest.encode(writer, value);
  yield;
}

function layoutOfMessage({ name, fields, flexible }: Message, version: number): Layout {
  const key = `${name} ${version}`;
  if (!layouts.has(key)) layouts.set(key, layoutOf(fields, version, includesVersion(flexible, version)));
  return layouts.get(key)!;
}

function layoutOf(fields: Fields, version: number, isFlexible: boolean): Layout {
  const isPlaced = ({ tag, versions }: Field<unknown>): boolean =>
    tag === undefined && includesVersion(versions, version);
  const all = Object.entries(fields);
  const placed = all
    .filter(([, field]) => isPlaced(field))
    .map(([name, field]) => ({
      name,
      preset: field.default,
      codec: field.codec(version, isFlexible),
      element: field.type === '[]struct' ? layoutOf(field.fields!, version, isFlexible) : undefined,
    }));
  const others = Object.fromEntries(all.filter(([, field]) => !isPlaced(field)));
  return { isFlexible, placed, rest: struct(others)('0+').codec(version, isFlexible) as Codec };
}
