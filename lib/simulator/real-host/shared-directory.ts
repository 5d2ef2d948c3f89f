/** The lock and the socket of the data directory that virtual processes share. */
import type { Socket } from 'node:net';
import type { VirtualDirectory } from '../../../workers/internal.ts';
import type { VirtualSocket } from './virtual-links.ts';
import type { VirtualLoop } from './virtual-loop.ts';
import type { VirtualProcess } from './virtual-process.ts';

interface SharedDirectoryOptions extends Pick<VirtualDirectory, 'path' | 'onSequencer'> {
  readonly loop: VirtualLoop;
  readonly running: () => VirtualProcess;
  readonly createSockets: (
    owners: [VirtualProcess, VirtualProcess],
  ) => [VirtualSocket, VirtualSocket];
}

export class SharedDirectory implements VirtualDirectory {
  readonly path: string;
  readonly onSequencer: VirtualDirectory['onSequencer'];
  clusterFile: object | null = null;
  /** The process that holds the lock. */
  owner: VirtualProcess | null = null;
  onUnlocked: () => void = () => {};
  private readonly options: SharedDirectoryOptions;
  private listener: { readonly process: VirtualProcess; accept(socket: Socket): void } | null =
    null;

  constructor(options: SharedDirectoryOptions) {
    this.options = options;
    this.path = options.path;
    this.onSequencer = options.onSequencer;
  }

  get isLocked(): boolean {
    return this.owner !== null;
  }

  lock(): (() => void) | null {
    if (this.isLocked) return null;
    this.owner = this.options.running();
    return this.owner.hold(() => {
      this.owner = null;
      this.onUnlocked();
    });
  }

  listen(accept: (socket: Socket) => void): () => void {
    const process = this.options.running();
    this.listener = { process, accept };
    return process.hold(() => {
      this.listener = null;
    });
  }

  /** As with a real socket, the connection is established even if the listening process is paused. */
  async connect(): Promise<Socket | null> {
    const { listener, options } = this;
    if (listener === null) return null;
    const [near, far] = options.createSockets([options.running(), listener.process]);
    const accept = (): void => {
      if (this.listener === listener) listener.accept(far as unknown as Socket);
      else far.destroy();
    };
    options.loop.schedule(0, accept, listener.process);
    return near as unknown as Socket;
  }
}
