import type { RehomeRequest } from '../../../table/table.ts';
import type { TableCall } from '../operation.ts';

interface RehomeValues {
  readonly partitioner: RehomeRequest['partitioner'];
  readonly removeOldRecords: boolean;
}

/** Serves `POST /rpc/rehome`, which changes the partitioner or the number of partitions by which nodes write keys. */
export async function rehomeKeys({ api, table, values, request, response }: TableCall<RehomeValues>): Promise<void> {
  const rehomed = await table.peers.rehome({
    partitioner: values.partitioner,
    removesOldRecords: values.removeOldRecords,
  });
  const json = JSON.stringify({ table: table.name, ...rehomed });
  api.responses.send(request, response, 200, 'Content-Type: application/json; charset=utf-8\r\n', `${json}\n`);
}
