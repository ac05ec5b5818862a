import type { Socket } from 'node:net';
import type { Access, Credentials } from '../node/access.ts';
import type { BitacoraError } from '../runtime/errors.ts';
import type { User, WorkingMemory } from '../runtime/working-memory.ts';

/** A connection that holds less than this is light. See `WorkingMemory.room`. */
const lightBytesMax = 16 * 1024;

/** Asks for room for a request. `bytes` is what the connection holds or has announced, beside its output. */
export function roomForRequest(
  memory: WorkingMemory,
  socket: Socket,
  user: User,
  bytes: number,
  signal?: AbortSignal,
): Promise<void> | undefined {
  const isLight = bytes + socket.writableLength < lightBytesMax;
  const hasLeft = (): boolean => socket.destroyed || signal?.aborted === true;
  return memory.room(user, 'request', hasLeft, { connection: socket, isLight });
}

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
  #refusal: BitacoraError | undefined;

  constructor(options: RequestGateOptions, onOpen: () => void) {
    this.#options = options;
    this.#onOpen = onOpen;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether a request may start now: the gate is not closed, and no refusal is waiting to be sent. */
  get isOpen(): boolean {
    return !this.#isClosed && this.#refusal === undefined;
  }

  /** Returns whether a request may start. If it may not, the gate calls `onOpen` later. */
  admits(credentials: Credentials | undefined, bytes: number): boolean {
    if (this.#options.memory.isFull && !this.#isClosed && this.#refusal === undefined) this.#ask(credentials, bytes);
    return !this.#isClosed;
  }

  /** Returns the error with which the admitted request must be answered, if it has waited in vain. */
  takeRefusal(): BitacoraError | undefined {
    const refusal = this.#refusal;
    this.#refusal = undefined;
    return refusal;
  }

  #ask(credentials: Credentials | undefined, bytes: number): void {
    const { socket, access, memory } = this.#options;
    const user = access?.userOf(credentials);
    // Clients without a login count as one user, so a stranger could keep everybody from logging in.
    if (access !== undefined && user === undefined) return;
    const room = roomForRequest(memory, socket, user, bytes);
    this.#isClosed = room !== undefined;
    const open = (refusal?: BitacoraError): void => {
      this.#refusal = refusal;
      this.#isClosed = false;
      this.#onOpen();
    };
    void room?.then(() => open(), open);
  }
}
