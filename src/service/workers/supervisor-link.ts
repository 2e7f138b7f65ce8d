/** A worker's end of the IPC channel. After the supervisor exits, `onLost` fires once and messages are dropped. */
import type { Socket } from 'node:net';
import type { WorkerCommand, WorkerReport } from './protocol.ts';

/** The subset of `process` that provides IPC. */
export interface Channel {
  readonly connected: boolean;
  send?(message: unknown, callback: (error: Error | null) => void): boolean;
  on(event: 'message', listener: (message: unknown, socket?: unknown) => void): unknown;
  once(event: 'disconnect', listener: () => void): unknown;
}

export class SupervisorLink {
  readonly #channel: Channel;

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  get isConnected(): boolean {
    return this.#channel.connected;
  }

  onCommand(listener: (command: WorkerCommand, socket: Socket | undefined) => void): void {
    this.#channel.on('message', (command, socket) =>
      listener(command as WorkerCommand, socket as Socket | undefined),
    );
  }

  onLost(listener: () => void): void {
    this.#channel.once('disconnect', listener);
  }

  /** Resolves when the message is written or dropped. */
  send(report: WorkerReport): Promise<void> {
    return new Promise((resolve) => {
      if (!this.#channel.connected || this.#channel.send === undefined) return resolve();
      this.#channel.send(report, () => resolve());
    });
  }
}
