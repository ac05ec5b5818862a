import { type Logger, pino } from 'pino';
import { systemClock } from './clock.ts';
import type { LogLevel } from './log-levels.ts';
import { standardOutput } from './log-output.ts';
import { RepeatedLines } from './repeated-lines.ts';
import { printable } from './terminal-text.ts';

export type { Logger } from 'pino';

interface LogEntry {
  readonly level: number;
  readonly time: number;
  readonly msg?: string;
  readonly err?: { stack?: string };
}

const ansiColors = { red: 31, green: 32, yellow: 33, blue: 34, cyan: 36, gray: 90 };

/**
 * Returns a logger that passes each message to `lines`, without its time and its fields. Without `lines`, nothing is
 * logged.
 */
export function loggerTo(
  lines?: Readonly<Record<'error' | 'warn' | 'info' | 'debug', (line: string) => void>>,
): Logger {
  if (lines === undefined) return jsonLogger('silent', () => {});
  const write = (json: string): void => {
    const { level, msg = '' } = JSON.parse(json) as LogEntry;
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
  return terminal ? coloredEntry : (json) => `${printable(json.trimEnd())}\n`;
}

function coloredEntry(json: string): string {
  const { level, time, msg = '', ...fields } = JSON.parse(json) as LogEntry;
  const levelColor = level >= 50 ? 'red' : level >= 40 ? 'yellow' : level >= 30 ? 'green' : 'blue';
  const label = colored(levelColor, pino.levels.labels[level]!.toUpperCase());
  const localTime = new Date(time).toTimeString().slice(0, 8);
  // Each frame of a stack trace gets a line. All other line breaks are escaped.
  const frames = typeof fields.err?.stack === 'string' ? fields.err.stack.split(/\n(?= {4}at )/) : [];
  delete fields.err?.stack;
  const details = Object.keys(fields).length > 0 ? ` ${colored('gray', JSON.stringify(fields))}` : '';
  const trace = frames.map((frame) => `    ${printable(frame)}\n`).join('');
  return `[${localTime}] ${label}: ${colored('cyan', msg)}${details}\n${trace}`;
}

function colored(color: keyof typeof ansiColors, text: string): string {
  return `\u001b[${ansiColors[color]}m${printable(String(text))}\u001b[39m`;
}
