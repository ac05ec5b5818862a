// The types of `schemas/database.avdl` as avsc represents them.

export type ConsistencySymbol = 'LOCAL' | 'SESSION' | 'LINEARIZABLE';
export type WaitSymbol = 'APPLIED' | 'LOGGED';

/**
 * The next offset to read in a partition. `topic` names the topic to which the offset belongs. It has these special
 * values:
 * - In a response, null means the topic that has the table's name.
 * - In a request, '' means the topic that has the table's name.
 * - In a request, null tells the node not to check whether the table still uses the same topic.
 */
export interface PositionData {
  readonly partition: number;
  readonly position: number;
  readonly topic: string | null;
}

/** The fields that the Avro records `Value` and `Entry` share. */
export interface VersionData {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly expiresAtMs: number | null;
  readonly contentType: string | null;
}

export interface ReadingData {
  readonly found: (VersionData & { readonly value: Buffer }) | null;
  readonly source: 'LOG' | 'PEER';
  readonly partition: number;
  readonly position: number;
  readonly topic: string | null;
}

export interface WrittenData {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly applied: boolean;
  readonly topic: string | null;
}

/** The condition of a write. If `offset` is -1, only `exists` is checked, and any version matches. */
export interface ConditionData {
  readonly exists: boolean;
  readonly partition: number;
  readonly offset: number;
  readonly topic: string | null;
  readonly timestampMs?: number | null;
  readonly topicId?: string | null;
}

export interface WriteData {
  readonly key: Buffer;
  readonly value: Buffer | null;
  readonly ttlMs: number | null;
  readonly contentType: string | null;
  readonly onlyIf: ConditionData | null;
}

export interface ScanPageData {
  readonly entries: readonly (VersionData & { readonly key: Buffer; readonly value: Buffer | null })[];
  readonly after: Buffer | null;
  readonly positions: readonly PositionData[];
  readonly topic: string | null;
}

/** The fields that the Avro records `QueryPage`, `GroupPage` and `Counted` share. */
export interface QueryFactsData {
  readonly index: string | null;
  readonly examined: number;
  readonly notJson: number;
  readonly positions: readonly PositionData[];
  readonly topic: string | null;
}

export interface MatchData extends VersionData {
  readonly key: Buffer;
  readonly json: string;
  readonly included: string | null;
  readonly cut: string | null;
}

export interface QueryPageData extends QueryFactsData {
  readonly entries: readonly MatchData[];
  readonly after: string | null;
  readonly tables: readonly { readonly table: string; readonly positions: readonly PositionData[] }[];
}

export interface GroupPageData extends QueryFactsData {
  readonly groups: readonly string[];
  readonly after: string | null;
}

export interface CountedData extends QueryFactsData {
  readonly count: number;
}

export interface PlacementData {
  readonly partitioner: string;
  readonly kept: readonly boolean[];
}

export interface ChangePageData {
  readonly changes: readonly (VersionData & {
    readonly key: Buffer;
    readonly value: Buffer | null;
    readonly reason: 'DELETED' | 'EXPIRED' | null;
  })[];
  readonly position: string;
  readonly isCurrent: boolean;
  readonly topic: string | null;
}

export interface FailureData {
  readonly code: string;
  readonly status: number;
  readonly detail: string;
  readonly positions: readonly PositionData[];
  readonly current: ConditionData | null;
}

/**
 * The outcome for one key in the response to `multiGet`. It is an Avro union, whose value avsc wraps in an object under
 * the name of its type.
 */
export type EachReading = { readonly 'bitacora.rpc.Reading': ReadingData } | EachFailure;
export type EachWritten = { readonly 'bitacora.rpc.Written': WrittenData } | EachFailure;
export interface EachFailure {
  readonly 'bitacora.rpc.Failure': FailureData;
}

/** Parameters of every message that reads. */
export interface ReadParameters {
  readonly consistency: ConsistencySymbol;
  readonly positions: readonly PositionData[];
  readonly maxStaleMs: number | null;
}

export interface ScanParameters extends ReadParameters {
  readonly prefix: Buffer;
  readonly fromKey: Buffer | null;
  readonly toKey: Buffer | null;
  readonly after: Buffer | null;
  readonly limit: number;
  readonly keysOnly: boolean;
}

export interface CountParameters extends ReadParameters {
  readonly where: string;
  readonly prefix: Buffer;
}

export interface QueryParameters extends CountParameters {
  readonly sort: readonly string[];
  readonly fields: readonly string[] | null;
  readonly after: string | null;
  readonly limit: number;
  /** Only the message `queryIncluding` has this parameter. */
  readonly include?: string;
}

export interface GroupParameters extends Omit<QueryParameters, 'fields' | 'include'> {
  readonly group: string;
}

export interface WatchParameters {
  readonly prefix: Buffer;
  readonly key: Buffer | null;
  readonly initial: boolean;
  readonly position: string | null;
  readonly limit: number;
  readonly waitMs: number;
}

export interface MatchesParameters extends WatchParameters {
  readonly where: string;
}
