import { execFileSync } from 'node:child_process';
import { expect } from 'chai';
import { typeScriptFlags } from '../../support/typescript/flags.ts';

const source = new URL('../../../src/runtime/tune-thread.ts', import.meta.url).href;

describe('a tuned thread', () => {
  it('has the same globals as plain values, which a program can still replace', () => {
    const code = `
      import { tuneThread } from '${source}';
      const before = { Buffer, performance };
      tuneThread();
      console.log(JSON.stringify(Object.keys(before).map((name) => {
        const { value, writable, configurable } = Object.getOwnPropertyDescriptor(globalThis, name);
        return value === before[name] && writable && configurable;
      })));`;
    const output = execFileSync(process.execPath, [...typeScriptFlags, '--input-type=module', '-e', code]);
    expect(JSON.parse(output.toString())).to.deep.equal([true, true]);
  });
});
