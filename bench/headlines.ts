/** One of the ten figures with which the manual begins. */
export interface Headline {
  readonly benchmark: string;
  /** The name of the figure among those of its benchmark. */
  readonly what: string;
  /** The name that a reader needs who has not read the methods. */
  readonly title: string;
}

/** Keys come first. Each peer guarantees as much as bitacora does in that figure, and losses stand beside wins. */
export const headlines: readonly Headline[] = [
  ['look-ups', '`GET` without a pipeline', '`GET`'],
  ['look-ups', '`GET` by 128', '`GET` in pipelines of 128'],
  ['look-ups', 'GET over HTTP', 'A read over HTTP'],
  [
    'misses',
    '`GET` of a missing key without a pipeline, with one peer',
    '`GET` of a missing key, with a second node to ask',
  ],
  ['overwrites', '`SET` without a pipeline', '`SET`, where neither waits for the disk'],
  ['writes', '`SET` on 50 connections, on disk before the response', '`SET`, where both wait for the disk'],
  ['size', 'Resident memory for a row, with 10 million orders', 'Memory for an order in JSON, among 10 million'],
  [
    'size-formats',
    'Resident memory for a row, with 1 million random values',
    'Memory for a random value, among a million',
  ],
  ['start', 'A restart with 3 million keys from a snapshot', 'A restart with 3 million keys'],
  ['queries', 'The top 20 of a category, by an index', 'The top 20 rows by an index'],
].map(([benchmark, what, title]) => ({ benchmark: benchmark!, what: what!, title: title! }));
