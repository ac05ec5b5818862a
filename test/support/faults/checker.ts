import { type Answered, isAnswered, isCounter, isWrite, type Operation } from './history.ts';

/** A record as a client other than ours has read it. */
export interface LogRecord {
  readonly partition: number;
  readonly offset: number;
  readonly key: string;
  /** null: a tombstone. */
  readonly value: string | null;
  /** Decides between the records of a key in different partitions. */
  readonly timeMs: number;
}

/** All that a node has in memory, and up to which position of each partition. */
export interface NodeState {
  readonly name: string;
  readonly positions: readonly number[];
  readonly entries: ReadonlyMap<string, { readonly offset: number; readonly value: string }>;
}

export interface Evidence {
  readonly history: readonly Operation[];
  /** The whole topic, in order of offsets in each partition. Compaction may have removed records. */
  readonly log: readonly LogRecord[];
  readonly nodes: readonly NodeState[];
  /** Whether all writes went through owners with tickets, so that those with a 504 keep their order too. */
  readonly hasTickets?: boolean;
}

interface Version {
  readonly offset: number;
  readonly value: string | null;
}

const examplesMax = 3;

/** What was promised to clients and not kept: one line for each promise, with examples. */
export function brokenPromises({ history, log, nodes, hasTickets = false }: Evidence): string[] {
  const breaches = new Breaches();
  const versions = new Versions(log);
  const others = log.filter((record) => !isCounter(record.key) && !versions.isCleanUp(record));
  checkWrites(history, others, breaches);
  checkCounters(history, log, breaches);
  const answered = history.filter(isAnswered);
  const ordered = history.filter(({ outcome, isTimedOut }) => outcome === 'ok' || (hasTickets && isTimedOut));
  checkOrder(ordered, others, breaches);
  for (const operation of answered) {
    const { offset } = operation.answer;
    if (offset === undefined || versions.confirm(operation, offset)) continue;
    breaches.add(
      operation.kind === 'get' ? 'a value was read that is not in the log' : 'an acknowledged write is not in the log',
      operation,
    );
  }
  for (const operation of answered) {
    if (operation.kind === 'get') checkRead(operation, versions, breaches);
  }
  checkLinearizableReads(answered, breaches);
  for (const node of nodes) checkNode(node, log, breaches);
  return breaches.lines;
}

/** What the log holds is what clients wrote, each write once at most, and none that was called failed. */
function checkWrites(history: readonly Operation[], log: readonly LogRecord[], breaches: Breaches): void {
  const puts = new Map<string, Operation>();
  const acknowledgedDeletes = new Set<string>();
  const unknownDeletes = new Map<string, number>();
  for (const operation of history) {
    const { kind, key, value, outcome, answer } = operation;
    if (kind === 'put') puts.set(value!, operation);
    if (kind !== 'delete') continue;
    if (answer) acknowledgedDeletes.add(`${answer.partition}:${answer.offset}`);
    if (outcome === 'unknown') unknownDeletes.set(key, (unknownDeletes.get(key) ?? 0) + 1);
  }
  const found = new Set<string>();
  for (const record of log) {
    const { partition, offset, key, value } = record;
    if (value === null) {
      if (acknowledgedDeletes.has(`${partition}:${offset}`)) continue;
      const left = unknownDeletes.get(key) ?? 0;
      if (left === 0) breaches.add('a delete is in the log that failed or that nobody sent', record);
      unknownDeletes.set(key, left - 1);
      continue;
    }
    const put = puts.get(value);
    if (put?.key !== key) breaches.add('a record is in the log that nobody wrote', record);
    else if (put.outcome === 'failed') breaches.add('a write that failed is in the log', put);
    if (found.has(value)) breaches.add('a write is in the log twice', record);
    found.add(value);
  }
}

/** No put lies in the log behind an acknowledged write of its key that was called after its response. */
function checkOrder(history: readonly Operation[], log: readonly LogRecord[], breaches: Breaches): void {
  const records = new Map(log.map((record) => [record.value, record]));
  const acknowledged = new Map<string, Answered[]>();
  for (const write of history.filter(isAnswered).filter(isWrite)) {
    const place = `${write.answer.partition}:${write.key}`;
    if (acknowledged.get(place)?.push(write) === undefined) acknowledged.set(place, [write]);
  }
  for (const put of history) {
    const record = put.kind === 'put' ? records.get(put.value!) : undefined;
    if (record === undefined) continue;
    const later = acknowledged
      .get(`${record.partition}:${put.key}`)
      ?.find(({ calledUs, answer }) => calledUs > put.returnedUs && answer.offset! < record.offset);
    if (later !== undefined) breaches.add('a write took effect after a later one', { put, later, record });
  }
}

/** A counter takes each value once. It counts every increment that was acknowledged, and none that failed. */
function checkCounters(history: readonly Operation[], log: readonly LogRecord[], breaches: Breaches): void {
  const highest = new Map<string, LogRecord>();
  const countOf = (key: string): number => Number(highest.get(key)?.value ?? -1);
  const records = log.filter(({ key }) => isCounter(key));
  const last = new Map<string, number>();
  const logged = new Set<string>();
  for (const record of records) {
    const { partition, key, value } = record;
    const grows = Number(value) > (last.get(`${partition}:${key}`) ?? -1) && !logged.has(`${key}=${value}`);
    if (!grows) breaches.add('a counter in the log did not grow', record);
    last.set(`${partition}:${key}`, Number(value));
    logged.add(`${key}=${value}`);
    if (Number(value) > countOf(key)) highest.set(key, record);
  }
  const possible = new Map<string, number>();
  const returned = new Set<string>();
  for (const operation of history) {
    const { kind, key, value, outcome } = operation;
    if (kind === 'incr' && outcome !== 'failed') possible.set(key, (possible.get(key) ?? 0) + 1);
    if (outcome !== 'ok' || (kind !== 'incr' && kind !== 'peek')) continue;
    if (Number(value) > countOf(key)) breaches.add('a count was returned that the log does not reach', operation);
    if (kind === 'peek') continue;
    if (returned.has(`${key}=${value}`)) breaches.add('two increments returned the same count', operation);
    returned.add(`${key}=${value}`);
  }
  for (const [key, record] of highest) {
    const increments = possible.get(key) ?? 0;
    if (countOf(key) > increments) breaches.add('a counter is higher than its increments', { ...record, increments });
  }
}

/** A response is the state of the log at the position that it names, and a session's positions never go back. */
function checkRead(read: Answered, versions: Versions, breaches: Breaches): void {
  const { key, answer, consistency } = read;
  const { position, offset, seenPosition } = answer;
  const latest = versions.latest(answer.partition, key, position);
  const expected = latest === undefined || latest.value === null ? undefined : latest.offset;
  // The response names one partition, and the tombstone may be in another.
  const mayBeDeleted = offset === undefined && versions.isDeletedOutside(answer.partition, key);
  if (offset !== expected && !mayBeDeleted) {
    const promise =
      expected === undefined
        ? 'a deleted value was read'
        : 'a read did not return the latest value at the position that it names';
    breaches.add(promise, { ...read, expected: latest });
  }
  if (consistency === 'session' && position < seenPosition) breaches.add('a session went back in time', read);
}

/** Every write that was acknowledged before the call is below the position of the response, whatever its key. */
function checkLinearizableReads(answered: readonly Answered[], breaches: Breaches): void {
  const writes = answered.filter(({ kind }) => kind !== 'get').sort((a, b) => a.returnedUs - b.returnedUs);
  const reads = answered.filter(({ consistency }) => consistency === 'linearizable');
  const newest: Answered[] = [];
  let next = 0;
  for (const read of reads.sort((a, b) => a.calledUs - b.calledUs)) {
    for (; next < writes.length && writes[next]!.returnedUs < read.calledUs; next += 1) {
      const write = writes[next]!;
      const { partition, position } = write.answer;
      if (position > (newest[partition]?.answer.position ?? 0)) newest[partition] = write;
    }
    const write = newest[read.answer.partition];
    if (write !== undefined && write.answer.position > read.answer.position) {
      breaches.add('a linearizable read missed a write that was acknowledged before it', { read, write });
    }
  }
}

/** The node holds the last value of each key below its positions, and nothing else. */
function checkNode({ name, positions, entries }: NodeState, log: readonly LogRecord[], breaches: Breaches): void {
  const copies = new Map<string, LogRecord>();
  for (const record of log) {
    if (record.offset < (positions[record.partition] ?? 0)) copies.set(`${record.partition}:${record.key}`, record);
  }
  const isLive = ({ value }: LogRecord): number => Number(value !== null);
  const winnersLast = [...copies.values()].sort(
    (a, b) => a.timeMs - b.timeMs || isLive(a) - isLive(b) || a.partition - b.partition,
  );
  const fold = new Map<string, LogRecord>();
  for (const record of winnersLast) {
    if (record.value === null) fold.delete(record.key);
    else fold.set(record.key, record);
  }
  for (const [key, { offset, value }] of fold) {
    const entry = entries.get(key);
    if (entry?.offset !== offset || entry.value !== value) {
      breaches.add(`${name} differs from the log`, { key, expected: { offset, value }, found: entry });
    }
  }
  for (const [key, found] of entries) {
    if (!fold.has(key)) breaches.add(`${name} differs from the log`, { key, expected: undefined, found });
  }
}

/**
 * Every version of every key that is known: from the log, and from what clients were told before compaction took it.
 */
class Versions {
  /** By partition and key. */
  readonly #byKey = new Map<string, Version[]>();
  readonly #tombstones = new Map<string, LogRecord[]>();
  readonly #log = new Map<string, LogRecord>();

  constructor(log: readonly LogRecord[]) {
    for (const record of log) {
      this.#log.set(`${record.partition}:${record.offset}`, record);
      this.#of(record.partition, record.key).push(record);
      if (record.value === null) {
        this.#tombstones.set(record.key, [...(this.#tombstones.get(record.key) ?? []), record]);
      }
    }
  }

  /** Whether the log holds what the client was told, or a later version of the key in its place. */
  confirm({ kind, key, value, answer }: Answered, offset: number): boolean {
    const record = this.#log.get(`${answer.partition}:${offset}`);
    const told = { offset, value: kind === 'delete' ? null : value! };
    if (record !== undefined) return record.key === key && record.value === told.value;
    const versions = this.#of(answer.partition, key);
    if ((versions.at(-1)?.offset ?? -1) < offset) return false;
    const place = versions.findIndex((version) => version.offset >= offset);
    if (versions[place]!.offset === offset) return versions[place]!.value === told.value;
    versions.splice(place, 0, told);
    return true;
  }

  /** The last version below `position`. */
  latest(partition: number, key: string, position: number): Version | undefined {
    return this.#of(partition, key).findLast(({ offset }) => offset < position);
  }

  isDeletedOutside(partition: number, key: string): boolean {
    return this.#tombstones.get(key)?.some((tombstone) => tombstone.partition !== partition) ?? false;
  }

  /** Whether a node may have written this tombstone by itself, after a later delete in the key's new home. */
  isCleanUp({ partition, key, value, timeMs }: LogRecord): boolean {
    const isLater = (other: LogRecord): boolean => other.partition !== partition && other.timeMs > timeMs;
    return value === null && this.#tombstones.get(key)!.some(isLater);
  }

  #of(partition: number, key: string): Version[] {
    let versions = this.#byKey.get(`${partition}:${key}`);
    if (versions === undefined) {
      versions = [];
      this.#byKey.set(`${partition}:${key}`, versions);
    }
    return versions;
  }
}

class Breaches {
  readonly #cases = new Map<string, { count: number; examples: string[] }>();

  add(promise: string, example: object): void {
    const cases = this.#cases.get(promise) ?? { count: 0, examples: [] };
    this.#cases.set(promise, cases);
    cases.count += 1;
    if (cases.examples.length < examplesMax) cases.examples.push(JSON.stringify(example));
  }

  get lines(): string[] {
    return [...this.#cases].map(([promise, { count, examples }]) =>
      [`${promise} (${count} times), for example`, ...examples].join('\n  '),
    );
  }
}
