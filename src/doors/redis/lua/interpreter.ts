import { createHash } from 'node:crypto';
import { resultBytesMax } from '../../../table/protocol/operation.ts';
import { nameOf } from '../command.ts';
import { fromUtf8, toUtf8 } from '../data/hash-record.ts';
import { Refusal, valuesBytesMax } from '../data/keyspace.ts';
import { ErrorReply, flat, type Reply, Status } from '../resp.ts';
import { cjsonDecode } from './cjson-decode.ts';
import { longOf, wrappers } from './long-integers.ts';
import { Machine, memoryBytesMax, types } from './machine.ts';
import { Random } from './random.ts';
import { bitOperations, sandbox } from './sandbox.ts';

export interface ScriptRun {
  readonly source: Buffer;
  /** The script's KEYS and ARGV. Without them, the script is only compiled. */
  readonly input?: { readonly keys: readonly Buffer[]; readonly args: readonly Buffer[] };
  /** The time limit. `endMs` is already set if an earlier script of the transaction has started the clock. */
  readonly limit: { readonly msMax: number; endMs: number | undefined };
  /** Runs `redis.call`. */
  call(args: readonly Buffer[]): Reply;
}

type LuaFunction = (state: number) => number;

const depthMax = 100;
/** The overhead that each item of a reply adds to the reply's size, on top of the item's own bytes. */
const itemBytes = 16;
/** The pseudo-index of the table of global variables in Lua's C interface. */
const globalsIndex = -10_002;
/**
 * In Redis, a script returns a RESP3 type as a table with one of these members, such as `{double=1.5}`. This node
 * refuses such replies.
 */
const typedForms = ['double', 'map', 'set', 'big_number', 'verbatim_string'];
const badArgument = new ErrorReply('ERR Lua redis lib command arguments must be strings or integers');

export function sha1Of(bytes: Buffer): string {
  return createHash('sha1').update(bytes).digest('hex');
}

/** Runs scripts in one Lua machine. It converts between replies and Lua values as Redis does. */
class Interpreter {
  readonly #machine = new Machine();
  readonly #api = this.#machine.api;
  readonly #state = this.#api.luaL_newstate();
  readonly #random = new Random(this.#machine);
  #call: ScriptRun['call'] | undefined;
  #replyBytes = 0;

  constructor() {
    const machine = this.#machine;
    const api = this.#api;
    const main = this.#state;
    api.luaL_openlibs(main);
    for (const [library, name, wrapper] of wrappers) {
      this.#replace(library, name, (original) => (state) => wrapper(machine, state, () => original(state)));
    }
    this.#replace('math', 'random', () => (state) => this.#random.draw(state));
    this.#replace('math', 'randomseed', () => (state) => this.#random.seed(state));
    machine.withText(sandbox, (text) =>
      machine.withText('=sandbox', (name) => api.luaL_loadbuffer(main, text, sandbox.length, name)),
    );
    machine.pushFunction(main, (state) => this.#command(state));
    machine.pushFunction(main, (state) => {
      machine.pushText(state, sha1Of(machine.bytesAt(state, 1)));
      return 1;
    });
    machine.pushFunction(main, (state) => cjsonDecode(machine, state));
    const operations = Object.values(bitOperations);
    machine.pushFunction(main, (state) => {
      const [code, a, b] = [1, 2, 3].map((index) => int32Of(api.lua_tonumber(state, index)));
      api.lua_pushnumber(state, operations[code! - 1]!(a!, b!));
      return 1;
    });
    api.lua_pushlightuserdata(main, 0);
    if (api.lua_pcall(main, 5, 1, 0) !== 0) throw new Error(machine.textAt(main, -1));
  }

  /** Whether the interpreter has grown too large to be reused. WebAssembly cannot give memory back. */
  get isBloated(): boolean {
    return this.#machine.bytes.length > memoryBytesMax / 2;
  }

  run({ source, input, limit, call }: ScriptRun): Reply {
    const api = this.#api;
    const state = this.#state;
    limit.endMs ??= performance.now() + limit.msMax;
    this.#machine.msMax = limit.msMax;
    this.#machine.endMs = limit.endMs;
    this.#random.forgetSeed();
    this.#call = call;
    api.lua_pushvalue(state, 1);
    this.#machine.pushText(state, source.toString('latin1'));
    for (const list of input === undefined ? [] : [input.keys, input.args]) {
      this.#push(
        state,
        list.map((each) => each.toString('latin1')),
      );
    }
    if (api.lua_pcall(state, input === undefined ? 1 : 3, 1, 0) !== 0) {
      throw new Refusal('The script has made Lua fail.');
    }
    this.#call = undefined;
    this.#replyBytes = 0;
    return this.#pop(state, 0);
  }

  #replace(library: string, name: string, make: (original: LuaFunction) => LuaFunction): void {
    const machine = this.#machine;
    const api = this.#api;
    const state = this.#state;
    machine.pushText(state, library);
    api.lua_rawget(state, globalsIndex);
    machine.pushText(state, name);
    api.lua_pushvalue(state, -1);
    api.lua_rawget(state, -3);
    const original = machine.functionAtTop(state);
    api.lua_settop(state, -2);
    machine.pushFunction(state, make(original));
    api.lua_rawset(state, -3);
    api.lua_settop(state, -2);
  }

  #command(state: number): number {
    const api = this.#api;
    const args: Buffer[] = [];
    const count = api.lua_gettop(state);
    let bytes = 0;
    for (let i = 1; i <= count; i += 1) {
      const type = api.lua_type(state, i);
      // Limit the total size. A script can pass one large string many times at no cost in Lua, but each argument is
      // copied here.
      if (type === types.string) bytes += this.#machine.lengthAt(state, i);
      if (bytes > valuesBytesMax) throw new Refusal(`A command of the script has more than ${valuesBytesMax} bytes.`);
      if (type === types.string) args.push(this.#machine.bytesAt(state, i));
      else if (type === types.number) args.push(Buffer.from(argumentOf(api.lua_tonumber(state, i))));
    }
    if (args.length < count) this.#push(state, badArgument);
    else if (count > 2 && nameOf(args[0]!) === 'mget') this.#pushValues(state, args);
    else this.#push(state, this.#call!(args));
    return 1;
  }

  /**
   * Runs MGET one key at a time, and pushes the values as a table. This saves memory: only Lua holds all the values,
   * and it stores equal strings once.
   */
  #pushValues(state: number, [name, ...keys]: readonly Buffer[]): void {
    this.#api.lua_createtable(state, keys.length, 0);
    for (const [i, key] of keys.entries()) {
      this.#machine.checkTime();
      const reply = this.#call!([name!, key]);
      const isError = reply instanceof ErrorReply;
      this.#push(state, isError ? reply : (reply as readonly Reply[])[0]!);
      // If reading one key fails, the whole MGET fails. The error is now on top of Lua's stack, so the script gets it
      // instead of the partly filled list of values.
      if (isError) return;
      this.#api.lua_rawseti(state, -2, i + 1);
    }
  }

  #push(state: number, reply: Reply): void {
    const api = this.#api;
    if (typeof reply === 'string') this.#machine.pushText(state, reply);
    else if (reply === null) api.lua_pushboolean(state, 0);
    else if (typeof reply !== 'object') api.lua_pushnumber(state, Number(reply));
    else if (reply instanceof ErrorReply) this.#pushMember(state, 'err', reply.text);
    else if (reply instanceof Status) this.#pushMember(state, 'ok', reply.text);
    else {
      const items = reply instanceof Map ? flat(reply) : (reply as readonly Reply[]);
      api.lua_createtable(state, items.length, 0);
      for (const [i, item] of items.entries()) {
        this.#push(state, item);
        api.lua_rawseti(state, -2, i + 1);
      }
    }
  }

  /** Pushes a table with one member. */
  #pushMember(state: number, name: string, text: string): void {
    this.#api.lua_createtable(state, 0, 1);
    this.#machine.pushText(state, name);
    this.#machine.pushText(state, toUtf8(text));
    this.#api.lua_rawset(state, -3);
  }

  /** Pops the top value from Lua's stack, and converts it to a reply. */
  #pop(state: number, depth: number): Reply {
    const api = this.#api;
    const type = api.lua_type(state, -1);
    let reply: Reply = null;
    if (type === types.string) reply = this.#machine.textAt(state, -1);
    else if (type === types.number) reply = longOf(api.lua_tonumber(state, -1));
    else if (type === types.boolean) reply = api.lua_toboolean(state, -1) === 0 ? null : 1;
    else if (type === types.table) reply = this.#table(state, depth);
    this.#count(typeof reply === 'string' ? reply.length : 0);
    api.lua_settop(state, -2);
    return reply;
  }

  #table(state: number, depth: number): Reply {
    const api = this.#api;
    this.#makeRoom(state, depth);
    const error = this.#member(state, 'err');
    if (error !== undefined) return new ErrorReply(fromUtf8(error));
    const status = this.#member(state, 'ok');
    if (status !== undefined) return new Status(status.replace(/[\r\n]/g, ' '));
    const items: Reply[] = [];
    for (;;) {
      api.lua_rawgeti(state, -1, items.length + 1);
      if (api.lua_type(state, -1) === types.nil) break;
      items.push(this.#pop(state, depth + 1));
    }
    api.lua_settop(state, -2);
    const form = items.length > 0 ? undefined : typedForms.find((name) => this.#has(state, name));
    if (form !== undefined) throw new Refusal(`A script cannot return {${form}=…}. Return texts, numbers and arrays.`);
    return items;
  }

  #has(state: number, name: string): boolean {
    this.#machine.pushText(state, name);
    this.#api.lua_rawget(state, -2);
    const isThere = this.#api.lua_type(state, -1) !== types.nil;
    this.#api.lua_settop(state, -2);
    return isThere;
  }

  /** Returns a member of the table on top of the stack, or undefined if that member is not a string. */
  #member(state: number, name: string): string | undefined {
    const api = this.#api;
    this.#machine.pushText(state, name);
    api.lua_rawget(state, -2);
    const text = api.lua_type(state, -1) === types.string ? this.#machine.textAt(state, -1) : undefined;
    api.lua_settop(state, -2);
    if (text !== undefined) this.#count(text.length);
    return text;
  }

  #count(bytes: number): void {
    this.#replyBytes += bytes + itemBytes;
    if (this.#replyBytes > resultBytesMax) throw new Refusal(`The reply has more than ${resultBytesMax} bytes.`);
  }

  #makeRoom(state: number, depth: number): void {
    if (depth <= depthMax && this.#api.lua_checkstack(state, 4) !== 0) return;
    throw new Refusal(`A value of the script is nested more than ${depthMax} levels deep.`);
  }
}

/**
 * Formats a Lua number as a command's argument. A 64-bit integer keeps all its digits, so that commands such as INCRBY
 * accept it.
 */
function argumentOf(number: number): string {
  if (!Number.isFinite(number)) return String(number).replace('Infinity', 'inf').toLowerCase();
  return String(Number.isInteger(number) && Math.abs(number) < 2 ** 63 ? BigInt(number) : number);
}

const sum = new DataView(new ArrayBuffer(8));

/**
 * Converts a number to a 32-bit integer, as `bit.tobit` does in Redis. Adding 3 * 2^51 rounds the number and leaves it
 * in the low 32 bits of the double.
 */
function int32Of(number: number): number {
  sum.setFloat64(0, number + 3 * 2 ** 51);
  return sum.getInt32(4);
}

let idle: Interpreter | undefined;

/** Creates an interpreter, and extends the script's deadline by the time that this takes. */
function load(limit: ScriptRun['limit']): Interpreter {
  const beganMs = performance.now();
  const interpreter = new Interpreter();
  if (limit.endMs !== undefined) limit.endMs += performance.now() - beganMs;
  return interpreter;
}

/** Runs a script, and loads Lua at first use. Throws a `Refusal` if the script exceeds a limit. */
export function runScript(run: ScriptRun): Reply {
  const interpreter = idle ?? load(run.limit);
  idle = undefined;
  try {
    const reply = interpreter.run(run);
    if (!interpreter.isBloated) idle = interpreter;
    return reply;
  } catch (error) {
    throw error instanceof Refusal ? error : new Refusal(`The script has made Lua fail: ${error}.`);
  }
}
