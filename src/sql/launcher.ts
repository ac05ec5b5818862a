// The entry point of the launcher, a small process that starts SQL processes for a large node. The node talks to each
// of them directly, over a socket that the launcher hands to it.
import type { FromLauncher, ToLauncher } from './parent/launcher-link.ts';
import { type ChildOrder, spawnChild } from './parent/spawn.ts';

const children = new Map<number, (order: ChildOrder) => void>();

// Ctrl-C reaches all processes of a terminal. This process ignores the signal, and leaves the shutdown to the node.
process.on('SIGINT', () => {});
// The children end by themselves when their parent is gone.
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
