import { integer, oneOf } from '../../runtime/options/option-types.ts';
import { byteSize, milliseconds } from '../../runtime/options/quantities.ts';
import type { Options } from '../../runtime/options/read-options.ts';
import { processBytesMin } from '../../sql/limits.ts';

export const usualSqlProcesses = 4;

export const sqlOptions = {
  sqlPort: {
    env: 'BITACORA_SQL_PORT',
    type: integer(1, 65535),
    defaultNote: 'off',
    help: 'Port for clients of PostgreSQL, which read tables with SQL. It listens on API_HOST, with the same tokens and the same TLS as the HTTP API. See docs/SQL.md.',
  },
  sqlRecords: {
    env: 'BITACORA_SQL_RECORDS',
    type: oneOf('memory', 'log', 'complete'),
    default: 'complete',
    help: 'What SQL does if memory lacks older records of a table: see only memory, read the log within its limits, or read the log and fail beyond them. It applies to HTTP and agents, and is the default of bitacora.records on the SQL port.',
  },
  sqlTimeoutMs: {
    env: 'BITACORA_SQL_TIMEOUT_MS',
    type: milliseconds(100, 86_400_000),
    default: '60000',
    help: 'How long a SQL statement may work. The time for copying its tables, and for which its result waits for the client, does not count.',
  },
  sqlMemoryMax: {
    env: 'BITACORA_SQL_MEMORY_MAX',
    type: byteSize(processBytesMin),
    defaultNote:
      'a quarter of the machine or container divided by BITACORA_SQL_PROCESSES_MAX, or 1 GiB if that is more. It is less if that does not fit, but at least 768 MiB',
    help: 'Memory for each process that runs SQL, with its copies of tables. It is not a part of MEMORY_MAX. A container must have room for both.',
  },
  sqlProcessesMax: {
    env: 'BITACORA_SQL_PROCESSES_MAX',
    type: integer(0, 64),
    defaultNote: `as many as fit into half of the free memory, or into what MEMORY_MAX leaves, and at most ${usualSqlProcesses}`,
    help: 'How many processes may run SQL. Clients that may read the same rows share one. 0 turns SQL off.',
  },
  sqlIdleMs: {
    env: 'BITACORA_SQL_IDLE_MS',
    type: milliseconds(100, 86_400_000),
    default: '600000',
    help: 'How long a SQL process stays without statements, and a result or cursor without being read. The next statement then copies its tables again.',
  },
} as const satisfies Options;
