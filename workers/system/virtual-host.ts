/**
 * The switch that puts this process's clusters into virtual time, for `ringlet bench --simulated`. They then
 * run the same code as with `threads: 0`, but take every nondeterministic input from a {@link VirtualHost}.
 *
 * Invariant: while a virtual host is set, a cluster starts no I/O, whose completion the seed could not order.
 */
import type { MessageChannel } from 'node:worker_threads';
import type { Durability } from '../../lib/core/config/durability.ts';
import type { OpenReport } from '../../lib/core/store/opening.ts';
import type { PartitionStore } from '../../lib/core/store/partition-store.ts';

export interface VirtualStoreOptions {
  /** Identifies the node's disk. A wiped node gets a new object. */
  readonly image: object;
  readonly nodeId: string;
  readonly durability: Durability;
  readonly hasPeers?: boolean;
  createIncarnation(): number;
  /** Runs an action after the delay of an injected slow disk, if there is one. */
  afterDelay(action: () => void): void;
}

export interface VirtualHost {
  randomBytes(count: number): Buffer;
  /** Creates the channel for a thread's control calls or notices. */
  createChannel(): MessageChannel;
  openStore(options: VirtualStoreOptions): PartitionStore & { readonly openReport: OpenReport };
}

export let virtualHost: VirtualHost | null = null;

/** Call this and `replaceClocks` while no cluster is open. */
export function setVirtualHost(host: VirtualHost | null): void {
  virtualHost = host;
}
