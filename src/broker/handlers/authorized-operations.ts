import type { ClientAccess } from '../security/client-access.ts';

/** The value that a response has in place of a mask if the client did not ask for its authorized operations. */
export const notAsked = -2147483648;

/** The bit of each operation in a mask (KIP-430). */
const bits = {
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  clusterAction: 9,
  describeConfigs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
} as const;
type Operation = keyof typeof bits;

/**
 * Functions that return the operations that a client may perform on a topic, a group or the cluster, as a bit mask for
 * a response.
 */
export const authorizedOperations = {
  topic: (access: ClientAccess, name: string): number =>
    maskOf(
      access.mayUseTopic(name, 'any') && ['describe', 'describeConfigs'],
      access.mayUseTopic(name, 'read') && ['read'],
      access.mayUseTopic(name, 'write') && ['write'],
      access.mayUseTopic(name, 'admin') && ['create', 'delete', 'alter', 'alterConfigs'],
    ),
  group: (access: ClientAccess, groupId: string): number =>
    maskOf(
      access.may('group', groupId) && ['read', 'delete', 'describe'],
      access.may('cluster') && ['describeConfigs', 'alterConfigs'],
    ),
  cluster: (access: ClientAccess): number =>
    maskOf(
      access.mayUseSomeTopic('write') && ['idempotentWrite'],
      access.may('cluster') && ['create', 'alter', 'describe', 'clusterAction', 'describeConfigs', 'alterConfigs'],
    ),
};

function maskOf(...allowed: (false | readonly Operation[])[]): number {
  return allowed.flatMap((operations) => operations || []).reduce((mask, name) => mask | (1 << bits[name]), 0);
}
