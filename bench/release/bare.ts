import { Contender } from '../contender.ts';
import type { Listening } from '../http-contender.ts';
import type { Stops } from '../query-stage.ts';
import type { Server } from '../redis.ts';
import type { BareTask } from './bare-contender.ts';

export async function startBare(task: BareTask | 'load', stops: Stops): Promise<Server> {
  const contender =
    task === 'load'
      ? new Contender('release/bare-load-contender.ts', {})
      : new Contender('release/bare-contender.ts', task);
  stops.push(() => contender.end());
  const { port } = await contender.next<Listening>(20_000);
  return { port, pid: contender.pid };
}
