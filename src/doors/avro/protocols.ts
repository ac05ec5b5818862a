import type { Type, types } from 'avsc';
import type { Encoder } from '../../client/wire/outbox.ts';
import {
  foreignProtocol,
  type HandshakeRequest,
  type HandshakeResponse,
  type MessageTypes,
  type Protocol,
  protocolHash,
} from '../../client/wire/protocol.ts';
import { MalformedError, SchemaRefusedError, type Walk } from '../../formats/avro/bounds.ts';
import { CheckedType } from '../../formats/avro/checked-type.ts';
import type { Right } from '../../runtime/access.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { TableApi } from '../../table/api/table-api.ts';

/** Handles the calls of one Avro message. */
export interface Handler {
  /** The right that a client needs if there is an ACCESS_FILE. */
  readonly needs: Right;
  /**
   * Whether even a small request may take milliseconds. A connection starts only a few such calls in one turn of the
   * event loop.
   */
  readonly isCostly?: boolean;
  readonly mayWait?: boolean;
  /**
   * Whether a call needs much memory while it runs, as a query does for its page of results. The connection then counts
   * an extra `pageBytes` for the call toward its memory limits.
   */
  readonly keepsPage?: boolean;
  /**
   * Whether the message may name a view instead of a table. Only messages that return values as JSON, and never as
   * stored bytes, can allow that.
   */
  readonly takesViews?: boolean;
  /** Whether the call reads one key and need not wait, so that `GetRuns` may answer it together with later calls. */
  // biome-ignore lint/suspicious/noExplicitAny: the parameters have been checked against the message's schema.
  isAtOnce?(parameters: any, table: TableApi): boolean;
  /**
   * Runs one call. `table` is the table that the parameters name, with the client's rights. Returns the response or a
   * promise of it, and throws or rejects on failure.
   */
  // biome-ignore lint/suspicious/noExplicitAny: the parameters have been checked against the message's schema.
  run(parameters: any, table: TableApi): unknown;
}

/**
 * A handler returns this if it needs several steps to start its work, such as the writes of a large batch. The
 * connection starts no other call until `started` resolves, so that later calls cannot overtake this one.
 */
export class StartedCall {
  readonly started: Promise<void>;
  readonly response: Promise<unknown>;

  constructor(started: Promise<void>, response: Promise<unknown>) {
    this.started = started;
    this.response = response;
  }
}

/**
 * A handler with `mayWait` returns this when it has to wait for a change before it can respond. The object must hold no
 * reference to the call's parameters, because their memory no longer counts toward the connection's limit while the
 * call waits.
 */
export class LongPoll {
  /**
   * Waits for a change, and resolves with the response. If the signal aborts, it stops waiting and resolves with the
   * response that it has by then.
   */
  readonly response: (signal: AbortSignal) => Promise<unknown>;

  constructor(response: (signal: AbortSignal) => Promise<unknown>) {
    this.response = response;
  }
}

export interface ServedProtocol {
  readonly protocol: Protocol;
  readonly handlers: Readonly<Record<string, Handler>>;
  /** Encoders by message name, for the handlers whose results avsc cannot write. */
  readonly encoders?: Readonly<Record<string, Encoder<never>>>;
  /**
   * Converts an error to a value of the protocol's error type. Versions and positions in the error must name their
   * Kafka topic, which `topic` supplies. `topic` is undefined if the table is named like its topic.
   */
  failureOf(error: BitacoraError, topic: string | undefined): unknown;
}

/**
 * A message that is compiled for one version of the client's protocol: how to parse its requests, run them, and encode
 * the responses.
 */
export interface Method {
  readonly name: string;
  readonly responseType: Encoder;
  readonly errorType: Type;
  readonly handler: Handler;
  /** Whether the first parameter in the client's protocol is the key. */
  readonly beginsWithKey: boolean;
  readonly failureOf: ServedProtocol['failureOf'];
  /** Reads the call's parameters. Throws a `BitacoraError` if the request is malformed. */
  parametersAt(walk: Walk): unknown;
}

/**
 * The RPC methods, which Avro calls messages, of one of the node's protocols. There is one instance for each version of
 * the protocol that clients use. It compiles each method at its first call, to read requests that were written with the
 * client's version.
 */
export class Methods {
  readonly served: ServedProtocol;
  readonly #client: Protocol;
  /**
   * Caches the compiled messages. It caches errors too, because an incompatible message costs as much to compile as a
   * compatible one.
   */
  readonly #methods = new Map<string, Method | BitacoraError>();

  constructor(served: ServedProtocol, client: Protocol) {
    this.served = served;
    this.#client = client;
  }

  /**
   * Returns the compiled message with this name. Throws a `BitacoraError` if the node's or the client's protocol lacks
   * it, or if their definitions are incompatible.
   */
  named(name: string): Method {
    let method = this.#methods.get(name);
    if (method === undefined) {
      const { protocol } = this.served;
      const ours = protocol.messages.get(name);
      const theirs = this.#client.messages.get(name);
      if (ours === undefined || theirs === undefined) {
        const whose = ours === undefined ? `The node's ${protocol.name}` : "The client's own protocol";
        throw new BitacoraError('message_unknown', `${whose} has no message ${JSON.stringify(name.slice(0, 100))}.`);
      }
      method = this.#compile(ours, theirs);
      this.#methods.set(name, method);
    }
    if (method instanceof BitacoraError) throw method;
    return method;
  }

  #compile(ours: MessageTypes, theirs: MessageTypes): Method | BitacoraError {
    const { name, errorType } = ours;
    const { handlers, encoders = {}, failureOf } = this.served;
    let requests: CheckedType<unknown>;
    try {
      if (ours.oneWay !== theirs.oneWay) throw new SchemaRefusedError('it is one-way on one side');
      requests = new CheckedType(ours.requestType, theirs.requestType);
    } catch (error) {
      const why = (error as Error).message.slice(0, 200);
      return new BitacoraError('message_unknown', `The client's message ${name} does not fit the node's: ${why}.`);
    }
    const responseType = (encoders[name] as Encoder | undefined) ?? ours.responseType;
    const parametersAt = (walk: Walk): unknown => {
      try {
        const parameters = requests.read(walk);
        if (walk.at !== walk.bytes.length) throw new MalformedError('bytes follow the parameters');
        return parameters;
      } catch (error) {
        if (!(error instanceof MalformedError)) throw error;
        throw new BitacoraError('request_malformed', `${name}: ${error.message}.`);
      }
    };
    const [first] = (theirs.requestType as types.RecordType).fields;
    const beginsWithKey = first?.name === 'key' && first.type.typeName === 'bytes';
    return { name, beginsWithKey, responseType, errorType, handler: handlers[name]!, failureOf, parametersAt };
  }
}

/** The most client protocols to cache. A client whose protocol is cached only needs to send its hash. */
const rememberedMax = 256;
/**
 * Limits the total size of the remembered protocols' texts. A compiled protocol takes memory in proportion to its text.
 */
const rememberedTextBytesMax = 4 * 1024 * 1024;

/**
 * Answers Avro handshakes: finds out which protocol a client speaks, and which of the node's protocols serves it.
 * Clients' protocols are cached under a hash that the node computes itself. If clients could choose that hash, one
 * client could replace another's protocol.
 */
export class Handshakes {
  /** The node's protocols. The first one serves clients that match none of them. */
  readonly #served: readonly [ServedProtocol, ...ServedProtocol[]];
  /** The clients' protocols by their hashes in hex, the least recently used first. */
  readonly #remembered = new Map<string, { readonly methods: Methods; readonly textBytes: number }>();
  #rememberedTextBytes = 0;
  readonly #own: ReadonlyMap<string, Methods>;
  #isBusy = false;

  constructor(served: readonly [ServedProtocol, ...ServedProtocol[]]) {
    this.#served = served;
    this.#own = new Map(served.map((each) => [each.protocol.hash.toString('hex'), new Methods(each, each.protocol)]));
  }

  /**
   * Answers a handshake. `methods` is undefined if the client must send its protocol first. Throws a
   * `SchemaRefusedError` for an unusable protocol.
   */
  agree({ clientHash, clientProtocol, serverHash }: HandshakeRequest): {
    readonly response: HandshakeResponse;
    readonly methods: Methods | undefined;
  } {
    const methods = this.#known(clientHash) ?? (clientProtocol === null ? undefined : this.#learn(clientProtocol));
    if (methods === undefined) {
      const { protocol } = this.#served.find(({ protocol: { hash } }) => hash.equals(serverHash)) ?? this.#served[0];
      return { methods, response: { match: 'NONE', serverProtocol: protocol.text, serverHash: protocol.hash } };
    }
    const { text, hash } = methods.served.protocol;
    return hash.equals(serverHash)
      ? { methods, response: { match: 'BOTH', serverProtocol: null, serverHash: null } }
      : { methods, response: { match: 'CLIENT', serverProtocol: text, serverHash: hash } };
  }

  /** How many clients' protocols are remembered. */
  get size(): number {
    return this.#remembered.size;
  }

  /**
   * Whether a protocol was compiled in this turn of the event loop. Compiling can take tens of milliseconds, so the
   * next one should wait.
   */
  get isBusy(): boolean {
    return this.#isBusy;
  }

  #known(clientHash: Buffer): Methods | undefined {
    const name = clientHash.toString('hex');
    const remembered = this.#remembered.get(name);
    if (remembered === undefined) return this.#own.get(name);
    this.#remembered.delete(name);
    this.#remembered.set(name, remembered);
    return remembered.methods;
  }

  #learn(text: string): Methods {
    const hash = protocolHash(text);
    const known = this.#known(hash);
    if (known !== undefined) return known;
    if (!this.#isBusy) {
      this.#isBusy = true;
      setImmediate(() => {
        this.#isBusy = false;
      });
    }
    const client = foreignProtocol(text, hash);
    const methods = new Methods(this.#servedTo(client), client);
    const textBytes = Buffer.byteLength(text);
    this.#remembered.set(hash.toString('hex'), { methods, textBytes });
    this.#rememberedTextBytes += textBytes;
    for (const [oldest, { textBytes }] of this.#remembered) {
      if (this.#remembered.size <= rememberedMax && this.#rememberedTextBytes <= rememberedTextBytesMax) break;
      this.#remembered.delete(oldest);
      this.#rememberedTextBytes -= textBytes;
    }
    return methods;
  }

  /**
   * Chooses the node's protocol for a client: the one with the same name, or else one that has all of the client's
   * messages, or else the first.
   */
  #servedTo(client: Protocol): ServedProtocol {
    const names = [...client.messages.keys()];
    return (
      this.#served.find(({ protocol }) => protocol.name === client.name) ??
      this.#served.find(({ protocol }) => names.every((name) => protocol.messages.has(name))) ??
      this.#served[0]
    );
  }
}
