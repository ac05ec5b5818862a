import type { Listener, Listeners } from '../../store/listeners.ts';

export type KeyListener = Pick<Listener, 'refused'> & Required<Pick<Listener, 'changed' | 'cleared'>>;

/** Calls the listener for each change of a key that begins with the prefix, also in a table that replaces this one, until the returned function is called. */
export function listenToKeys(listeners: Listeners, prefix: Buffer, listener: KeyListener): () => void {
  const start = prefix.toString('latin1');
  const own: Listener = {
    changed: (key, record) => {
      if (key.startsWith(start)) listener.changed(key, record);
    },
    cleared: () => listener.cleared(),
    replaced: (by, isSameName) => {
      stop();
      // The client's rights were checked for the old table's name, so they do not carry over to a table with another name.
      if (!isSameName && listener.refused !== undefined) return listener.refused();
      stop = by.add(own);
      listener.cleared();
    },
  };
  let stop = listeners.add(own);
  return () => stop();
}
