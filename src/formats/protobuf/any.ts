import { attempt, parseJson } from '../codec.ts';
import { type Protobuf, protobuf, protojson } from './library.ts';

/** Returns a message that a schema neither has nor imports, by its full name. */
export type FindMessage = (name: string) => Protobuf.Type | undefined;

/** The member in which the JSON of an `Any` has the bytes of a payload that cannot be decoded. */
const bytesName = '@bytes';
let keepsAllBytes = false;
let opaque: Protobuf.Type | undefined;

/**
 * Lets each `Any` of the root hold any type. ProtoJSON asks the root for the type of a payload, and would fail the
 * whole message without it. It now gets the type from `findOther`, or else one that keeps the payload's bytes.
 */
export function openAny(root: Protobuf.Root, findOther: FindMessage | undefined): void {
  const own = root.lookupType.bind(root);
  root.lookupType = (name) =>
    (keepsAllBytes ? undefined : (attempt(() => own(name)) ?? findOther?.(String(name)))) ?? opaqueType();
}

/** Returns the ProtoJSON value of a message. If a payload does not fit its type, all payloads are shown as bytes. */
export function withPayloads(toJson: () => unknown): unknown {
  try {
    return toJson();
  } catch {
    keepsAllBytes = true;
    return toJson();
  } finally {
    keepsAllBytes = false;
  }
}

/** Whether each `Any` in a decoded message keeps its payload on the way to JSON and back. */
export function keepsPayloads(type: Protobuf.Type, message: Protobuf.Message): boolean {
  if (type.fullName === '.google.protobuf.Any') return keepsPayload(type, message);
  return type.fieldsArray.every(({ name, resolvedType: inner, repeated, map }) => {
    if (!(inner instanceof protobuf().Type) || !Object.hasOwn(message, name)) return true;
    const value = Reflect.get(message, name) as Protobuf.Message;
    return (repeated || map ? Object.values(value) : [value]).every((each) => keepsPayloads(inner, each));
  });
}

function keepsPayload(any: Protobuf.Type, message: Protobuf.Message): boolean {
  const payloadOf = (each: object): Buffer => Buffer.from((each as { value?: Uint8Array }).value ?? []);
  const json = protojson().toJson(any, message) as { '@type'?: string };
  const written = payloadOf(protojson().fromJson(any, parseJson(JSON.stringify(json))));
  if (written.equals(payloadOf(message))) return true;
  if (json['@type'] === undefined) return false;
  // The producer may have written the same fields in another order.
  const type = payloadType(any, json['@type']);
  const reader = Object.assign(protobuf().Reader.create(payloadOf(message)), { discardUnknown: false });
  return written.equals(type.encode(type.decode(reader)).finish());
}

export function payloadType(any: Protobuf.Type, url: string): Protobuf.Type {
  return any.root.lookupType(url.slice(url.lastIndexOf('/') + 1));
}

/** Returns a message whose only field is all of its bytes. */
function opaqueType(): Protobuf.Type {
  if (opaque !== undefined) return opaque;
  const source = `syntax = "proto3"; message UnknownType { bytes raw = 1 [json_name = "${bytesName}"]; }`;
  const type = protobuf().parse(source).root.resolveAll().lookupType('UnknownType');
  opaque = Object.assign(type, {
    decode: (raw: Uint8Array) => ({ raw }),
    encode: ({ raw = Buffer.alloc(0) }: { raw?: Uint8Array }) => ({ finish: () => raw }),
  });
  return opaque;
}
