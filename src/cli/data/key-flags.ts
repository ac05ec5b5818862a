import { oneOf } from '../../runtime/options/option-types.ts';

/** The flag --key-encoding of the commands that name keys. */
export const keyEncoding = {
  type: oneOf('text', 'base64'),
  help: 'base64: keys and prefixes in the command are stored bytes in base64, as --json shows a binary key. Default: text.',
} as const;
