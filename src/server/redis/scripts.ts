import { whenRested } from '../../runtime/long-work.ts';
import { type Call, type Command, nameOf, ok, type Request, unknownSubcommand, wrongCount } from './command.ts';
import { evalCommands, flagsOf } from './lua/eval.ts';
import { runScript, sha1Of } from './lua/interpreter.ts';
import { ErrorReply, type Reply } from './resp.ts';

const bytesMax = 16 * 1024 * 1024;
/** What a script takes besides its bytes. */
const entryBytes = 256;
const noScript = new ErrorReply('NOSCRIPT No matching script. Please use EVAL.');

/** The scripts that clients have sent to this node. The owner of a key needs none: it gets the source with each call. */
export class Scripts {
  /** By hash; the one that was used last comes last. */
  readonly #sources = new Map<string, Buffer>();
  #bytes = 0;
  /** Some clients send the source with each call, so the last one is not hashed again. */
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
    // A copy, because the source is a view of all that the client has sent with it.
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

  /** The request with the source of its script in the place of a hash. */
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
  // All clients share the scripts. A client that may run scripts can push the others out with new ones, so it may drop them too.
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
