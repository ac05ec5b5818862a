import type { Metrics } from './metrics.ts';

interface Kind {
  /**
   * An `error` means that something fails or is ignored now. A `warning` is only a risk, so `bitacora status` shows it
   * as a note.
   */
  readonly severity: 'error' | 'warning';
  readonly title: string;
  /**
   * This plain text tells the operator what to do. The code that reports the trouble may replace it with more specific
   * advice.
   */
  readonly advice: string;
}

/**
 * Every kind of trouble that a node reports, by its stable code. The table in docs/reference/OPERATIONS.md is made from
 * this one. A new code needs a story in test/integration/troubles.test.ts. See docs/adr/0051-troubles.md.
 */
export const troubleTable = {
  kafka_unreachable: {
    severity: 'error',
    title: 'Kafka does not respond to the node',
    advice: 'Check the brokers, the node’s BROKER_LIST, and whether the node can reach them. It keeps trying.',
  },
  topic_missing: {
    severity: 'error',
    title: 'The topic of a table does not exist',
    advice: 'Create the topic, or correct its name. The node then reads it by itself.',
  },
  topic_unavailable: {
    severity: 'error',
    title: 'Kafka responds, but does not serve the topic of a table',
    advice:
      'Check that each partition has a leader, and that the node has its rights to the topic, as "bitacora doctor" does. The node keeps trying.',
  },
  topic_unusable: {
    severity: 'error',
    title: 'The settings of a topic, or the rights to it, do not allow a table',
    advice: 'Fix the topic or the rights to it. The node then continues by itself.',
  },
  past_not_kept: {
    severity: 'warning',
    title: 'A topic keeps old values for less time than the table’s keepPast, so an undo may not find them',
    advice: 'Raise the topic’s min.compaction.lag.ms with "bitacora topics alter". The node notices within a minute.',
  },
  records_unreadable: {
    severity: 'error',
    title: 'The node cannot read some records, so it reads nothing after them',
    advice: 'Repair the partition at the broker, or load the data into a new topic. The node keeps trying.',
  },
  reading_went_back: {
    severity: 'error',
    title: 'The node’s position in a partition went back, so it has dropped the table and reads the topic again',
    advice:
      'Wait until the node has read the topic. This is a bug in bitacora, so please report it with the node’s log.',
  },
  schema_unavailable: {
    severity: 'error',
    title: 'A table waits for the schema of a record',
    advice: 'Check the schema registry, and whether the node can reach it. The node keeps trying.',
  },
  table_waits: {
    severity: 'error',
    title: 'A table waits for a load, a swap or another table before it reads its topic',
    advice: 'Wait, or finish what the table waits for. The node then continues by itself.',
  },
  catching_up: {
    severity: 'error',
    title: 'A table is not ready, because the node is still reading it or has fallen behind',
    advice:
      'Wait while the node reads the topic. If it does not catch up, check its processor, its network and Kafka’s quotas.',
  },
  transaction_open: {
    severity: 'error',
    title: 'An open transaction hides new writes from reads',
    advice:
      'If its producer is gone, find it with "bitacora transactions list", and abort it with "bitacora transactions abort".',
  },
  table_too_large: {
    severity: 'error',
    title: 'A table does not fit into MEMORY_MAX, so the node does not serve it',
    advice:
      'Raise MEMORY_MAX, make the topic smaller, or have each node keep a smaller part of it with SHARD. Then restart the node.',
  },
  table_failed: {
    severity: 'error',
    title: 'The node could not store a record, so it does not serve the table',
    advice: 'Check that the machine has more memory than MEMORY_MAX, and restart the node.',
  },
  table_empty: {
    severity: 'error',
    title: 'A table is empty, because the node has skipped all its records',
    advice: 'Have the producer write records that can be rows, for example by giving each a key.',
  },
  table_full: {
    severity: 'error',
    title: 'A table refuses writes because of its sizeMax',
    advice:
      'Delete rows, or raise the table’s "sizeMax" in CONFIG_FILE, which needs no restart. If deleted keys fill the table, lower the topic’s delete.retention.ms.',
  },
  memory_full: {
    severity: 'error',
    title: 'The node refuses new values, because its memory is full',
    advice: 'Delete rows, or raise MEMORY_MAX and restart the node.',
  },
  memory_low: {
    severity: 'warning',
    title: 'Keys and values take more than 80% of MEMORY_MAX',
    advice: 'Delete rows, or raise MEMORY_MAX and restart the node.',
  },
  packing_lost: {
    severity: 'warning',
    title: 'The new values of a table shrink less when they are packed, so the table may outgrow MEMORY_MAX',
    advice:
      'Raise MEMORY_MAX and restart the node, or find out why the values have changed. Encrypted and compressed values do not shrink. The log says if a right in ACCESS_FILE keeps the table from packing.',
  },
  index_lost: {
    severity: 'error',
    title: 'An index was given up, so queries are slow and includes that need it fail',
    advice:
      'Delete rows, remove an index, or raise MEMORY_MAX and restart the node. The node builds the index again when it has room.',
  },
  snapshots_fail: {
    severity: 'error',
    title: 'The node cannot write the snapshot of a table',
    advice: 'Make room on the disk of DATA_DIR, and let the node write there. It tries again at its next snapshot.',
  },
  snapshot_kept: {
    severity: 'error',
    title: 'A snapshot was set aside, because it may have rows that Kafka has lost',
    advice:
      'The node’s log says what is missing. If Kafka has lost rows, write them back with "bitacora snapshot load FILE". Then delete the file.',
  },
  writes_fail: {
    severity: 'error',
    title: 'Kafka refuses the writes of a table',
    advice:
      'Check the node’s rights to the topic, its min.insync.replicas and max.message.bytes, and the brokers, as "bitacora doctor" does. The trouble ends when such a write succeeds, or a minute after the last refusal.',
  },
  writes_stopped: {
    severity: 'error',
    title: 'A table has refused writes for over a minute, because a swap does not end',
    advice:
      'Wait if a node is still reading the new topic. Otherwise give the table the same, existing topic in CONFIG_FILE of all nodes.',
  },
  swap_failed: {
    severity: 'error',
    title: 'A table cannot switch to its new topic, and refuses writes',
    advice: 'Fix the reason, or change the topic back in the configuration file of all nodes.',
  },
  stray_keys: {
    severity: 'warning',
    title: 'A key of a divided table has a value in another partition than PARTITIONER gives',
    advice:
      'Have all producers use that partitioner. Then delete the key through a node, and write its value again. Until then, reads of this key ask nodes of all parts.',
  },
  shard_missing: {
    severity: 'error',
    title: 'No node that responds keeps some partition of a table',
    advice: 'Start the nodes that are missing: each number of SHARD needs one.',
  },
  config_file_ignored: {
    severity: 'error',
    title: 'CONFIG_FILE has changed but cannot be used',
    advice: 'Correct the file. The node’s log says what is wrong with it.',
  },
  restart_needed: {
    severity: 'warning',
    title: 'CONFIG_FILE has changes that apply only after a restart',
    advice: 'Restart the node, or undo the changes.',
  },
  access_file_ignored: {
    severity: 'error',
    title: 'ACCESS_FILE has changed but cannot be used, so only its unchanged lines give rights',
    advice:
      'Correct the file. The node’s log says what is wrong with it, and so does "bitacora config check" with the node’s settings.',
  },
  audit_log_fails: {
    severity: 'error',
    title: 'The audit log cannot be written, so queries over the log, SQL, agents, diff and undo are refused',
    advice: 'Make room on the disk of BITACORA_AUDIT_LOG, and let the node write there. It tries again every second.',
  },
  certificate_ignored: {
    severity: 'error',
    title: 'The files of the API’s certificate have changed but cannot be used',
    advice: 'Correct API_TLS_CERT_FILE and API_TLS_KEY_FILE. The node’s log says what is wrong with them.',
  },
  credentials_ignored: {
    severity: 'error',
    title: 'The files with the login to Kafka or to the schema registry have changed but cannot be used',
    advice:
      'Correct the files. The node’s log says what is wrong with them, and so does "bitacora config check" with the node’s settings.',
  },
  issuer_keys_unavailable: {
    severity: 'error',
    title: 'The node cannot read the keys of an issuer of JWTs',
    advice: 'Check the issuer and its "url", or correct its "keysFile". The node’s log says what fails.',
  },
  shutting_down: {
    severity: 'error',
    title: 'The node is shutting down',
    advice: 'Start it again if nobody meant to stop it.',
  },
} as const satisfies Record<string, Kind>;

export type TroubleCode = keyof typeof troubleTable;

/**
 * Something that is wrong with a node now. Anybody who can reach the node may read its troubles without a login, so the
 * texts must not quote rows, fields, or the content of files.
 */
export interface Trouble {
  readonly code: TroubleCode;
  readonly severity: Kind['severity'];
  /** The name of the table. It is absent if the trouble concerns the whole node. */
  readonly table?: string;
  /** The message tells the operator what is wrong, in whole sentences. */
  readonly problem: string;
  readonly advice: string;
}

/**
 * A part that can be unwell. It derives its troubles from its present state each time that it is asked, so nobody has
 * to clear them. A part of a table is listed in `Table.troubles`, and any other part in `createNode`.
 */
export interface Troubled {
  readonly troubles: readonly Trouble[];
}

/** Returns a trouble. `problem` may be a clause as in log lines, which then gets a capital letter and a period. */
export function trouble(code: TroubleCode, problem: string, advice: string = troubleTable[code].advice): Trouble {
  const sentence = `${problem.charAt(0).toUpperCase()}${problem.slice(1).replace(/\.$/, '')}.`;
  return { code, severity: troubleTable[code].severity, problem: sentence, advice };
}

/** Joins the troubles of the parts, with errors first. A trouble that several parts report is listed once. */
export function troublesOf(parts: readonly (Troubled | undefined)[]): Trouble[] {
  const all = parts.flatMap((part) => part?.troubles ?? []);
  const distinct = [...new Map(all.map((each) => [`${each.code} ${each.table} ${each.problem}`, each])).values()];
  return distinct.sort((a, b) => Number(a.severity === 'warning') - Number(b.severity === 'warning'));
}

export function registerTroubles({ gauge }: Metrics, list: () => readonly Trouble[]): void {
  gauge(
    'bitacora_troubles',
    'Troubles that the node has now, by their code and table. There is no sample while the node is well.',
    () => list().map(({ code, table = '' }) => ({ labels: { code, table }, value: 1 })),
    'code',
    'table',
  );
}
