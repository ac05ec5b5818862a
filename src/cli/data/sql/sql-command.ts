import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { ReadStream } from 'node:tty';
import { kafkaOptions } from '../../../kafka/settings/kafka-options.ts';
import { FatalError } from '../../../runtime/errors.ts';
import { flagOf, UsageError } from '../../../runtime/options/read-options.ts';
import { decodeLoosely, scriptInUtf8, TextError } from '../../../runtime/text-file.ts';
import { registryOptions } from '../../../server/config/registry-options.ts';
import { command } from '../../command.ts';
import { readerOptions } from '../explore-command.ts';
import { wishFlags } from '../wish-flags.ts';
import { sqlFlags } from './flags.ts';
import { printStatement } from './print.ts';
import { prompt } from './prompt.ts';
import { nodeSource } from './source.ts';
import { type Piece, splitStatements } from './statements.ts';

export const sqlCommand = command({
  path: ['sql'],
  summary: "run SQL on the topics of any Kafka, or on a node's tables",
  takes: '[STATEMENT]',
  flags: sqlFlags,
  unlistedFlags: { ...kafkaOptions, ...registryOptions },
  notes: [
    'With --broker-list HOST:PORT or --kafka-config-file FILE, it reads the topics that the statement names, as "bitacora explore" does. It writes nothing and opens no port. The options of "bitacora start" for Kafka and for a schema registry work too, such as --schema-registry-url. stderr says how each topic was read, and what a result lacks.',
    'Without a broker, it asks a node. A flag wins over a variable, and BITACORA_URL over BROKER_LIST.',
    'Without STATEMENT, it runs the statements on standard input, and stops at the first that fails. The input may be UTF-8 or UTF-16. On a terminal it is a prompt, which keeps its history in ~/.bitacora_sql_history.',
    'The dialect is PostgreSQL\'s, so a name such as "shop.orders" needs double quotes. See docs/SQL.md. On a terminal, long texts are cut; a pipe, --csv or --json gets them whole. A statement that fails ends the command with exit code 1.',
  ],
  examples: [
    "bitacora sql --broker-list kafka-1:9092 'select name, count(*) from orders o join customers c on c._key = o.customer group by 1'",
    "bitacora sql --broker-list kafka-1:9092 --rows orders:keys --csv 'select * from orders' > orders.csv",
    "bitacora sql --broker-list kafka-1:9092 --since 2026-03-01 --until 2026-03-08 'select level, count(*) from logs group by 1'",
    "bitacora sql --param bikes 'select sku, price from products where category = $1'",
    'bitacora sql --zone Europe/Madrid --json < report.sql',
  ],
  async run({ flags, positionals: [given], sources = new Map() }, context) {
    const { stdin, output, note, environment } = context;
    if (flags.csv && flags.json) throw new UsageError('--csv and --json exclude each other');
    const readsKafka = choosesKafka(sources, flags);
    const isPrompt = given === undefined && (stdin as Partial<ReadStream>).isTTY === true;
    const pieces = isPrompt ? [] : statementsIn(given === undefined ? await buffer(stdin) : Buffer.from(given));
    if (flags.param.length > 0 && pieces.length !== 1) throw new UsageError('--param needs exactly one statement');
    const source = readsKafka
      ? await (await import('./kafka-source.ts')).kafkaSource(flags, context, pieces.length === 1)
      : nodeSource(flags);
    const session = { source, flags, output, note };
    try {
      const home = environment.HOME ?? environment.USERPROFILE;
      const historyFile = home ? join(home, '.bitacora_sql_history') : undefined;
      if (isPrompt) return await prompt(session, { input: stdin, output: process.stderr, historyFile });
      const signal = AbortSignal.any([context.interrupted(), output.closed]);
      for (const piece of pieces) {
        await printStatement(session, piece, signal).catch((error: unknown) => {
          if (!output.closed.aborted) throw signal.aborted ? new FatalError('the statement was interrupted') : error;
        });
      }
    } finally {
      await source.stop?.();
    }
  },
});

function statementsIn(bytes: Buffer): Piece[] {
  let script: string;
  try {
    script = scriptInUtf8(bytes).toString();
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    script = decodeLoosely(bytes);
    // Bytes in another encoding do no harm inside a comment.
    const code = script.replace(/('[^']*'|"[^"]*")|--.*|\/\*[\s\S]*?\*\//g, '$1');
    if (code.includes('\ufffd')) throw new FatalError(`on standard input, ${error.message}`);
  }
  const { whole, rest } = splitStatements(script);
  if (whole.length === 0 && rest === undefined) {
    throw new UsageError('"sql" needs a statement, as its argument or on standard input');
  }
  return rest === undefined ? whole : [...whole, rest];
}

/**
 * Returns true if the command reads Kafka directly, and false if it asks a node. Throws if it would ask a node but has
 * a flag that only applies to Kafka.
 */
function choosesKafka(sources: ReadonlyMap<string, string>, flags: Readonly<Record<string, unknown>>): boolean {
  const isFlag = (name: string): boolean => sources.get(name)?.startsWith('--') === true;
  const brokers = ['brokerList', 'kafkaConfigFile'];
  if (
    !isFlag('node') &&
    (brokers.some(isFlag) || (!sources.has('node') && brokers.some((name) => sources.has(name))))
  ) {
    return true;
  }
  const [name, option] =
    Object.entries({ ...readerOptions, ...wishFlags }).find(([name]) =>
      name in wishFlags ? Boolean(flags[name]) : isFlag(name),
    ) ?? [];
  if (name === undefined) return false;
  const cure = isFlag('node') ? 'remove it or --node' : 'add --broker-list HOST:PORT';
  throw new UsageError(`${flagOf(name, option!)} is for reading Kafka without a node: ${cure}`);
}
