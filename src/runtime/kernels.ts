import { readFileSync } from 'node:fs';
import { onDemand } from './on-demand.ts';
import { packageFile } from './package-file.ts';

declare const WebAssembly: {
  Memory: new (pages: { initial: number }) => object;
  Module: new (bytes: Buffer) => object;
  Instance: new (module: object, imports: object) => { readonly exports: unknown };
};

export interface KernelMemory {
  readonly memory: { readonly buffer: ArrayBuffer };
}

/**
 * The kernels of a thread share this memory, so one reads what another has unpacked in its place. It never grows. That
 * would detach a buffer, after which V8 drops its optimized code, and checks each access to any typed array.
 */
const memory = onDemand(() => new WebAssembly.Memory({ initial: 1_152 }));

/**
 * Starts a kernel, which is the WebAssembly module built from kernels/NAME.ts. Returns undefined if it cannot run, as
 * in a program that was bundled into one file, or with too little address space. The caller must then use plain
 * JavaScript. With `ownPages`, the kernel gets its own memory of that many pages instead of the shared one.
 */
export function startKernel<Exports>(
  name: string,
  host: object = {},
  ownPages?: number,
): (Exports & KernelMemory) | undefined {
  try {
    const module = new WebAssembly.Module(readFileSync(packageFile(`dist/kernels/${name}.wasm`)));
    const own = ownPages === undefined ? undefined : new WebAssembly.Memory({ initial: ownPages });
    return new WebAssembly.Instance(module, { host, env: { memory: own ?? memory() } }).exports as Exports &
      KernelMemory;
  } catch {
    return undefined;
  }
}
