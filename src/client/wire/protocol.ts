import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Schema, Type } from 'avsc';
import { SchemaRefusedError } from '../../formats/avro/bounds.ts';
import { CheckedType } from '../../formats/avro/checked-type.ts';
import { onDemand, packageOnDemand } from '../../runtime/on-demand.ts';
import { packageFile } from '../../runtime/package-file.ts';

export interface MessageTypes {
  readonly name: string;
  /** The Avro record type that has one field for each parameter of the message. */
  readonly requestType: Type;
  readonly responseType: Type;
  /** A union of string and the errors that the message declares. */
  readonly errorType: Type;
  readonly oneWay: boolean;
}

export interface Protocol {
  /** The protocol's name, including its namespace. */
  readonly name: string;
  readonly text: string;
  /** MD5 of the text, by which a handshake names the protocol. */
  readonly hash: Buffer;
  readonly messages: ReadonlyMap<string, MessageTypes>;
}

const avsc = packageOnDemand<typeof import('avsc')>('avsc');
const hashBytes = 16;
export const protocolTextBytesMax = 65_536;
/** A protocol's JSON may have at most this many objects, arrays and names. */
const nodesMax = 3_000;
/**
 * The most named types and messages that a protocol may define in total. The limit exists because avsc compiles
 * functions for each of them.
 */
const namedTypesMax = 100;
const depthMax = 32;
/** Limits the length of names, because avsc splits and joins a name at each use. */
const nameCharactersMax = 256;
/**
 * The schema attributes that are kept in a protocol from the other side. All others are removed. Aliases and defaults
 * are not needed, because only the reader's schema uses them. Defaults are also dangerous: avsc checks each one against
 * all nested types. A chain of thirty records, each with two fields of the next, would keep it busy for hours.
 */
const neededAttributes = new Set(
  'protocol namespace types messages request response errors one-way type name fields symbols size items values'.split(
    ' ',
  ),
);

/** Loads one of the protocols in `schemas/`, which `npm run schemas` generates from the `.avdl` files there. */
export function ownProtocol(file: 'rpc.avpr' | 'database.avpr'): Protocol {
  const json = readFileSync(packageFile(`schemas/${file}`), 'utf8');
  const text = JSON.stringify(JSON.parse(json));
  return protocolOf(text, protocolHash(text), JSON.parse(text));
}

/** MD5 of a protocol's text. Throws a `SchemaRefusedError` if the text is too long. */
export function protocolHash(text: string): Buffer {
  if (Buffer.byteLength(text) > protocolTextBytesMax) {
    throw new SchemaRefusedError(`a protocol has at most ${protocolTextBytesMax} bytes`);
  }
  return createHash('md5').update(text).digest();
}

/** Parses a protocol that arrived over a socket. `hash` is the hash of `text`. Throws a `SchemaRefusedError`. */
export function foreignProtocol(text: string, hash = protocolHash(text)): Protocol {
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch {
    throw new SchemaRefusedError('a protocol is JSON');
  }
  stripAndBound(json);
  try {
    return protocolOf(text, hash, json);
  } catch (error) {
    throw new SchemaRefusedError(`not an Avro protocol: ${(error as Error).message.slice(0, 200)}`);
  }
}

function protocolOf(text: string, hash: Buffer, json: unknown): Protocol {
  const service = avsc().Service.forProtocol(json);
  const messages = service.messages as readonly MessageTypes[];
  return { name: service.name, text, hash, messages: new Map(messages.map((message) => [message.name, message])) };
}

/**
 * Removes unneeded attributes from a protocol, and throws if it exceeds a limit. Even a small schema can cause avsc a
 * lot of work.
 */
function stripAndBound(protocol: unknown): void {
  let nodes = 0;
  let definitions = 0;
  const messages = isObject(protocol) ? protocol.messages : undefined;
  const visit = (node: unknown, depth: number): void => {
    nodes += 1;
    if (nodes > nodesMax) throw new SchemaRefusedError(`a protocol has at most ${nodesMax} parts`);
    if (depth > depthMax) throw new SchemaRefusedError(`a protocol is nested at most ${depthMax} deep`);
    if (typeof node === 'string') checkName(node);
    if (!isObject(node)) return;
    // Delete the schema attributes that are not needed from each object. The object `messages` is the exception: its
    // keys are the names of messages, so they are only validated.
    if (node === messages && !Array.isArray(node)) Object.keys(node).forEach(checkName);
    else if (!Array.isArray(node)) {
      for (const key of Object.keys(node)) if (!neededAttributes.has(key)) delete node[key];
      // Count the definitions of types and messages. Recognize them by their attributes, because avsc also accepts an
      // invalid `type`, such as ["record"].
      if (['fields', 'symbols', 'size', 'request'].some((key) => Object.hasOwn(node, key))) definitions += 1;
    }
    if (definitions > namedTypesMax) {
      throw new SchemaRefusedError(`a protocol has at most ${namedTypesMax} named types and messages`);
    }
    for (const value of Object.values(node)) visit(value, depth + 1);
  };
  visit(protocol, 0);
}

function checkName(name: string): void {
  if (name.length > nameCharactersMax) {
    throw new SchemaRefusedError(`a name in a protocol has at most ${nameCharactersMax} characters`);
  }
  // avsc looks names up in plain objects, which inherit names such as `toString`. It would find a type that was never
  // defined, and read fields at the wrong offsets. avsc ignores a leading dot.
  if (name.replace(/^\./, '') in Object.prototype) {
    throw new SchemaRefusedError(`${JSON.stringify(name)} is not allowed as a name`);
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}

/** The client sends this in front of a connection's first call (Avro specification, "Handshake"). */
export interface HandshakeRequest {
  readonly clientHash: Buffer;
  readonly clientProtocol: string | null;
  readonly serverHash: Buffer;
}

export interface HandshakeResponse {
  /**
   * BOTH: each side knows the other's protocol. CLIENT: the server sends its own. NONE: the client must send its own.
   */
  readonly match: 'BOTH' | 'CLIENT' | 'NONE';
  readonly serverProtocol: string | null;
  readonly serverHash: Buffer | null;
}

const md5 = { type: 'fixed', name: 'MD5', size: hashBytes };
const metadata = { type: 'map', values: 'bytes' };
const optionalText = { type: ['null', 'string'], default: null };

export const handshakeRequests = onDemand(
  () =>
    new CheckedType<HandshakeRequest>(
      handshakeType('HandshakeRequest', [
        { name: 'clientHash', type: md5 },
        { name: 'clientProtocol', ...optionalText },
        { name: 'serverHash', type: 'MD5' },
      ]),
    ),
);

export const handshakeResponses = onDemand(
  () =>
    new CheckedType<HandshakeResponse>(
      handshakeType('HandshakeResponse', [
        { name: 'match', type: { type: 'enum', name: 'HandshakeMatch', symbols: ['BOTH', 'CLIENT', 'NONE'] } },
        { name: 'serverProtocol', ...optionalText },
        { name: 'serverHash', type: ['null', md5], default: null },
      ]),
    ),
);

/**
 * The Avro type of the metadata that precedes every call and response. A client sends its access token there, under the
 * name `token`.
 */
export const callMetadata = onDemand(() => new CheckedType<Readonly<Record<string, Buffer>>>(typeOf(metadata)));

function handshakeType(name: string, fields: readonly object[]): Type {
  const meta = { name: 'meta', type: ['null', metadata], default: null };
  return typeOf({
    type: 'record',
    name,
    namespace: 'org.apache.avro.ipc',
    fields: [...fields, meta],
  });
}

export function typeOf(schema: object | string): Type {
  return avsc().Type.forSchema(schema as Schema);
}
