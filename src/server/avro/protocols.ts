import type { Type } from 'avsc';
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

/** Carries out a message. */
export interface Handler {
  /** What a client must have if there is an ACCESS_FILE. */
  readonly needs: Right;
  /** Even a short call may take milliseconds, so a connection starts only a few in one turn. */
  readonly isCostly?: boolean;
  readonly mayWait?: boolean;
  /** The call keeps a page of entries, or a mark for each key, which counts as memory of its request. */
  readonly keepsPage?: boolean;
  /** The response has values only as JSON, so a named view can give it. */
  readonly takesViews?: boolean;
  /**
   * Takes the parameters, and the table that they name, as the client may use it. Returns the response or a promise of it. Throws or
   * rejects with an error.
   */
  // biome-ignore lint/suspicious/noExplicitAny: the parameters have been checked against the message's schema.
  run(parameters: any, table: TableApi): unknown;
}

/** What a handler returns if it starts its work bit by bit. The connection starts no other call before `started`. */
export class StartedCall {
  readonly started: Promise<void>;
  readonly response: Promise<unknown>;

  constructor(started: Promise<void>, response: Promise<unknown>) {
    this.started = started;
    this.response = response;
  }
}

/**
 * The result of a handler that `mayWait`, if there is nothing to respond yet. Other calls go on until there is, so it must not keep its
 * parameters, whose memory they use.
 */
export class LongPoll {
  /** Resolves with the response, or at once when the signal aborts. */
  readonly response: (signal: AbortSignal) => Promise<unknown>;

  constructor(response: (signal: AbortSignal) => Promise<unknown>) {
    this.response = response;
  }
}

export interface ServedProtocol {
  readonly protocol: Protocol;
  readonly handlers: Readonly<Record<string, Handler>>;
  /** For handlers whose results avsc cannot write. */
  readonly encoders?: Readonly<Record<string, Encoder<never>>>;
  /** An error as a value of a message's error type. `topic` is from `namedTopic`. */
  failureOf(error: BitacoraError, topic: string | undefined): unknown;
}

/** A message as one version of a client knows it. */
export interface Method {
  readonly name: string;
  readonly responseType: Encoder;
  readonly errorType: Type;
  readonly handler: Handler;
  readonly failureOf: ServedProtocol['failureOf'];
  /** Throws a `BitacoraError` if the request is malformed. */
  parametersAt(walk: Walk): unknown;
}

/** The messages of a served protocol, for clients with a given version of it. */
export class Methods {
  readonly served: ServedProtocol;
  readonly #client: Protocol;
  /** Includes errors, because a message that does not fit costs as much to compile as one that does. */
  readonly #methods = new Map<string, Method | BitacoraError>();

  constructor(served: ServedProtocol, client: Protocol) {
    this.served = served;
    this.#client = client;
  }

  /** Throws a `BitacoraError` if either side lacks the message, or the client's version of it does not fit. */
  named(name: string): Method {
    let method = this.#methods.get(name);
    if (method === undefined) {
      const { protocol } = this.served;
      const [ours, theirs] = [protocol.messages.get(name), this.#client.messages.get(name)];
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
    return { name, responseType, errorType, handler: handlers[name]!, failureOf, parametersAt };
  }
}

/** How many clients' protocols are remembered, so that each client sends its protocol once. */
const rememberedMax = 256;
/** Limits their texts together. What avsc makes of a text takes memory in proportion to it. */
const rememberedTextBytesMax = 4 * 1024 * 1024;

/**
 * Finds out which protocol a client speaks, and which of ours serves it. A client's protocol is remembered under a hash computed
 * here: with one of its own choosing, a client could put its protocol in place of another's.
 */
export class Handshakes {
  /** The first one serves clients of which nothing is known. */
  readonly #served: readonly [ServedProtocol, ...ServedProtocol[]];
  /** By hash in hex, least recently used first. */
  readonly #remembered = new Map<string, { readonly methods: Methods; readonly textBytes: number }>();
  #rememberedTextBytes = 0;
  readonly #own: ReadonlyMap<string, Methods>;
  #isBusy = false;

  constructor(served: readonly [ServedProtocol, ...ServedProtocol[]]) {
    this.#served = served;
    this.#own = new Map(served.map((each) => [each.protocol.hash.toString('hex'), new Methods(each, each.protocol)]));
  }

  /** `methods` is undefined if the client must send its protocol first. Throws a `SchemaRefusedError`. */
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

  /** Whether a protocol was compiled in this turn of the event loop. That can take tens of milliseconds: do one in a turn. */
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

  /** The protocol of the client's name. For a client that has renamed its protocol, the one that has all of its messages. */
  #servedTo(client: Protocol): ServedProtocol {
    const names = [...client.messages.keys()];
    return (
      this.#served.find(({ protocol }) => protocol.name === client.name) ??
      this.#served.find(({ protocol }) => names.every((name) => protocol.messages.has(name))) ??
      this.#served[0]
    );
  }
}
