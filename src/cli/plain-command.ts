import type { Options } from '../runtime/options/read-options.ts';
import type { Command } from './command.ts';

/**
 * Defines a command that has no option which a configuration file can set. Unlike `command`, it does not load the
 * options of a node, which takes longer than a whole `bitacora get`.
 */
export function plainCommand<const O extends Options>(definition: Command<O>): Command {
  return definition as unknown as Command;
}
