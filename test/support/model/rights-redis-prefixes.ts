import { expecting, type Probe } from './rights-probes.ts';
import { redisPages } from './rights-responses.ts';

function probe(what: string, pattern: RegExp, command: string, ...args: string[]): Probe {
  const send: Probe['send'] = ({ redis }) => redis.call(command, ...args).then(JSON.stringify, String);
  return expecting({ name: `Redis ${command} ${args.join(' ')}`, send }, what, (text: string) => pattern.test(text));
}

/** Returns requests with keys that name their table, for a token that may read only its own rows of `links`. */
export function prefixedRequests(): Probe[] {
  const refused = (command: string, ...args: string[]): Probe => probe('a refusal', /NOPERM/, command, ...args);
  return [
    probe('its link', /city/, 'GET', 'links:own/00'),
    probe('its links', /^\["links:own\/00"(,"links:own\/\d+")+\]$/, 'KEYS', 'links:own/*'),
    { name: 'Redis SCAN of links', send: (doors) => redisPages(doors, 'MATCH', 'links:own/*', 'COUNT', '2') },
    refused('KEYS', 'links:*'),
    refused('GET', 'links:a/1'),
    refused('HGETALL', 'links:a/2'),
    refused('MGET', 'links:own/00', 'visits:a/1'),
    refused('SET', 'links:own/00', '{}'),
    refused('EVAL_RO', 'return redis.call("GET", KEYS[1])', '1', 'links:a/1'),
  ];
}
