import type { Listener, Listeners } from '../../store/listeners.ts';

export type KeyListener = Pick<Listener, 'refused' | 'keysChanged'> & Required<Pick<Listener, 'changed' | 'cleared'>>;

/**
 * Calls the listener for each change of a key that begins with the prefix, also in a table that replaces this one,
 * until the returned function is called.
 */
export function listenToKeys(listeners: Listeners, prefix: Buffer, listener: KeyListener): () => void {
  const start = prefix.toString('latin1');
  const own: Listener = {
    changed: (key, record) => {
      if (key.startsWith(start)) listener.changed(key, record);
    },
    cleared: () => listener.cleared(),
    keysChanged: () => listener.keysChanged?.(),
    // A changed schema may give any row other fields, so what a client has read by value is out of date.
    invalidated: () => listener.keysChanged?.(),
    replaced: (by, isSameName) => {
      stop();
      // Another table has become the node's default table, and the listener normally moves to it. But the client's
      // rights were checked under the former table's name. So if the name differs, refuse the listener instead.
      if (!isSameName && listener.refused !== undefined) return listener.refused();
      stop = by.add(own);
      listener.cleared();
    },
  };
  let stop = listeners.add(own);
  return () => stop();
}
