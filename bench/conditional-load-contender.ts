import { built } from './built.ts';
import { taskOf, tell } from './contender.ts';
import { connectEtcd, updateEtcd } from './peers/etcd.ts';
import { NatsConnection } from './peers/nats.ts';
import { putLoad } from './write-load.ts';
import type { WriteLoadRequest } from './write-load-contender.ts';

/** Who writes each key only if it is as he has left it, from a process of its own. */
export interface ConditionalLoadTask {
  readonly via: 'avro' | 'etcd' | 'nats';
  readonly port: number;
}

/** Answers with the version of the new value. `last`: that of the value that must be there; undefined: none. */
type Update<Version> = (key: string, value: Buffer, last: Version | undefined) => Promise<Version>;

const { via, port } = taskOf<ConditionalLoadTask>();

async function updateOf(): Promise<Update<unknown>> {
  switch (via) {
    case 'avro': {
      const { connect } = await built<typeof import('../src/client/client.ts')>('client/client.js');
      const db = await connect({ nodes: [`127.0.0.1:${port}`] });
      const update: Update<{ partition: number; offset: number }> = (key, value, last) =>
        db.put(key, value, { onlyIf: last ?? 'absent' });
      return update as Update<unknown>;
    }
    case 'etcd': {
      const session = await connectEtcd(port);
      const update: Update<number> = (key, value, last = 0) => updateEtcd(session, key, value, last);
      return update as Update<unknown>;
    }
    case 'nats': {
      const connection = await NatsConnection.open(port);
      const update: Update<number> = (key, value, last = 0) => connection.put(key, value, last);
      return update as Update<unknown>;
    }
  }
}

const update = await updateOf();
const versions = new Map<string, unknown>();
process.on('message', ({ writers, durationMs }: WriteLoadRequest) => {
  const put = async (bytes: Buffer, value: Buffer): Promise<void> => {
    const key = bytes.toString('latin1');
    versions.set(key, await update(key, value, versions.get(key)));
  };
  void putLoad(writers, durationMs, put).then(tell);
});
tell({});
