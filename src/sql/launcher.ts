// The entry point of the launcher, a small process that starts SQL processes for a node that uses much memory. The node
// talks to each SQL process directly, over a socket that the launcher passes to the node.
import type { FromLauncher, ToLauncher } from './parent/launcher-link.ts';
import { type ChildOrder, spawnChild } from './parent/spawn.ts';

const children = new Map<number, (order: ChildOrder) => void>();

// Ctrl-C reaches all processes of a terminal. This process ignores the signal, and leaves the shutdown to the node.
process.on('SIGINT', () => {});
// Exit when the node is gone. The SQL processes then notice that they have lost their parent, and end too.
process.on('disconnect', () => process.exit());
process.on('message', (message: ToLauncher) => {
  const { id } = message;
  if ('order' in message) return children.get(id)?.(message.order);
  const give = spawnChild(message.settings, {
    onChannel(socket) {
      // This process must not read from the socket, so it closes its own end before the child is told to begin.
      socket.once('close', () => process.send!({ id, isHandedOver: true } satisfies FromLauncher, () => {}));
      process.send!({ id } satisfies FromLauncher, socket, { keepOpen: true }, () => socket.destroy());
    },
    onEvent(event) {
      if (event.kind === 'ended') children.delete(id);
      process.send!({ id, event } satisfies FromLauncher, () => {});
    },
  });
  children.set(id, give);
});
