// Loads DuckDB's package with `require`. An `import` would first scan its nearly 200 files for exports, which takes
// longer than running them. Other files import only types from the package.

import { createRequire } from 'node:module';
import type * as api from '@duckdb/node-api';

const require = createRequire(import.meta.url);

export const {
  BIGINT,
  BLOB,
  BOOLEAN,
  DATE,
  DECIMAL,
  DOUBLE,
  DuckDBDataChunk,
  DuckDBInstance,
  DuckDBScalarFunction,
  INTEGER,
  INTERVAL,
  TIMESTAMP,
  TIMESTAMPTZ,
  VARCHAR,
  blobValue,
} = require('@duckdb/node-api') as typeof api;

export type DuckDBDataChunk = api.DuckDBDataChunk;
export type DuckDBInstance = api.DuckDBInstance;
export type DuckDBScalarFunction = api.DuckDBScalarFunction;
