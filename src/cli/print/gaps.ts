import { type BitacoraError, FatalError } from '../../runtime/errors.ts';
import { UsageError } from '../../runtime/options/read-options.ts';

const advice: Readonly<Record<string, string>> = {
  bytes_limit: 'Raise --log-bytes-max, or read less with --since and --until.',
  unreadable: 'To go without it, leave it out of --topics.',
  undecoded: 'If the format is wrong, set --value-format, --schema-registry-url or --schema-path.',
  hidden: 'If it stays open, find it with "bitacora transactions list".',
  stopped_at_until: 'To find those too, add --read-to-end.',
  other_partitions: 'To find those too, remove --partitioner.',
};

/** Returns the line for a reason why a read of the log may have missed records, with the flag that helps. */
export function gapLine({ code, message }: { readonly code: string; readonly message: string }): string {
  return code in advice ? `${message.replace(/[^.]$/, '$&.')} ${advice[code]}` : message;
}

/** Converts the error of a query over the log into that of a command. */
export function commandErrorOf(error: BitacoraError): FatalError {
  const message = withFlags(error.detail, error.facts?.parameters ?? []);
  return new (error.code === 'parameter_invalid' ? UsageError : FatalError)(message, { cause: error });
}

/** Replaces the quoted names of these parameters with their flags, such as `"asOf"` with `--as-of`. */
export function withFlags(detail: string, parameters: readonly string[]): string {
  const flagOf = (name: string): string => `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`;
  return parameters.reduce((text, name) => text.replace(`"${name}"`, flagOf(name)), detail);
}
