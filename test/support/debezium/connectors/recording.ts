import { readFixture, writeFixture } from '../fixture.ts';
import type { Answers, Database } from './database.ts';
import { mariadb } from './mariadb.ts';
import { mongodb } from './mongodb.ts';
import { postgresql } from './postgresql.ts';

export const databases: readonly Database[] = [postgresql, mariadb, mongodb];

export interface RecordedTopic {
  readonly mode: string;
  readonly table: string;
  readonly topic: string;
  readonly records: readonly (readonly [key: string, value: string | null])[];
}

/** What Debezium wrote about a database, and what the database answered afterwards. */
export interface Recording {
  readonly version: string;
  readonly seed: number;
  readonly topics: readonly RecordedTopic[];
  /** By table. */
  readonly answers: Readonly<Record<string, Answers>>;
}

export const readRecording = ({ name }: Database): Recording => readFixture(name.toLowerCase());

export const writeRecording = ({ name }: Database, recording: Recording): void =>
  writeFixture(name.toLowerCase(), recording);
