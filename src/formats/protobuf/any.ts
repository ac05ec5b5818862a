import { attempt } from '../codec.ts';
import { type Protobuf, protobuf } from './library.ts';

/** Returns a message that a schema neither has nor imports, by its full name. */
export type FindMessage = (name: string) => Protobuf.Type | undefined;

/** The member in which the JSON of an `Any` has the bytes of a payload that cannot be decoded. */
const bytesName = '@bytes';
let keepsAllBytes = false;
let opaque: Protobuf.Type | undefined;

/** Whether a message of the namespace has a field of the type `Any`. */
export function hasAny(object: Protobuf.ReflectionObject): boolean {
  const isAny = ({ resolvedType }: Protobuf.Field): boolean => resolvedType?.fullName === '.google.protobuf.Any';
  if (object instanceof protobuf().Type && object.fieldsArray.some(isAny)) return true;
  return object instanceof protobuf().Namespace && object.nestedArray.some(hasAny);
}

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
