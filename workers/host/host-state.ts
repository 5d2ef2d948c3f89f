/**
 * The state of a host: whether it is opening, open or closed, and what it knows about each of its
 * nodes, also of those that are down.
 */
import type { HostMemory } from '../../lib/api/client/host-memory.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import { RingletError } from '../../lib/core/errors.ts';
import type { DiskRedundancy } from '../../lib/core/runtime/disk-redundancy.ts';
import type { FolderReport, HostEvent } from '../../lib/core/runtime/host.ts';
import { directoryOfNode } from '../directory/cluster-search.ts';
import type { DataDirectory } from '../directory/data-directory.ts';
import type { NodeState } from '../transport/thread-messages.ts';
import type { ThreadFleet } from './thread-fleet.ts';

/** The state that the supervisor, the ring and the disks of a host share. */
export interface HostParts {
  readonly config: ClusterConfig;
  readonly directory: DataDirectory;
  readonly phase: HostPhase;
  readonly nodes: HostedNodes;
  readonly threads: ThreadFleet;
  readonly redundancy: DiskRedundancy;
  readonly onEvent: (event: HostEvent) => void;
}

/** The phase of the host. The meaning of a failure depends on it. */
export class HostPhase {
  /**
   * While the host is `opening`, a thread or node that fails makes the opening fail. Once it is
   * `open`, they are started again. After it has `closed`, nothing is started any more.
   */
  current: 'opening' | 'open' | 'closed' = 'opening';

  /** @throws {RingletError} RINGLET_CLOSED */
  checkNotClosed(): void {
    if (this.current === 'closed') throw hostClosedError();
  }
}

/** The error for a call to a host that has closed. */
export function hostClosedError(): RingletError {
  return new RingletError('RINGLET_CLOSED', 'The cluster is closed', {
    advice: 'Await all calls before you call close(), or open the cluster again.',
  });
}

/** A node that the host runs, or would run if it was up. */
export interface HostedNode {
  readonly id: string;
  readonly threadIndex: number;
  /**
   * A `killed` node stays down until an application restarts it. A node that is `down` is started
   * again with its thread.
   */
  state: 'up' | 'down' | 'killed';
  /**
   * Grows whenever the node starts or stops. A notice that carries an earlier number is outdated
   * and ignored.
   */
  life: number;
  /** Milliseconds by which its wall clock is wrong, for experiments. */
  skewMs: number;
  /** The last session of its store ended with a disk error, so the file has to be checked. */
  isSuspect: boolean;
  /** The life of the start that is under way, if it is the present one. */
  startingLife: number;
  /** As the node has reported it last in its present life; `null` before its first start. */
  lastState: NodeState | null;
  /** It is down, and clients leave it out of their quorums: see `lib/core/runtime/disk-redundancy.ts`. */
  isExcluded: boolean;
  /** Why the last attempt to start it failed; `null` if it did not. */
  startProblem: string | null;
  /** The epoch of the ring that it last reported. */
  ringEpoch: number;
  /** True if the node uses that ring alone, and holds nothing of partitions that others own. */
  isAtRest: boolean;
  /** True if the node has left the cluster, and its files are being taken away. */
  isRetiring: boolean;
}

export class HostedNodes {
  /** The thread of each node by its address, also of nodes that have left. */
  readonly threadOf: number[] = [];
  private readonly memory: HostMemory;
  private nodes = new Map<ActorAddress, HostedNode>();

  constructor(memory: HostMemory) {
    this.memory = memory;
  }

  get count(): number {
    return this.nodes.size;
  }

  /** All nodes in the order of their addresses. */
  get entries(): [ActorAddress, HostedNode][] {
    return [...this.nodes];
  }

  get addresses(): ActorAddress[] {
    return [...this.nodes.keys()];
  }

  find(address: ActorAddress): HostedNode | undefined {
    return this.nodes.get(address);
  }

  /** @throws {RingletError} RINGLET_NODE_UNKNOWN */
  get(address: ActorAddress): HostedNode {
    const node = this.nodes.get(address);
    if (node !== undefined) return node;
    throw new RingletError('RINGLET_NODE_UNKNOWN', 'The node has left the cluster', {
      advice: 'Use one of the nodes in `cluster.nodeIds`.',
    });
  }

  /** The addresses of a thread's nodes. */
  onThread(threadIndex: number): ActorAddress[] {
    const nodes = this.entries.filter(([, node]) => node.threadIndex === threadIndex);
    return nodes.map(([address]) => address);
  }

  /**
   * The thread for a new node: that with the fewest. A disk that hangs stops the threads of its nodes, so
   * each disk keeps to threads of its own as far as there are enough.
   */
  chooseThread(threadCount: number, folders: readonly FolderReport[], id: string): number {
    const used = folders.filter(({ nodes }) => nodes.length > 0);
    const disks = [...new Set(used.map(({ disk }) => disk))];
    const own = Math.max(0, disks.indexOf(directoryOfNode(used, id)?.disk ?? ''));
    const step = Math.max(1, Math.min(disks.length, threadCount));
    const counts = Array.from({ length: threadCount }, (_, index) =>
      index % step === own % step ? this.onThread(index).length : Number.POSITIVE_INFINITY,
    );
    return counts.indexOf(Math.min(...counts));
  }

  add(address: ActorAddress, id: string, threadIndex: number): void {
    this.threadOf[address] = threadIndex;
    this.memory.addNode(address);
    this.nodes.set(address, {
      id,
      threadIndex,
      state: 'down',
      life: 0,
      skewMs: 0,
      isSuspect: false,
      startingLife: -1,
      lastState: null,
      isExcluded: false,
      startProblem: null,
      ringEpoch: 0,
      isAtRest: false,
      isRetiring: false,
    });
    this.nodes = new Map([...this.nodes].sort(([a], [b]) => a - b));
  }

  remove(address: ActorAddress): void {
    this.nodes.delete(address);
    this.memory.forgetNode(address);
  }
}
