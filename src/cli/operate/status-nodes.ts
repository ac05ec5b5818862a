import { type PeerHttp, PeerRequestError } from '../../cluster/peer-http.ts';
import { isServed, protocol } from '../../cluster/protocol.ts';
import type { Findings, NodeState, NodeTrouble, Problem } from './findings.ts';
import { copyProblems } from './status-proof.ts';
import { duration } from './status-words.ts';

const bodyBytesMax = 4 * 1024 * 1024;
const textLengthMax = 2_000;

/** Asks a node for its troubles. Rejects with a `PeerRequestError`. */
export async function askTroubles(http: PeerHttp, timeoutMs: number): Promise<NodeTrouble[]> {
  const request = { path: '/health/troubles', accept: 'application/json', timeoutMs, bodyBytesMax };
  const { status, body } = await http.send(request);
  const troubles = status === 200 ? parseTroubles(body.toString()) : undefined;
  if (troubles === undefined) throw new PeerRequestError('failed', `its response has status ${status} and no list`);
  return troubles;
}

/**
 * Returns undefined unless the text is a list of troubles. It accepts unknown codes, because the node may be newer than
 * this command.
 */
export function parseTroubles(text: string): NodeTrouble[] | undefined {
  try {
    return (JSON.parse(text).troubles as Record<string, unknown>[]).map(
      ({ code, severity, table, problem, advice }) => ({
        code: textOf(code),
        severity: severity === 'warning' ? severity : 'error',
        ...(table !== undefined && { table: textOf(table) }),
        problem: textOf(problem),
        advice: textOf(advice),
      }),
    );
  } catch {
    return undefined;
  }
}

function textOf(value: unknown): string {
  if (typeof value !== 'string') throw new Error('expected a text');
  return value.slice(0, textLengthMax);
}

/** Returns the problems of the nodes: their own troubles, and what only an observer can see, such as silence. */
export function nodeProblems({ nodes, ends }: Findings): Problem[] {
  return nodes.flatMap((node) => problemsOf(node, nodes, ends).map((problem) => ({ ...problem, node: node.id })));
}

function problemsOf(node: NodeState, nodes: readonly NodeState[], ends: Findings['ends']): Problem[] {
  const { id, health, troubles, copies } = node;
  if (typeof health === 'string') return [silence(node, nodes)];
  if (health.node !== id) {
    const advice = `Set NODENAME and API_PORT of node ${id} so that they lead to it.`;
    return [{ problem: `At the address of node ${id}, node ${health.node} responds.`, advice }];
  }
  if (!isServed(health.protocol)) {
    const problem = `Node ${id} runs a release with protocol ${health.protocol ?? 1}, and this command has ${protocol}, so the node was not checked. Nodes of different protocols do not answer each other.`;
    const advice = 'Bring all nodes and this command to the same release: see docs/UPGRADING.md.';
    return [{ problem, advice }];
  }
  const own = problemsWith('error', node);
  // A problem with a copy is left out if the node itself reports a trouble that names its cause.
  const isExplained = ({ table }: Problem): boolean =>
    own.some((each) => each.table === table || each.code === 'kafka_unreachable');
  const all = [...own, ...copyProblems(node, ends).filter((each) => !isExplained(each))];
  const [untold] = Object.entries({ troubles, copies }).filter(([, told]) => typeof told === 'string');
  if (all.length > 0 || untold === undefined) return all;
  return [
    { problem: `Node ${id} does not list its ${untold[0]}: it ${untold[1]}.`, advice: 'Run this command again.' },
  ];
}

/** Returns the troubles that are only risks. */
export function nodeWarnings(nodes: readonly NodeState[]): Problem[] {
  return nodes.flatMap((node) => problemsWith('warning', node));
}

function problemsWith(wanted: NodeTrouble['severity'], { id, troubles }: NodeState): Problem[] {
  const own = typeof troubles === 'object' ? troubles.filter(({ severity }) => severity === wanted) : [];
  return own.map(({ code, table, problem, advice }) => ({
    problem: `Node ${id}${table === undefined ? '' : `, table "${table}"`} (${code}): ${problem}`,
    advice,
    code,
    node: id,
    ...(table !== undefined && { table }),
  }));
}

function silence({ id, health, heardMs, firstTopic }: NodeState, nodes: readonly NodeState[]): Problem {
  const hasOthers = nodes.some(
    (other) =>
      typeof other.health === 'object' &&
      other.health.ready &&
      (firstTopic === undefined || other.firstTopic === firstTopic || other.health.tables.has(firstTopic)),
  );
  const others = hasOthers ? ' Clients can use the other nodes.' : '';
  const heard = heardMs === undefined ? '' : ` Its last heartbeat was ${duration(heardMs)} ago.`;
  const cure = heardMs === undefined ? 'Restart it, or correct the address: it needs the API_PORT.' : 'Restart it.';
  return { problem: `Node ${id} ${health}.${heard}`, advice: cure + others };
}
