import { readFileSync } from 'node:fs';
import { packageFile } from './package-file.ts';

declare const WebAssembly: {
  Module: new (bytes: Buffer) => object;
  Instance: new (module: object, imports: object) => { readonly exports: unknown };
};

export interface KernelMemory {
  readonly memory: { readonly buffer: ArrayBuffer };
}

/**
 * Starts the kernel that was built from kernels/NAME.ts. Returns undefined if it cannot run, as in a program that was
 * bundled into one file, or with too little address space. The caller must then use plain code.
 */
export function startKernel<Exports>(name: string, host: object = {}): (Exports & KernelMemory) | undefined {
  try {
    const module = new WebAssembly.Module(readFileSync(packageFile(`dist/kernels/${name}.wasm`)));
    return new WebAssembly.Instance(module, { host }).exports as Exports & KernelMemory;
  } catch {
    return undefined;
  }
}
