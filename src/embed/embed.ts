export type { Aggregate, Aggregates, Every, Group, Where } from '../query/javascript.ts';
export { BitacoraError, type ErrorCode } from '../runtime/errors.ts';
export type { Entry } from './decoded-values.ts';
export { JsonNumber, type NumberOptions } from './json-numbers.ts';
export { Kafka, type KafkaOptions, type LogLines } from './kafka.ts';
export { kafkaSettings } from './kafka-settings.ts';
export type { LiveCountOptions, LiveEntries, LiveFindOptions, LiveGroupOptions, LiveGroups } from './live.ts';
export type { CountOptions, FindOptions, GroupOptions, Indexes } from './queries.ts';
export { type Replicated, type ReplicateOptions, replicate, type StateMachine } from './replicate.ts';
export type { StreamRecord } from './streams/plan.ts';
export type { RunningStream, RunStreamOptions, StreamStatus } from './streams/running-stream.ts';
export {
  type Groups,
  type Reduced,
  type Stream,
  stream,
  type Topology,
} from './streams/stream.ts';
export type { OnError } from './streams/task.ts';
export {
  type ChangesOptions,
  type OpenTableOptions,
  openTable,
  type Progress,
  type TableChange,
  type TopicTable,
  UndecodableError,
} from './topic-table.ts';
export {
  avro,
  bytes,
  type Format,
  type FormatOf,
  formatNamed,
  json,
  type RegistryOptions,
  registry,
  string,
} from './value-formats.ts';
