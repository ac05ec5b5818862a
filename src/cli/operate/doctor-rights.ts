import type { Brokers } from '../../kafka/connection/brokers.ts';
import { mayUseTransactionalId, type TopicRight, topicRights } from '../../kafka/rights.ts';
import { membersSuffix } from '../../runtime/access.ts';
import type { Problem } from './findings.ts';

const reading: readonly TopicRight[] = ['Read', 'Describe', 'DescribeConfigs'];
const otherLogin = 'If nodes have another login, run this command with theirs.';
const list = new Intl.ListFormat('en-GB');

/** Reports the rights that a node with this login would lack for serving `topic`. */
export async function rightsFaults(brokers: Brokers, topic: string, isReadOnly: boolean): Promise<Problem[]> {
  const problems: Problem[] = [];
  const lacks = (rights: readonly string[], resource: string, effect: string, otherwise = otherLogin): void => {
    problems.push(...lack(rights, resource, effect, otherwise));
  };
  const { missing, partitions } = await topicRights(brokers, topic);
  const needed = missing.filter((right) => reading.includes(right) || (right === 'Write' && !isReadOnly));
  const name = `topic "${topic}"`;
  if (needed.includes('Read')) lacks(needed, name, 'a node cannot serve it');
  else if (needed.includes('Write')) lacks(needed, name, 'writes fail', 'If nodes only read, set READ_ONLY=true.');
  else lacks(needed, name, 'a node cannot check that it is compacted, and takes writes only with ALLOW_RETENTION=true');
  if (isReadOnly) return problems;

  const side = topic + membersSuffix;
  const { missing: missingOnSide } = await topicRights(brokers, side);
  lacks(
    missingOnSide,
    `topic "${side}"`,
    'nodes cannot meet there, and refuse writes that need an owner, such as conditional ones',
  );
  const ids = Array.from({ length: partitions || 1 }, (_, partition) => `bitacora:${topic}:${partition}`);
  // A Kafka without transactions does not answer this request, so a failure does not count as a missing right.
  const allowed = await Promise.all(ids.map((id) => mayUseTransactionalId(brokers, id).catch(() => true)));
  if (allowed.includes(false)) {
    const resource = `the transactional ids that begin with "bitacora:${topic}:"`;
    lacks(['Write'], resource, 'conditional writes, atomic batches and counters fail');
  }
  return problems;
}

/**
 * Reports the rights that a node with this login would lack for the topic `NAME-members`, in which the nodes of the
 * cluster `name` find each other. A cluster that is named after a served topic does not need this check, because
 * `rightsFaults` already checks the side topic of each served topic.
 */
export async function clusterRightsFaults(brokers: Brokers, name: string): Promise<Problem[]> {
  const topic = name + membersSuffix;
  const { missing } = await topicRights(brokers, topic);
  return lack(missing, `topic "${topic}"`, 'nodes cannot meet there', otherLogin);
}

function lack(rights: readonly string[], resource: string, effect: string, otherwise: string): Problem[] {
  if (rights.length === 0) return [];
  const problem = `This login lacks ${list.format(rights)} on ${resource}. So ${effect}.`;
  return [{ problem, advice: `Grant what is missing: docs/YOUR-KAFKA.md lists the rights. ${otherwise}` }];
}
