import { createRequire } from 'node:module';
import { type Logger, pino } from 'pino';
import { systemClock } from './clock.ts';
import { standardOutput } from './log-output.ts';
import { RepeatedLines } from './repeated-lines.ts';
import { printable } from './terminal-text.ts';

export type { Logger } from 'pino';

const require = createRequire(import.meta.url);

export const logLevels = ['fatal', 'error', 'warn', 'info', 'debug', 'trace', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

/**
 * Returns a logger that passes each message to `lines`, without its time and its fields. Without `lines`, nothing is
 * logged.
 */
export function loggerTo(
  lines?: Readonly<Record<'error' | 'warn' | 'info' | 'debug', (line: string) => void>>,
): Logger {
  if (lines === undefined) return jsonLogger('silent', () => {});
  const write = (json: string): void => {
    const { level, msg = '' } = JSON.parse(json) as { level: number; msg?: string };
    const name = level >= 50 ? 'error' : level >= 40 ? 'warn' : level >= 30 ? 'info' : 'debug';
    lines[name](printable(msg));
  };
  return jsonLogger('debug', write);
}

/** Passes each line to `write` as JSON, with its line break. */
export function jsonLogger(level: LogLevel, write: (json: string) => void): Logger {
  return pino({ level, base: null }, { write });
}

/**
 * Logs JSON lines to the standard output, or colored lines on a terminal. It drops lines rather than wait: see
 * `LogOutput`.
 */
export function createLogger(level: LogLevel, options: { terminal: boolean }): Logger {
  if (level === 'silent') return loggerTo();
  const lines = new RepeatedLines(logWriter(options), systemClock);
  // Prepend this listener, so that it runs before the exit listener of `LogOutput`, which writes the last lines.
  process.prependListener('exit', () => lines.flush());
  const logger = jsonLogger(level, (json) => lines.write(json));
  standardOutput().onResumed = (dropped) =>
    logger.warn(`dropped ${dropped} log line(s), because the standard output was full or failed`);
  return logger;
}

/** Returns a function that writes the lines of a `jsonLogger` to the standard output. */
export function logWriter(options: { terminal: boolean }): (json: string) => void {
  const format = logFormat(options);
  const output = standardOutput();
  return (json) => output.write(format(json));
}

/**
 * Returns a function that formats a JSON log line: colored for a terminal, and otherwise as JSON. Both formats escape
 * control characters, because messages and fields may quote users' keys, values and names.
 */
export function logFormat({ terminal }: { terminal: boolean }): (json: string) => string {
  if (!terminal) return (json) => `${printable(json.trimEnd())}\n`;
  // The library is loaded on demand, so that only a start at a terminal waits for it.
  const { prettyFactory } = require('pino-pretty') as typeof import('pino-pretty');
  const pretty = prettyFactory({ colorize: true, translateTime: 'SYS:HH:MM:ss', singleLine: true });
  return (json) => pretty(JSON.parse(json, printableField));
}

function printableField(name: string, value: unknown): unknown {
  if (typeof value === 'string') {
    // In a stack trace, keep the line break before each frame, so that the trace stays readable. All other line breaks
    // are escaped.
    return name === 'stack'
      ? value
          .split(/\n(?= {4}at )/)
          .map(printable)
          .join('\n')
      : printable(value);
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [printable(key), field]));
}
