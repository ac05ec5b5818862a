import { expect } from 'chai';
import { FatalError } from '../../../src/runtime/errors.ts';
import { readOptions, type ValuesOf } from '../../../src/runtime/options/read-options.ts';
import { type Config, nodeConfig } from '../../../src/server/config/config.ts';
import { options } from '../../../src/server/config/options.ts';

export function valuesOf(environment: NodeJS.ProcessEnv, argv: readonly string[] = []): ValuesOf<typeof options> {
  return readOptions(options, argv, environment).values;
}

export function configOf(environment: NodeJS.ProcessEnv): Config {
  return nodeConfig(valuesOf(environment));
}

/** The one line that says why a node does not start. */
export function complaintOf(environment: NodeJS.ProcessEnv, argv: readonly string[] = []): string {
  try {
    nodeConfig(valuesOf(environment, argv));
  } catch (error) {
    expect(error).to.be.instanceOf(FatalError);
    const { message } = error as FatalError;
    expect(message).not.to.include('\n');
    return message;
  }
  throw new Error('the node would start');
}
