import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { Refusal, tooSlow } from '../data/keyspace.ts';
import { metered } from './metering.ts';

export const memoryBytesMax = 64 * 1024 * 1024;
export const types = { nil: 0, boolean: 1, number: 3, string: 4, table: 5 } as const;
const pageBytes = 65_536;
/** The number of function calls and loop iterations between two checks of the time limit. */
const stepsAtOnce = 20_000;
/**
 * Lua's WebAssembly code is instrumented to call an imported function at intervals, so that the time limit can be
 * checked. This is that import's name. We take over an existing import. This one fits because it returns an integer,
 * and only Lua's library `os` needs its original function.
 */
const refillName = '_emscripten_get_now_is_monotonic';
const scratchBytes = 4_096;
/** Strings up to this length are copied in a loop, which is faster than a native call of Node.js. */
const shortText = 24;

/** The functions of Lua's C interface, and those that Emscripten adds. */
type Api = Record<
  | `lua_${'gettop' | 'settop' | 'checkstack' | 'type' | 'tonumber' | 'toboolean' | 'tolstring' | 'pcall' | 'pushvalue'}`
  | `lua_${'pushnumber' | 'pushboolean' | 'pushlstring' | 'pushlightuserdata' | 'pushcclosure' | 'pushnil'}`
  | `lua_${'createtable' | 'rawget' | 'rawset' | 'rawgeti' | 'rawseti' | 'replace' | 'tocfunction' | 'concat' | 'error'}`
  | `luaL_${'newstate' | 'openlibs' | 'loadbuffer' | 'checklstring' | 'checknumber' | 'argerror' | 'where'}`
  | ('malloc' | 'free' | 'setThrew' | 'stackSave' | 'stackRestore' | 'emscripten_stack_init' | '__wasm_call_ctors'),
  (...args: number[]) => number
> & { readonly memory: Memory; readonly __indirect_function_table: Table };

// We declare these WebAssembly types ourselves, because TypeScript has them only in its type library for browsers.
interface Memory {
  readonly buffer: ArrayBuffer;
  grow(pages: number): number;
}
interface Table {
  get(index: number): (...args: number[]) => number;
  set(index: number, value: unknown): void;
  grow(count: number): number;
}
const wasm = Reflect.get(globalThis, 'WebAssembly') as {
  Module: { new (bytes: Uint8Array): object; imports(module: object): readonly { readonly name: string }[] };
  Instance: new (module: object, imports: object) => { readonly exports: unknown };
};

/**
 * A tiny WebAssembly module that turns a JavaScript function into a WebAssembly function, so that C code can call it
 * through a pointer. It imports the function as `e.f` and exports it as `f`. The function takes one integer and returns
 * one.
 */
const adapter = Buffer.from('0061736d0100000001060160017f017f02070101650166000007050101660000', 'hex');
/** The value that `longjmp` throws. Lua raises its errors with `longjmp`. */
const jump = Symbol('longjmp');
let compiled: object | undefined;

function compile(): object {
  const require = createRequire(import.meta.url);
  const file = readFileSync(require.resolve('wasmoon-lua5.1/dist/liblua5.1.wasm'));
  const refill = wasm.Module.imports(new wasm.Module(file)).findIndex(({ name }) => name === refillName);
  return new wasm.Module(metered(file, refill));
}

/**
 * Runs Lua 5.1 in WebAssembly. The JavaScript of the package wasmoon is not loaded, because it can start processes. So
 * even a script that exploits a bug in Lua can reach only this machine's memory and the functions given to
 * `pushFunction`. After an exception, the machine must not be used again.
 */
export class Machine {
  readonly api: Api;
  /** The deadline, by `performance.now()`. After it, running code throws a `Refusal`, which `pcall` does not catch. */
  endMs = Number.POSITIVE_INFINITY;
  /** The time limit that `endMs` was computed from. Only the error message uses it. */
  msMax = 0;
  readonly #scratch: number;
  #bytes = Buffer.alloc(0);

  constructor() {
    compiled ??= compile();
    const given: Readonly<Record<string, (...args: number[]) => unknown>> = {
      invoke_vii: (index, a, b) => this.#protected(index, a, b),
      _emscripten_throw_longjmp: () => {
        throw jump;
      },
      [refillName]: () => {
        this.checkTime();
        return stepsAtOnce;
      },
      emscripten_memcpy_js: (to, from, length) => {
        this.checkTime();
        this.bytes.copyWithin(to, from, from + length);
      },
      emscripten_resize_heap: (wanted) => this.#grow(wanted >>> 0),
      environ_sizes_get: (count, size) => {
        for (const at of [count, size]) this.bytes.writeUInt32LE(0, at);
        return 0;
      },
      environ_get: () => 0,
    };
    const refuse = (): never => {
      throw new Refusal('The script has made Lua fail.');
    };
    const imports = new Proxy(given, { get: (_, name: string) => given[name] ?? refuse });
    this.api = new wasm.Instance(compiled, { env: imports, wasi_snapshot_preview1: imports }).exports as Api;
    this.api.emscripten_stack_init();
    this.api.__wasm_call_ctors();
    this.#scratch = this.api.malloc(scratchBytes);
  }

  get bytes(): Buffer {
    // Growing the memory detaches the old buffer, whose length then becomes 0.
    if (this.#bytes.length === 0) this.#bytes = Buffer.from(this.api.memory.buffer);
    return this.#bytes;
  }

  /**
   * Copies the text, which has one character for each byte, into Lua's memory, and calls `use` with a pointer to it.
   */
  withText<Result>(text: string, use: (pointer: number) => Result): Result {
    const pointer = this.api.malloc(text.length + 1);
    this.bytes.write(text, pointer, 'latin1');
    this.bytes[pointer + text.length] = 0;
    const result = use(pointer);
    this.api.free(pointer);
    return result;
  }

  pushText(state: number, text: string): void {
    const { length } = text;
    const bytes = this.bytes;
    const at = this.#scratch;
    if (length > scratchBytes) {
      this.withText(text, (pointer) => this.api.lua_pushlstring(state, pointer, length));
      return;
    }
    if (length > shortText) bytes.write(text, at, 'latin1');
    else for (let i = 0; i < length; i += 1) bytes[at + i] = text.charCodeAt(i);
    this.api.lua_pushlstring(state, at, length);
  }

  lengthAt(state: number, index: number): number {
    this.api.lua_tolstring(state, index, this.#scratch);
    return this.bytes.readUInt32LE(this.#scratch);
  }

  /** Returns a copy of the bytes of the string at this stack index. */
  bytesAt(state: number, index: number): Buffer {
    const pointer = this.api.lua_tolstring(state, index, this.#scratch);
    const { bytes } = this;
    const copy = Buffer.allocUnsafe(bytes.readUInt32LE(this.#scratch));
    if (copy.length > shortText) bytes.copy(copy, 0, pointer, pointer + copy.length);
    else for (let i = 0; i < copy.length; i += 1) copy[i] = bytes[pointer + i]!;
    return copy;
  }

  textAt(state: number, index: number): string {
    const pointer = this.api.lua_tolstring(state, index, this.#scratch);
    return this.bytes.toString('latin1', pointer, pointer + this.bytes.readUInt32LE(this.#scratch));
  }

  /** Pushes a JavaScript function on Lua's stack. `run` must return how many results it has pushed. */
  pushFunction(state: number, run: (state: number) => number): void {
    const table = this.api.__indirect_function_table;
    const index = table.grow(1);
    const f = (state: number): number => {
      this.checkTime();
      return run(state);
    };
    table.set(index, (new wasm.Instance(new wasm.Module(adapter), { e: { f } }).exports as { f: unknown }).f);
    this.api.lua_pushcclosure(state, index, 0);
  }

  /**
   * Returns the C function on top of Lua's stack as a JavaScript function. A call of it gets no stack frame of its own,
   * so it sees its caller's arguments.
   */
  functionAtTop(state: number): (state: number) => number {
    return this.api.__indirect_function_table.get(this.api.lua_tocfunction(state, -1));
  }

  /** Throws an error that the script can catch, as `luaL_error` does. */
  raise(state: number, message: string): void {
    this.api.luaL_where(state, 1);
    this.pushText(state, message);
    this.api.lua_concat(state, 2);
    this.api.lua_error(state);
  }

  /** Throws an error about an argument of the running function. The script can catch it. */
  raiseAbout(state: number, index: number, message: string): void {
    this.bytes.write(`${message}\0`, this.#scratch, 'latin1');
    this.api.luaL_argerror(state, index, this.#scratch);
  }

  /** Throws a `Refusal` if the deadline has passed. A long loop that does not call Lua must call this. */
  checkTime(): void {
    if (performance.now() > this.endMs) throw tooSlow('script', this.msMax);
  }

  #protected(index: number, a: number, b: number): void {
    const stack = this.api.stackSave();
    try {
      this.api.__indirect_function_table.get(index)(a, b);
    } catch (error) {
      if (error !== jump) throw error;
      this.api.stackRestore(stack);
      this.api.setThrew(1, 0);
    }
  }

  #grow(wanted: number): number {
    if (wanted > memoryBytesMax) throw new Refusal(`The script needs more than ${memoryBytesMax} bytes of memory.`);
    const { length } = this.bytes;
    this.api.memory.grow(Math.ceil((Math.min(memoryBytesMax, Math.max(wanted, 2 * length)) - length) / pageBytes));
    return 1;
  }
}
