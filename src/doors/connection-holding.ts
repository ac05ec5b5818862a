import type { Socket } from 'node:net';
import type { Logger } from '../runtime/logger.ts';
import type { Activity, Holder, Holding, User, WorkingMemory } from '../runtime/working-memory.ts';

interface HeldConnection extends Pick<Holder, 'isWriting'> {
  readonly port: 'HTTP' | 'Avro' | 'Redis' | 'SQL';
  readonly socket: Socket;
  user(): User;
  activity(): Activity;
  close(): void;
}

/** Returns the holding for a connection's requests and unsent responses. The connection gives way by closing. */
export function connectionHolding(account: WorkingMemory, logger: Logger, connection: HeldConnection): Holding {
  const { port, socket, user, activity, close, isWriting } = connection;
  const giveWay = (): void => {
    logger.warn(
      { name: user(), client: socket.remoteAddress },
      `working memory is full, so the node closes a connection to the ${port} port of the user who holds most. ` +
        'That client should read its responses, or send fewer large requests at a time',
    );
    close();
  };
  return account.open('connections', { connection: socket, user, activity, giveWay, isWriting, mayExceedAlone: true });
}
