import { seesStatus } from '../../runtime/access.ts';
import { nameOf } from './command.ts';
import type { Reply } from './resp.ts';
import type { Call } from './session.ts';

/** The version of Redis whose commands the node implements. Clients read it to learn which features they can use. */
export const redisVersion = '7.4.0';

type Section = (call: Call) => Readonly<Record<string, string | number>>;

/**
 * The sections of INFO. They have those fields that clients and redis_exporter read and that have an equivalent in a
 * node.
 */
const sections: Readonly<Record<string, Section>> = {
  Server: () => ({
    redis_version: redisVersion,
    redis_mode: 'standalone',
    server_name: 'bitacora',
    arch_bits: 64,
    process_id: process.pid,
    uptime_in_seconds: Math.floor(process.uptime()),
  }),
  Clients: ({ shared }) => ({ connected_clients: shared.options.use().clients, blocked_clients: 0 }),
  Memory: () => {
    const bytes = process.memoryUsage.rss();
    return { used_memory: bytes, used_memory_rss: bytes, maxmemory_policy: 'noeviction' };
  },
  Persistence: () => ({ loading: 0 }),
  Stats: ({ shared }) => {
    const { commands, accepted } = shared.options.use();
    const total = [...commands.values()].reduce((sum, count) => sum + count, 0);
    return { total_connections_received: accepted, total_commands_processed: total, evicted_keys: 0 };
  },
  Replication: () => ({ role: 'master', connected_slaves: 0 }),
  CPU: () => {
    const { system, user } = process.cpuUsage();
    return { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) };
  },
  // The lines have the same format as in Redis. The times are always 0, because a node does not measure them.
  Commandstats: ({ shared }) =>
    Object.fromEntries(
      [...shared.options.use().commands].map(([name, calls]) => [
        `cmdstat_${name}`,
        `calls=${calls},usec=0,usec_per_call=0.00`,
      ]),
    ),
  Cluster: () => ({ cluster_enabled: 0 }),
  Keyspace: ({ table }) => {
    const { totals } = table.scans;
    const count = totals?.count();
    if (!count) return {};
    const { values, ttlMs } = totals!.expiring;
    return { db0: `keys=${count},expires=${Math.min(count, values)},avg_ttl=${Math.round(ttlMs / (values || 1))}` };
  },
};

/** These sections tell how busy the node is, so a JWT needs the right `status` for them. */
const statusSections = ['Clients', 'Memory', 'Stats', 'CPU', 'Commandstats'];

export function info(call: Call): Reply {
  const asked = call.args.map(nameOf);
  const isAll = asked.includes('all') || asked.includes('everything');
  const isDefault = asked.length === 0 || asked.includes('default');
  return Object.entries(sections)
    .filter(([title]) => isAll || (isDefault && title !== 'Commandstats') || asked.includes(title.toLowerCase()))
    .filter(([title]) => !statusSections.includes(title) || seesStatus(call.table.rights.client?.entry))
    .map(([title, section]) => {
      const lines = Object.entries(section(call)).map(([name, value]) => `${name}:${value}\r\n`);
      return `# ${title}\r\n${lines.join('')}`;
    })
    .join('\r\n');
}
