import type { Socket } from 'node:net';
import type { Access, Credentials } from '../node/access.ts';
import type { WorkingMemory } from '../runtime/working-memory.ts';

/** A connection that holds less than this is light. See `WorkingMemory.room`. */
export const lightBytesMax = 16 * 1024;

interface RequestGateOptions {
  readonly socket: Socket;
  readonly access: Access | undefined;
  readonly memory: WorkingMemory;
}

/** Keeps a connection from starting requests while working memory slows its user. */
export class RequestGate {
  readonly #options: RequestGateOptions;
  readonly #onOpen: () => void;
  #isClosed = false;

  constructor(options: RequestGateOptions, onOpen: () => void) {
    this.#options = options;
    this.#onOpen = onOpen;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Returns whether a request may start. If it may not, the gate calls `onOpen` later. */
  admits(credentials: Credentials | undefined, isLight: boolean): boolean {
    if (this.#options.memory.isFull && !this.#isClosed) this.#ask(credentials, isLight);
    return !this.#isClosed;
  }

  #ask(credentials: Credentials | undefined, isLight: boolean): void {
    const { socket, access, memory } = this.#options;
    const user = access?.userOf(credentials);
    // Clients without a login count as one user, so a stranger could keep everybody from logging in.
    if (access !== undefined && user === undefined) return;
    const room = memory.room(user, 'request', () => socket.destroyed, isLight);
    this.#isClosed = room !== undefined;
    void room?.then(() => {
      this.#isClosed = false;
      this.#onOpen();
    });
  }
}
