// Starts the programs that bitacora is compared with. A missing one fails the benchmark, because a slower peer would
// otherwise pass for the fastest.
import { type DuckDBConnection, DuckDBInstance } from '@duckdb/node-api';
import { run } from '../../test/support/conformance/program.ts';
import { Postgres } from '../../test/support/debezium/postgres.ts';
import { findPeer, type PeerProgram } from '../../test/support/judges/peer-program.ts';
import type { Stage } from '../stage.ts';

export async function pathOf(program: PeerProgram): Promise<string> {
  const path = await findPeer(program);
  if (path === undefined) throw new Error(`This benchmark cannot run without ${program.file}: ${program.howToGet}`);
  return path;
}

/** Returns the program's path, and notes its version for the page. */
export async function requireProgram(stage: Stage, program: PeerProgram, versionFlag = '--version'): Promise<string> {
  const path = await pathOf(program);
  // The exit code does not matter, because wrk ends with 1 after it has printed its version.
  noteVersion(stage, program.name, (await run(path, [versionFlag])).stdout);
  return path;
}

/** Notes the first version number in the text. */
export function noteVersion(stage: Stage, name: string, text: string): void {
  stage.versions[name] = /\d+(\.\d+)+/.exec(text)?.[0] ?? 'of an unknown version';
}

/** Starts a PostgreSQL that has the memory to hold all rows, and to sort them. */
export async function startPostgres(stage: Stage): Promise<Postgres> {
  const postgres = await Postgres.launch();
  stage.defer(() => postgres.stop());
  await postgres.sql(`ALTER SYSTEM SET shared_buffers = '2GB'; ALTER SYSTEM SET max_wal_size = '8GB';
    ALTER SYSTEM SET maintenance_work_mem = '512MB'; ALTER SYSTEM SET plan_cache_mode = force_generic_plan;`);
  await postgres.restart();
  noteVersion(stage, 'PostgreSQL', (await postgres.sql('SHOW server_version')).join());
  return postgres;
}

/** Opens a DuckDB in the memory of this process. It may use all processors. */
export async function startDuckDb(stage: Stage): Promise<DuckDBConnection> {
  const duckDb = await (await DuckDBInstance.create()).connect();
  stage.defer(() => duckDb.closeSync());
  noteVersion(stage, 'DuckDB', (await duckDb.runAndReadAll('SELECT version()')).getRows().join());
  return duckDb;
}
