import { whenRested } from '../../runtime/long-work.ts';
import { type Call, type Command, nameOf, ok, type Request, unknownSubcommand, wrongCount } from './command.ts';
import { evalCommands, flagsOf } from './lua/eval.ts';
import { runScript, sha1Of } from './lua/interpreter.ts';
import { ErrorReply, type Reply } from './resp.ts';

const bytesMax = 16 * 1024 * 1024;
/** The memory that a cached script takes in addition to its source. */
const entryBytes = 256;
const noScript = new ErrorReply('NOSCRIPT No matching script. Please use EVAL.');

/** Caches the scripts that clients have sent to this node. The owner of a key needs no cache, because it gets the source with each call. */
export class Scripts {
  /** The source of each script by its hash, from the least to the most recently used. */
  readonly #sources = new Map<string, Buffer>();
  #bytes = 0;
  /** The hash of the last added script. Some clients send the source with each call, and it need not be hashed again. */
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

  /** Turns EVALSHA into EVAL with the script's source, and caches the script of an EVAL. Other requests are returned unchanged. */
  resolve(request: Request): Request | ErrorReply {
    const { command, args } = request;
    if (command.keys !== 'counted') return request;
    if (command.apply !== undefined) {
      this.add(args[0]!);
      return request;
    }
    const source = this.get(hashOf(args[0]!));
    if (source === undefined) return noScript;
    return { command: evalCommands.find(({ needs }) => needs === command.needs)!, args: [source, ...args.slice(1)] };
  }
}

export const scriptCommands: readonly Command[] = [
  ...evalCommands,
  { name: 'evalsha', arity: -3, needs: 'write', keys: 'counted' },
  { name: 'evalsha_ro', arity: -3, needs: 'read', keys: 'counted' },
  { name: 'script', arity: -2, needs: 'login', run: script },
];

function hashOf(text: Buffer): string {
  return text.toString('latin1', 0, 41).toLowerCase();
}

function script({
  args: [subcommand, ...args],
  shared: { scripts, transactionMsMax: msMax },
  table,
}: Call): Reply | Promise<Reply> {
  const name = nameOf(subcommand!);
  // FLUSH needs no more rights than LOAD. All clients share the cache, and a client that may load scripts could evict all others anyway.
  if (name === 'flush' || name === 'load') table.rights.checkAny('read', 'write');
  if (name === 'load') {
    if (args.length !== 1) return wrongCount('script|load');
    const flags = flagsOf(args[0]!);
    if (flags instanceof ErrorReply) return flags;
    const source = args[0]!;
    return whenRested(
      () => runScript({ source, limit: { msMax, endMs: undefined }, call: () => null }) ?? scripts.add(source),
    );
  }
  if (name === 'exists') {
    if (args.length === 0) return wrongCount('script|exists');
    return args.map((hash) => Number(scripts.get(hashOf(hash)) !== undefined));
  }
  if (name !== 'flush') return unknownSubcommand(subcommand!);
  if (args.length > 1 || !args.every((option) => /^a?sync$/.test(nameOf(option)))) {
    return new ErrorReply('ERR SCRIPT FLUSH only support SYNC|ASYNC option');
  }
  scripts.clear();
  return ok;
}
