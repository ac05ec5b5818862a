import { keysOf, type Request } from './command.ts';
import { evalCommands, prefixedEvalCommands } from './lua/eval.ts';
import { sha1Of } from './lua/interpreter.ts';
import { ErrorReply } from './resp.ts';

const bytesMax = 16 * 1024 * 1024;
/** The memory that a cached script takes in addition to its source. */
const entryBytes = 256;
const noScript = new ErrorReply('NOSCRIPT No matching script. Please use EVAL.');

/**
 * Caches the scripts that clients have sent to this node. The owner of a key needs no cache, because it gets the source
 * with each call.
 */
export class Scripts {
  /** The source of each script by its hash, from the least to the most recently used. */
  readonly #sources = new Map<string, Buffer>();
  #bytes = 0;
  /**
   * The hash of the last added script. Some clients send the source with each call, and it need not be hashed again.
   */
  #lastHash = '';

  add(source: Buffer): string {
    const hash = this.#sources.get(this.#lastHash)?.equals(source) ? this.#lastHash : sha1Of(source);
    this.#lastHash = hash;
    if (this.get(hash) !== undefined) return hash;
    this.#bytes += source.length + entryBytes;
    for (const [oldest, { length }] of this.#sources) {
      if (this.#bytes <= bytesMax) break;
      this.#sources.delete(oldest);
      this.#bytes -= length + entryBytes;
    }
    // The source is copied, because it is a view that would keep the client's whole input alive.
    this.#sources.set(hash, Buffer.from(source));
    return hash;
  }

  get(hash: string): Buffer | undefined {
    const source = this.#sources.get(hash);
    if (this.#sources.delete(hash)) this.#sources.set(hash, source!);
    return source;
  }

  clear(): void {
    this.#sources.clear();
    this.#bytes = 0;
  }

  /**
   * Turns EVALSHA into EVAL with the script's source, and caches the script of an EVAL. A script whose keys named
   * their table becomes one of `prefixedEvalCommands`. Other requests are returned unchanged.
   */
  resolve(request: Request): Request | ErrorReply {
    const { command, args, sent } = request;
    if (command.keys !== 'counted') return request;
    if (command.apply !== undefined) {
      this.add(args[0]!);
      if (sent === undefined) return request;
    }
    const source = command.apply === undefined ? this.get(hashOf(args[0]!)) : args[0]!;
    if (source === undefined) return noScript;
    const [commands, names] = sent === undefined ? [evalCommands, []] : [prefixedEvalCommands, keysOf(sent)];
    const found = commands.find(({ needs }) => needs === command.needs)!;
    return { command: found, args: [source, ...args.slice(1), ...names], sent };
  }
}

export function hashOf(text: Buffer): string {
  return text.toString('latin1', 0, 41).toLowerCase();
}
