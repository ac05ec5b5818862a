/** Adds up the samples of a metric. */
function totalOf(metrics: string, name: string): number {
  const samples = [...metrics.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\d+)$`, 'gm'))];
  return samples.reduce((sum, [, value]) => sum + Number(value), 0);
}

/** Returns how many requests node:http has got, according to the text of a node's metrics. */
export function longWayCount(metrics: string): number {
  const name = 'bitacora_http_parsed_requests_total';
  if (!metrics.includes(name)) throw new Error(`The node has no metric ${name}.`);
  return totalOf(metrics, name);
}

const plainLabels = '\\{route="/rpc(?:(?:/batch|/query|/cluster/look-ups)?",|/cluster",method="GET")';

/** Returns the share of the requests that may take the short way, and have. Running ones lower it. */
export function shortWayShare(metrics: string): number {
  const name = 'bitacora_http_requests_total';
  return (totalOf(metrics, name) - longWayCount(metrics)) / totalOf(metrics, `${name}(?=${plainLabels})`);
}
