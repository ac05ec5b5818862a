import type { BufferPool } from './buffer-pool.ts';
import { kafkaErrors } from './errors.ts';
import { includesVersion, type Message, type MessageInput, type MessageValue } from './schema.ts';
import { TooLargeError, WireError, WireReader, WireWriter } from './wire.ts';

const lengthBytes = 4;
/**
 * The buffer grows by at least this many bytes before a read from the socket. Smaller steps would mean a system call
 * for every few bytes.
 */
const roomBytesMin = 64 * 1024;
/**
 * Printable text, such as an HTTP request, gives at least this number if it is misread as a frame's length. Such a
 * length indicates another protocol.
 */
const textLengthMin = 0x2000_0000;
const noBytes = Buffer.alloc(0);

/**
 * Splits a connection's byte stream into frames. A frame is an int32 length, followed by that many bytes. The buffer
 * grows only as bytes arrive, because a peer may announce far more than it ever sends.
 */
export class FrameReader {
  readonly #frameBytesMax: () => number;
  readonly #pool: BufferPool | undefined;
  /** The bytes of the incomplete frame, including its length field. */
  #held: Buffer = noBytes;
  #heldBytes = 0;
  /** The size of the incomplete frame, or of its length field until that has arrived. */
  #neededBytes = lengthBytes;

  /**
   * `frameBytesMax` returns the size limit of a frame. It is called for each frame, since the limit may change with a
   * login.
   *
   * Do not share `pool` with other connections. The reader takes a pooled buffer for the whole frame as soon as the
   * frame's length arrives, so a slow peer could hold the buffers that other connections need.
   */
  constructor(frameBytesMax: () => number, pool?: BufferPool) {
    this.#frameBytesMax = frameBytesMax;
    this.#pool = pool;
  }

  /** How many bytes the incomplete frame still lacks. */
  get missingBytes(): number {
    return this.#neededBytes - this.#heldBytes;
  }

  /** How much memory the incomplete frame holds. */
  get heldBytes(): number {
    return this.#held.length;
  }

  /**
   * Takes the next bytes and returns the frames that they complete, which may share the memory of `chunk`. Throws a
   * `WireError` for a length that is not allowed; nothing after it can be read.
   */
  push(chunk: Buffer): Buffer[] {
    const frames: Buffer[] = [];
    let rest = chunk;
    while (rest.length > 0) {
      if (this.#heldBytes === 0 && rest.length >= lengthBytes) {
        this.#neededBytes = this.#frameEnd(rest);
        if (rest.length >= this.#neededBytes) {
          frames.push(rest.subarray(lengthBytes, this.#neededBytes));
          rest = rest.subarray(this.#neededBytes);
          this.#neededBytes = lengthBytes;
          continue;
        }
      }
      const taken = Math.min(rest.length, this.#neededBytes - this.#heldBytes);
      if (this.#held.length < this.#heldBytes + taken) this.#grow(this.#heldBytes + taken);
      rest.copy(this.#held, this.#heldBytes, 0, taken);
      rest = rest.subarray(taken);
      frames.push(...this.filled(taken));
    }
    return frames;
  }

  /**
   * Returns the memory into which to read the rest of the incomplete frame, which saves a copy. Returns undefined if no
   * frame's length is known yet.
   */
  room(): Buffer | undefined {
    if (this.#heldBytes < lengthBytes) return undefined;
    if (this.#heldBytes === this.#held.length) this.#grow(this.#heldBytes + roomBytesMin);
    return this.#held.subarray(this.#heldBytes);
  }

  /**
   * Records that `bytes` bytes were read into the buffer from `room()`. Returns the frame if it is now complete, or
   * else an empty list.
   */
  filled(bytes: number): Buffer[] {
    this.#heldBytes += bytes;
    if (this.#heldBytes === lengthBytes) this.#neededBytes = this.#frameEnd(this.#held);
    if (this.#heldBytes < this.#neededBytes) return [];
    const frame = this.#held.subarray(lengthBytes, this.#neededBytes);
    this.#held = noBytes;
    this.#heldBytes = 0;
    this.#neededBytes = lengthBytes;
    return [frame];
  }

  #grow(bytesMin: number): void {
    // The frame's buffer doubles as bytes arrive, and each step leaves the old buffer as garbage. Once the buffer must
    // hold an eighth of the frame, go straight to the full size. The unused part costs nothing yet, because the
    // operating system provides memory only when it is written to.
    const isLast = bytesMin * 8 >= this.#neededBytes;
    const bytes = isLast ? this.#neededBytes : Math.max(bytesMin, this.#held.length * 2);
    const larger = this.#pool?.take(this.#neededBytes, bytes) ?? Buffer.allocUnsafe(bytes);
    this.#held.copy(larger, 0, 0, this.#heldBytes);
    this.#held = larger;
  }

  #frameEnd(start: Buffer): number {
    const bytes = start.readInt32BE(0);
    const most = this.#frameBytesMax();
    if (bytes < 0 || bytes > most) {
      const Fault = bytes > most && bytes < textLengthMin ? TooLargeError : WireError;
      throw new Fault(`a frame of ${bytes} bytes is outside the limit of ${most}`);
    }
    return lengthBytes + bytes;
  }
}

const apiVersionsKey = 18;

export interface RequestHeader {
  readonly apiKey: number;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string;
  readonly bodyStart: number;
}

/** Reads the header of a request. `requestOf` finds the message by API key. Throws a `WireError`. */
export function readRequestHeader(frame: Buffer, requestOf: (apiKey: number) => Message | undefined): RequestHeader {
  const reader = new WireReader(frame);
  const apiKey = reader.int16();
  const version = reader.int16();
  const correlationId = reader.int32();
  const message = requestOf(apiKey);
  if (message === undefined) throw new WireError(`unknown API key ${apiKey}`);
  const length = reader.int16();
  if (length < -1) throw new WireError(`a client id has a length of ${length}`);
  const clientId = length === -1 ? '' : reader.text(length);
  // Skip the header's tagged fields only if the version is known, because other versions may have a different header.
  // `bodyStart` may then be wrong. That is harmless: only ApiVersions is answered in an unknown version, and its body
  // is not needed.
  if (includesVersion(message.versions, version) && includesVersion(message.flexible, version)) skipTags(reader);
  return { apiKey, version, correlationId, clientId, bodyStart: reader.at };
}

/** Encodes a request with its length, in pieces that are to be sent one after the other. */
export function writeRequest<M extends Message>(
  message: M,
  value: MessageInput<M>,
  { version, correlationId, clientId }: { version: number; correlationId: number; clientId: string | null },
): Buffer[] {
  const writer = new WireWriter();
  writer.int32(0);
  writer.int16(message.apiKey);
  writer.int16(version);
  writer.int32(correlationId);
  const idBytes = clientId === null ? -1 : Buffer.byteLength(clientId);
  writer.int16(idBytes);
  if (clientId !== null) writer.text(clientId, idBytes);
  if (includesVersion(message.flexible, version)) writer.uvarint(0);
  return finish(writer, message, value, version);
}

/**
 * Encodes a response with its length, in pieces that are to be sent one after the other. `expectedBytes` estimates the
 * response's size without records. A good estimate saves copying.
 */
export function writeResponse(
  message: Message,
  value: unknown,
  { version, correlationId, expectedBytes }: { version: number; correlationId: number; expectedBytes?: number },
): Buffer[] {
  const writer = new WireWriter(expectedBytes);
  writer.int32(0);
  writer.int32(correlationId);
  if (hasTags(message, version)) writer.uvarint(0);
  return finish(writer, message, value, version);
}

/** Decodes a response, correlation id included. Throws a `WireError`. */
export function readResponse<M extends Message>(message: M, frame: Buffer, version: number): MessageValue<M> {
  const reader = new WireReader(frame, 4);
  if (hasTags(message, version)) skipTags(reader);
  const body = frame.subarray(reader.at);
  // A broker that does not know the version of an ApiVersions request answers in version 0 (KIP-511).
  const isRefusal = message.apiKey === apiVersionsKey && reader.int16() === kafkaErrors.UNSUPPORTED_VERSION.code;
  return message.decode(body, isRefusal ? 0 : version) as MessageValue<M>;
}

function finish(writer: WireWriter, message: Message, value: unknown, version: number): Buffer[] {
  message.encode(writer, value as never, version);
  writer.int32At(0, writer.length - lengthBytes);
  return writer.finishParts();
}

/**
 * Whether the response header has tagged fields. The header of an ApiVersions response never has them, so that any
 * client can read it (KIP-511).
 */
function hasTags(response: Message, version: number): boolean {
  return response.apiKey !== apiVersionsKey && includesVersion(response.flexible, version);
}

function skipTags(reader: WireReader): void {
  const count = reader.uvarint();
  reader.expectElements(count);
  for (let left = count; left > 0; left -= 1) {
    reader.uvarint();
    reader.skip(reader.uvarint());
  }
}
