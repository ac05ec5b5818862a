import { partitioners } from '../kafka/partitioner.ts';
import { clockAhead } from '../runtime/clock.ts';
import type { Partitioning } from '../table/homes.ts';
import { type Ownership, type SplitKey, splitExamplesMax } from '../table/table.ts';
import { type PeerHttp, PeerRequestError } from './peer-http.ts';

/** The facts that a node reports at `/health/node`, for `bitacora doctor`. */
export interface NodeFacts {
  readonly version: string;
  /** The settings that must be equal on all nodes of a cluster, by the names of their variables. */
  readonly settings: Readonly<Record<string, string>>;
  /** The `max.message.bytes` that the node's topics should have. */
  readonly maxMessageBytes: number;
  readonly memory: { readonly usedBytes: number; readonly maxBytes: number };
  /** How many peers the node knows, and how many of them respond to it. */
  readonly peers: { readonly known: number; readonly reachable: number };
  /** How the node chooses the partition of a key, by topic. */
  readonly tables: Readonly<Record<string, Partitioning>>;
  /** For each topic, even one with a single partition: the number of partitions that owners write keys to. */
  readonly ownership?: Readonly<Record<string, Partial<Ownership>>> | undefined;
  /**
   * The format settings to recommend, such as `VALUE_FORMAT=debezium`, for each topic whose records come from Kafka
   * Connect or Debezium.
   */
  readonly betterFormats?: Readonly<Record<string, string>> | undefined;
  /**
   * For each topic whose values wrap their data in an envelope, such as a Debezium change event: how many times larger
   * the values are than the data alone. A topic is listed only if the setting `keep: rows`, which stores just the data,
   * would save memory.
   */
  readonly envelopeRatios?: Readonly<Record<string, number>> | undefined;
  /** The partitions and offsets of some split keys, by topic. */
  readonly splitExamples?: Readonly<Record<string, readonly SplitKey[]>> | undefined;
}

const factsBytesMax = 1024 * 1024;
const textLengthMax = 1_000;

/**
 * Fetches a node's facts, and estimates how far its clock is ahead of this machine's. Rejects with a
 * `PeerRequestError`.
 */
export async function askFacts(
  http: PeerHttp,
  timeoutMs: number,
): Promise<NodeFacts & { readonly clockAheadMs: number }> {
  const askedAtMs = Date.now();
  const { status, headers, body } = await http.send({
    path: '/health/node',
    accept: 'application/json',
    timeoutMs,
    bodyBytesMax: factsBytesMax,
  });
  const answeredAtMs = Date.now();
  const facts = status === 200 ? parseFacts(body.toString()) : undefined;
  if (facts === undefined) throw new PeerRequestError('failed', `it has no /health/node (status ${status})`);
  // The header `Date` has only whole seconds, so the node's time may be up to 999 ms later.
  const shownMs = Date.parse(String(headers.date));
  return { ...facts, clockAheadMs: clockAhead([shownMs, shownMs + 999], [askedAtMs, answeredAtMs]) };
}

/** Returns undefined unless the text has valid facts of a node. */
export function parseFacts(text: string): NodeFacts | undefined {
  try {
    const told = JSON.parse(text) as NodeFacts;
    const { version, settings, maxMessageBytes, memory, peers, tables } = told;
    const { ownership, betterFormats, envelopeRatios, splitExamples } = told;
    const counts = [maxMessageBytes, memory.usedBytes, memory.maxBytes, peers.known, peers.reachable];
    counts.push(...Object.values(envelopeRatios ?? {}));
    const texts = [version, ...Object.values(betterFormats ?? {})];
    for (const table of Object.values(tables)) {
      const names = [table.partitioner, ...Object.keys(table.fits)];
      if (!names.every((name) => Object.hasOwn(partitioners, name))) return undefined;
      counts.push(table.splitKeys, ...Object.values(table.fits));
    }
    for (const examples of Object.values(splitExamples ?? {})) {
      if (examples.length > splitExamplesMax || examples.some(({ length }) => !(length > 0))) return undefined;
      for (const places of examples) for (const { partition, offset } of places) counts.push(partition, offset);
    }
    for (const { partitions = 0, oldRecords = 0 } of Object.values(ownership ?? {})) {
      counts.push(partitions, oldRecords);
    }
    if (!counts.every((count) => Number.isSafeInteger(count) && count >= 0)) return undefined;
    if (!texts.every((each) => typeof each === 'string' && each.length <= textLengthMax)) return undefined;
    // Check the type of the settings, but not their length, because a single setting may list all tables. The size
    // limit of the response is enough.
    if (!Object.values(settings).every((each) => typeof each === 'string')) return undefined;
    // Control characters are refused, because these texts are printed on a terminal.
    if (/\p{Cc}/u.test([...texts, ...Object.entries(settings).flat(), ...Object.keys(tables)].join(''))) {
      return undefined;
    }
    return {
      version,
      settings,
      maxMessageBytes,
      memory,
      peers,
      tables,
      ...(ownership && { ownership }),
      ...(splitExamples && { splitExamples }),
      ...(betterFormats && { betterFormats }),
      ...(envelopeRatios && { envelopeRatios }),
    };
  } catch {
    return undefined;
  }
}
