/**
 * The switch that puts this thread's clusters into virtual time. They then run the same code as usual, but
 * take every nondeterministic input from a {@link VirtualHost}, which stands in for the operating system.
 *
 * Invariant: while a virtual host is set, a cluster starts no I/O, whose completion the seed could not order.
 */
import type { Socket } from 'node:net';
import type { MessageChannel, MessagePort } from 'node:worker_threads';
import type { Client } from '../../lib/client/client.ts';
import type { Durability } from '../../lib/core/config/durability.ts';
import type { OpenReport } from '../../lib/core/store/opening.ts';
import type { PartitionStore } from '../../lib/core/store/partition-store.ts';
import type { SequencerEnvironment } from '../../lib/maps/sequencer/sequencer-parts.ts';

export interface VirtualStoreOptions {
  /** Identifies the node's disk. */
  readonly path: string;
  readonly nodeId: string;
  readonly durability: Durability;
  readonly hasPeers?: boolean;
  readonly acceptsPowerLoss?: boolean;
  readonly isSuspect?: boolean;
  createIncarnation(): number;
  /** Runs an action after the delay of an injected slow disk, if there is one. */
  afterDelay(action: () => void): void;
}

/** A data directory in memory. A process that exits loses its lock and its socket. */
export interface VirtualDirectory {
  readonly path: string;
  readonly isLocked: boolean;
  /** The content of `cluster.json`, or `null` before a cluster is created. */
  clusterFile: object | null;
  /** Returns a function that releases the lock, or `null` if another process holds it. */
  lock(): (() => void) | null;
  /** Returns a function that stops listening. */
  listen(accept: (socket: Socket) => void): () => void;
  /** Resolves to `null` if no process is listening. */
  connect(): Promise<Socket | null>;
  /** Is called before the sequencer of each host starts. Returns the hooks through which a checker observes it. */
  readonly onSequencer: (client: Client, host: object) => SequencerHooks;
}

export interface VirtualHost {
  /** The process whose code is running. */
  readonly process: { readonly isIdle: boolean };
  /** The directories that processes can share, by their paths. */
  readonly directories: ReadonlyMap<string, VirtualDirectory>;
  /** The files through which processes share memory, by name. */
  readonly sharedFiles: Map<string, Uint8Array>;
  /** The other files that hosts have written, by path. */
  readonly files: Map<string, string>;
  randomBytes(count: number): Buffer;
  createChannel(): MessageChannel;
  isPort(value: unknown): value is MessagePort;
  /** Works like `receiveMessageOnPort`. */
  takeMessage(port: MessagePort): { message: unknown } | undefined;
  openStore(options: VirtualStoreOptions): PartitionStore & { readonly openReport: OpenReport };
  removeStore(path: string): void;
}

type SequencerHooks = Pick<SequencerEnvironment, 'onStaged' | 'probe' | 'itemCache'>;

export let virtualHost: VirtualHost | null = null;

/** Call this and `replaceClocks` while no cluster is open. */
export function setVirtualHost(host: VirtualHost | null): void {
  virtualHost = host;
}

/** Returns the accessor of a module's variable of which each virtual process needs its own. */
export function perProcess<T>(create: () => T, real: T = create()): () => T {
  const values = new WeakMap<object, T>();
  return () => {
    if (virtualHost === null) return real;
    const { process } = virtualHost;
    if (!values.has(process)) values.set(process, create());
    return values.get(process)!;
  };
}
