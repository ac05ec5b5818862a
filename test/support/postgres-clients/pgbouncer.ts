import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { runWell } from '../conformance/program.ts';
import { findPeer, PeerServer } from '../judges/peer-program.ts';
import { Unavailable } from '../kafka/unavailable.ts';

export interface PgBouncer {
  readonly server: PeerServer;
  /** Before 1.21, PgBouncer cannot share prepared statements, so it pools only whole sessions. Debian 12 has 1.18. */
  readonly poolsTransactions: boolean;
}

/** With these settings, the transactions of all clients share one connection. */
const transactionPool = [
  'pool_mode = transaction',
  'default_pool_size = 1',
  'max_prepared_statements = 200',
  'track_extra_parameters = IntervalStyle, bitacora.records, bitacora.consistency, bitacora.max_stale_ms',
];

/** Starts PgBouncer in front of a port. */
export async function startPgBouncer(serverPort: number): Promise<PgBouncer> {
  const howToGet = 'apt-get install pgbouncer';
  const program = await findPeer({ name: 'PgBouncer', file: 'pgbouncer', variable: 'PGBOUNCER', howToGet });
  if (program === undefined) throw new Unavailable('there is no PgBouncer');
  const { stdout: version } = await runWell(program, ['--version']);
  const poolsTransactions = version.localeCompare('PgBouncer 1.21', 'en', { numeric: true }) > 0;
  const server = await PeerServer.start(
    program,
    async ({ port, folder }) => {
      const lines = [
        '[databases]',
        `postgres = host=127.0.0.1 port=${serverPort} user=postgres`,
        '[pgbouncer]',
        'listen_addr = 127.0.0.1',
        `listen_port = ${port}`,
        'unix_socket_dir =',
        'auth_type = any',
        ...(poolsTransactions ? transactionPool : []),
      ];
      const file = join(folder, 'pgbouncer.ini');
      await writeFile(file, `${lines.join('\n')}\n`);
      // PgBouncer refuses to run as root.
      return process.getuid?.() === 0 ? ['--user', 'nobody', file] : [file];
    },
    (port) => {
      const socket = connect(port, '127.0.0.1');
      return once(socket, 'connect').finally(() => socket.destroy());
    },
  );
  return { server, poolsTransactions };
}
