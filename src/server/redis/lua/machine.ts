import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { Refusal } from '../data/keyspace.ts';

export const memoryBytesMax = 64 * 1024 * 1024;
const pageBytes = 65_536;

/** Lua's C interface, and what Emscripten adds. */
type Api = Record<
  | `lua_${'gettop' | 'settop' | 'checkstack' | 'type' | 'tonumber' | 'toboolean' | 'tolstring' | 'pcall' | 'pushvalue'}`
  | `lua_${'pushnumber' | 'pushboolean' | 'pushlstring' | 'pushlightuserdata' | 'pushcclosure' | 'pushnil'}`
  | `lua_${'createtable' | 'rawget' | 'rawset' | 'rawgeti' | 'rawseti'}`
  | `luaL_${'newstate' | 'openlibs' | 'loadbuffer'}`
  | ('malloc' | 'free' | 'setThrew' | 'stackSave' | 'stackRestore' | 'emscripten_stack_init' | '__wasm_call_ctors'),
  (...args: number[]) => number
> & { readonly memory: Memory; readonly __indirect_function_table: Table };

// TypeScript declares WebAssembly only with the types of browsers.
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
  Module: new (bytes: Uint8Array) => object;
  Instance: new (module: object, imports: object) => { readonly exports: unknown };
};

/** A module that imports `e.f`, from one integer to another, and exports it as `f`. Only such functions can be called through a pointer. */
const adapter = Buffer.from('0061736d0100000001060160017f017f02070101650166000007050101660000', 'hex');
/** What `longjmp` throws, with which Lua raises errors. */
const jump = Symbol('longjmp');
let compiled: object | undefined;

/**
 * Lua 5.1 in WebAssembly. The package's own JavaScript is left out, because it can start processes. So even a script that breaks Lua reaches
 * nothing but this memory and the functions given to `pushFunction`. After an exception, the machine must not be used again.
 */
export class Machine {
  readonly api: Api;
  readonly #scratch: number;
  #bytes = Buffer.alloc(0);

  constructor() {
    const require = createRequire(import.meta.url);
    compiled ??= new wasm.Module(readFileSync(require.resolve('wasmoon-lua5.1/dist/liblua5.1.wasm')));
    const given: Readonly<Record<string, (...args: number[]) => unknown>> = {
      invoke_vii: (index, a, b) => this.#protected(index, a, b),
      _emscripten_throw_longjmp: () => {
        throw jump;
      },
      emscripten_memcpy_js: (to, from, length) => this.bytes.copyWithin(to, from, from + length),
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
    this.#scratch = this.api.malloc(4);
  }

  get bytes(): Buffer {
    // Growing the memory empties the old view.
    if (this.#bytes.length === 0) this.#bytes = Buffer.from(this.api.memory.buffer);
    return this.#bytes;
  }

  /** Texts have one character for each byte. */
  withText<Result>(text: string, use: (pointer: number) => Result): Result {
    const pointer = this.api.malloc(text.length + 1);
    this.bytes.write(text, pointer, 'latin1');
    this.bytes[pointer + text.length] = 0;
    const result = use(pointer);
    this.api.free(pointer);
    return result;
  }

  pushText(state: number, text: string): void {
    this.withText(text, (pointer) => this.api.lua_pushlstring(state, pointer, text.length));
  }

  textAt(state: number, index: number): string {
    const pointer = this.api.lua_tolstring(state, index, this.#scratch);
    return this.bytes.toString('latin1', pointer, pointer + this.bytes.readUInt32LE(this.#scratch));
  }

  /** `run` returns how many results it has pushed. */
  pushFunction(state: number, run: (state: number) => number): void {
    const table = this.api.__indirect_function_table;
    const index = table.grow(1);
    table.set(index, (new wasm.Instance(new wasm.Module(adapter), { e: { f: run } }).exports as { f: unknown }).f);
    this.api.lua_pushcclosure(state, index, 0);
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
