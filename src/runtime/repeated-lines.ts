import type { Clock } from './clock.ts';

interface Line {
  readonly level: number;
  readonly time?: number;
  readonly msg?: unknown;
  readonly table?: unknown;
}

/** Lines that differ only in their table or topic. */
interface Kind {
  readonly line: Line;
  readonly text: string;
  /** The tables or topics whose log lines were written immediately, instead of being held back for merging. */
  readonly passed: Set<string>;
  /** The log lines that are held back for merging, by table or topic. */
  readonly held: Map<string, string>;
}

const info = 30;
const warn = 40;
/**
 * Log lines that are held back for merging are written once no further line about a table or topic has come for this
 * long.
 */
const quietMs = 500;
const waitMsMax = 3_000;
/** If at most this many tables or topics log the same message, their lines are written separately and not merged. */
const separateMax = 2;
/**
 * A merged line names at most this many tables or topics in its message. If there are more, its field `tables` or
 * `topics` lists them all.
 */
const namedMax = 20;
const topicPattern = /\b[Tt]opic "([\w.-]+)"/;

/**
 * Merges log lines that have the same message for many tables or topics into one line that names them all. To find such
 * lines, it delays them briefly:
 * - A warning with the field `table` is always delayed.
 * - Any other warning or info line is delayed once two tables or topics have logged its message. It is also delayed if
 *   an earlier line about its table or topic is still waiting.
 * - An error is never delayed.
 */
export class RepeatedLines {
  readonly #write: (json: string) => void;
  readonly #clock: Clock;
  readonly #kinds = new Map<string, Kind>();
  /** The tables or topics whose log lines are being held back to be merged with similar lines. */
  readonly #waiting = new Set<string>();
  #sinceMs: number | undefined;
  #cancel = (): void => {};

  constructor(write: (json: string) => void, clock: Clock) {
    this.#write = write;
    this.#clock = clock;
  }

  /** Takes a line of a `jsonLogger`. */
  write(json: string): void {
    const line = JSON.parse(json) as Line;
    if (line.level > warn) this.flush();
    if (!this.#hold(line, json)) this.#write(json);
  }

  /**
   * Writes all log lines that are held back. If more than two of them have the same message for different tables or
   * topics, they become one line.
   */
  flush(): void {
    const kinds = [...this.#kinds.values()];
    this.#kinds.clear();
    this.#waiting.clear();
    this.#sinceMs = undefined;
    this.#cancel();
    for (const kind of kinds) {
      if (kind.held.size > separateMax) this.#write(joined(kind));
      else for (const json of kind.held.values()) this.#write(json);
    }
  }

  #hold(line: Line, json: string): boolean {
    const { level, time, msg, table, ...fields } = line;
    if ((level !== info && level !== warn) || typeof msg !== 'string') return false;
    const topic = topicPattern.exec(msg)?.[1];
    // Find the table or topic that the line is about. The Kafka client's reports of outages have no field `table`, so
    // use the topic in their message.
    const name = typeof table === 'string' ? table : level === warn || msg.startsWith('reading ') ? topic : undefined;
    if (name === undefined) return false;
    const text = topic === undefined ? msg : withoutTopic(msg, topic);
    const key = JSON.stringify([level, table === undefined, text, fields]);
    if (this.#kinds.get(key)?.held.has(name)) this.flush();
    const kind = this.#kinds.get(key) ?? { line, text, passed: new Set(), held: new Map() };
    this.#kinds.set(key, kind);
    this.#flushLater();
    const isAmongFirst = kind.passed.has(name) || kind.passed.size < separateMax;
    if (isAmongFirst && !this.#waiting.has(name) && (level === info || table === undefined)) {
      kind.passed.add(name);
      return false;
    }
    kind.held.set(name, json);
    this.#waiting.add(name);
    return true;
  }

  #flushLater(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#sinceMs ??= nowMs;
    this.#cancel();
    const delayMs = Math.max(0, Math.min(quietMs, this.#sinceMs + waitMsMax - nowMs));
    this.#cancel = this.#clock.after(delayMs, () => this.flush());
  }
}

/**
 * Replaces the topic's name in a log message with TOPIC, so that messages about different topics can be compared. It
 * replaces the name only in quotes or after `topics alter`, because a name such as "a" or "copy" may also occur as an
 * ordinary word.
 */
function withoutTopic(text: string, topic: string): string {
  return text.replaceAll(`"${topic}"`, '"TOPIC"').replaceAll(`topics alter ${topic} `, 'topics alter TOPIC ');
}

function joined({ line: { table, msg, ...fields }, text, passed, held }: Kind): string {
  const names = [...held.keys()].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  const things = table === undefined ? 'topics' : 'tables';
  const rest = names.length > namedMax ? ` and ${names.length - namedMax} others` : '';
  const who = `${names.length} ${passed.size > 0 ? 'more ' : ''}${things} (${names.slice(0, namedMax).join(', ')}${rest})`;
  return `${JSON.stringify({ ...fields, ...(rest !== '' && { [things]: names }), msg: `${who}: ${text}` })}\n`;
}
