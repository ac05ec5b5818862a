import { abortTransaction, openTransactions } from '../../kafka/transactions.ts';
import { systemClock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import { kafkaCommand } from '../command.ts';
import { textTable } from '../print/output.ts';
import { withBrokers } from './with-brokers.ts';

export const transactionCommands = [
  kafkaCommand({
    path: ['transactions', 'list'],
    summary: 'list open transactions',
    flags: { json: { help: 'Print JSON.' } },
    notes: [
      'While a transaction is open in a partition, nodes and read_committed consumers get no records that were written there after it began.',
      'Kafka aborts a transaction when it has been open for its TIMEOUT.',
    ],
    async run({ flags, connection }, { output }) {
      const open = await withBrokers(connection, 'list transactions', (brokers) => openTransactions(brokers));
      if (flags.json) return output.json(open);
      const seconds = (ms: number): string => `${Math.round(ms / 1_000)} s`;
      const rows = open.map(({ transactionalId, state, startedMs, timeoutMs, partitions }) => [
        transactionalId,
        state,
        seconds(Date.now() - startedMs),
        seconds(timeoutMs),
        partitions.map(({ topic, partition }) => `${topic}-${partition}`).join(','),
      ]);
      return output.line(textTable(['TRANSACTIONAL ID', 'STATE', 'AGE', 'TIMEOUT', 'PARTITIONS'], rows));
    },
  }),
  kafkaCommand({
    path: ['transactions', 'abort'],
    summary: 'abort an open transaction',
    takes: 'TRANSACTIONAL_ID',
    flags: {},
    notes: [
      'Use this if the producer is gone. A producer that still runs fails with its next request, and has to start again.',
    ],
    examples: ['bitacora transactions abort billing-7'],
    async run({ positionals: [id = ''], connection }, { note }) {
      await withBrokers(connection, `abort the transaction of "${id}"`, async (brokers) => {
        const open = await openTransactions(brokers);
        // The id is checked first, because Kafka would create a new transactional id from a misspelled one.
        if (!open.some(({ transactionalId }) => transactionalId === id)) {
          throw new FatalError(`"${id}" has no open transaction; "bitacora transactions list" shows all open ones`);
        }
        await abortTransaction(brokers, id, systemClock);
      });
      note(`aborted the transaction of ${id}`);
    },
  }),
];
