import { type ChildProcess, fork } from 'node:child_process';
import type { Socket } from 'node:net';
import { packageFile } from '../../runtime/package-file.ts';
import {
  type ChildEvent,
  type ChildListener,
  type ChildOrder,
  type ChildSettings,
  childEnvironment,
  type Spawn,
} from './spawn.ts';

export type ToLauncher = { readonly id: number } & (
  | { readonly settings: ChildSettings }
  | { readonly order: ChildOrder }
);

/** A message from the launcher about the child `id`. If it has only `id`, it comes with the child's socket. */
export interface FromLauncher {
  readonly id: number;
  readonly isHandedOver?: true;
  readonly event?: ChildEvent;
}

/**
 * The node's connection to the launcher, a small process that starts SQL processes for it. To start a process, Linux
 * copies the parent's page tables, which stops the parent for about 50 ms for each GiB. So a node starts the launcher
 * while the node itself is still small.
 */
export class LauncherLink {
  readonly #process: ChildProcess;
  readonly #children = new Map<number, { readonly listener: ChildListener; socket?: Socket | undefined }>();
  #lastId = 0;

  constructor() {
    this.#process = fork(packageFile('dist/sql/launcher.js'), [`${process.pid}`], {
      env: childEnvironment,
      execArgv: ['--max-semi-space-size=1', '--v8-pool-size=1'],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
    this.#process.on('message', (message: FromLauncher, socket) => this.#receive(message, socket as Socket));
    this.#process.on('error', ({ message }) => this.#ended(message));
    this.#process.on('close', (code, signal) => this.#ended(signal ?? `exit code ${code}`));
  }

  get isRunning(): boolean {
    return this.#process.connected;
  }

  readonly spawn: Spawn = (settings, listener) => {
    const id = ++this.#lastId;
    this.#children.set(id, { listener });
    this.#send({ id, settings });
    return (order) => this.#send({ id, order });
  };

  stop(): void {
    this.#process.kill('SIGKILL');
  }

  #send(message: ToLauncher): void {
    // Sending fails only if the launcher has ended, which the event "close" reports.
    if (this.isRunning) this.#process.send(message, () => {});
  }

  #receive({ id, isHandedOver, event }: FromLauncher, socket: Socket | undefined): void {
    const child = this.#children.get(id);
    if (child === undefined) socket?.destroy();
    else if (event !== undefined) this.#tell(id, event);
    else if (!isHandedOver) child.socket = socket?.on('error', () => {});
    else if (child.socket !== undefined) child.listener.onChannel(child.socket);
    // Kill a child whose socket has not arrived. That happens if this process has no file descriptor left.
    else this.#send({ id, order: { kind: 'kill' } });
  }

  #tell(id: number, event: ChildEvent): void {
    const { listener, socket } = this.#children.get(id)!;
    if (event.kind === 'ended') {
      this.#children.delete(id);
      socket?.destroy();
    }
    listener.onEvent(event);
  }

  #ended(cause: string): void {
    const event = { kind: 'ended', cause: `its launcher has ended: ${cause}` } as const;
    for (const id of [...this.#children.keys()]) this.#tell(id, event);
  }
}
