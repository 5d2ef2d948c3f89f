/**
 * The shared state of a host: its lifecycle phase (opening, open or closed), and the status of each
 * of its nodes, including those that are down.
 */
import type { HostReadCaches } from '../../lib/client/host-read-caches.ts';
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import { RingletError } from '../../lib/core/errors.ts';
import type { DiskRedundancy } from '../../lib/core/runtime/disk-redundancy.ts';
import type { FolderReport, HostEvent, HostNode } from '../../lib/core/runtime/host.ts';
import type { DataDirectory } from '../storage/directory/data-directory.ts';
import { directoryOfNode } from '../storage/directory/node-location.ts';
import type { NodeState } from '../transport/thread-messages.ts';
import type { ThreadFleet } from './thread-fleet.ts';

/** The objects that the host's supervisor, ring manager and disk monitor share. */
export interface HostParts {
  readonly config: ClusterConfig;
  readonly directory: DataDirectory;
  readonly phase: HostPhase;
  readonly nodes: HostedNodes;
  readonly threads: ThreadFleet;
  readonly redundancy: DiskRedundancy;
  readonly onEvent: (event: HostEvent) => void;
}

/** The lifecycle phase of the host, which determines how failures are handled. */
export class HostPhase {
  /**
   * While the host is `opening`, a failed thread or node makes the open fail. While it is `open`,
   * failed threads and nodes are restarted. Once it is `closed`, nothing is started.
   */
  current: 'opening' | 'open' | 'closed' = 'opening';

  /** @throws {RingletError} RINGLET_CLOSED if the host is closed */
  checkNotClosed(): void {
    if (this.current === 'closed') throw hostClosedError();
  }
}

/** Returns the error for a call to a closed host. */
export function hostClosedError(): RingletError {
  return new RingletError('RINGLET_CLOSED', 'The cluster is closed', {
    advice: 'Await all calls before you call close(), or open the cluster again.',
  });
}

/** The host's state for one of its nodes, whether that node is up or down. */
export interface HostedNode {
  readonly id: string;
  readonly threadIndex: number;
  /**
   * The node's status. A `killed` node stays down until the application restarts it. A `down` node
   * is restarted with its thread.
   */
  state: 'up' | 'down' | 'killed';
  /**
   * A generation counter that is incremented whenever the node starts or stops. Notices with an
   * older value are stale and are ignored.
   */
  life: number;
  /** The injected skew of the node's wall clock, in milliseconds. */
  skewMs: number;
  /** The injected delay of the node's fsyncs, in milliseconds. */
  diskDelayMs: number;
  /** True if the store's last session ended with a disk error, so its file must be checked. */
  isSuspect: boolean;
  /**
   * The generation number (`life`) of the node's start in flight, or -1. The node is starting if
   * this equals its current `life`.
   */
  startingLife: number;
  /** The state that the node last reported, or `null` before its first start. */
  lastState: NodeState | null;
  /** True if the application has wiped or removed the node since its last start. */
  isStoreGivenUp: boolean;
  /**
   * True if the node is down and clients exclude it from their quorums, because its disk has
   * failed.
   */
  isExcluded: boolean;
  /** Why the last attempt to start the node failed, or `null` if it succeeded. */
  startProblem: string | null;
  /** The data loss that made the last attempt to start the node fail, or `null`. */
  storeLoss: RingletError | null;
  /** The epoch of the ring that the node last reported. */
  ringEpoch: number;
  /**
   * True if the node uses only its latest ring, and stores no data of partitions for which it is
   * not a replica node.
   */
  isAtRest: boolean;
  /** True if the node has left the cluster and its files are being removed. */
  isRetiring: boolean;
}

export class HostedNodes {
  /** The thread index of each node by address, including nodes that have left. */
  readonly threadOf: number[] = [];
  private readonly memory: HostReadCaches;
  private nodes = new Map<ActorAddress, HostedNode>();
  private stayingNodes: readonly HostNode[] | null = null;

  constructor(memory: HostReadCaches) {
    this.memory = memory;
  }

  get count(): number {
    return this.nodes.size;
  }

  /** All nodes, ordered by address. */
  get entries(): [ActorAddress, HostedNode][] {
    return [...this.nodes];
  }

  /** The nodes that are not retiring. The same array is returned until they change. */
  get staying(): readonly HostNode[] {
    this.stayingNodes ??= this.entries.flatMap(([address, { id, isRetiring }]) =>
      isRetiring ? [] : { address, id },
    );
    return this.stayingNodes;
  }

  get addresses(): ActorAddress[] {
    return [...this.nodes.keys()];
  }

  every(matches: (node: HostedNode) => boolean): boolean {
    for (const node of this.nodes.values()) if (!matches(node)) return false;
    return true;
  }

  find(address: ActorAddress): HostedNode | undefined {
    return this.nodes.get(address);
  }

  /** Returns the node with this address. @throws {RingletError} RINGLET_NODE_UNKNOWN */
  get(address: ActorAddress): HostedNode {
    const node = this.nodes.get(address);
    if (node !== undefined) return node;
    throw new RingletError('RINGLET_NODE_UNKNOWN', 'The node has left the cluster', {
      advice: 'Use one of the nodes in `cluster.nodeIds`.',
    });
  }

  /** Returns the addresses of the nodes on a thread. */
  onThread(threadIndex: number): ActorAddress[] {
    const nodes = this.entries.filter(([, node]) => node.threadIndex === threadIndex);
    return nodes.map(([address]) => address);
  }

  /**
   * Returns the thread with the fewest nodes for a new node. A hanging disk blocks the threads of
   * its nodes, so each disk gets its own threads if there are enough.
   */
  chooseThread(threadCount: number, directories: readonly FolderReport[], id: string): number {
    const used = directories.filter(({ nodes }) => nodes.length > 0);
    const disks = [...new Set(used.map(({ disk }) => disk))];
    const own = Math.max(0, disks.indexOf(directoryOfNode(used, id)?.disk ?? ''));
    const step = Math.max(1, Math.min(disks.length, threadCount));
    const counts = Array.from({ length: threadCount }, (_, index) =>
      index % step === own % step ? this.onThread(index).length : Number.POSITIVE_INFINITY,
    );
    return counts.indexOf(Math.min(...counts));
  }

  add(address: ActorAddress, id: string, threadIndex: number): void {
    const isLast = address >= this.threadOf.length;
    this.threadOf[address] = threadIndex;
    this.stayingNodes = null;
    this.memory.addNode(address, threadIndex);
    this.nodes.set(address, {
      id,
      threadIndex,
      state: 'down',
      life: 0,
      skewMs: 0,
      diskDelayMs: 0,
      isSuspect: false,
      startingLife: -1,
      lastState: null,
      isStoreGivenUp: false,
      isExcluded: false,
      startProblem: null,
      storeLoss: null,
      ringEpoch: 0,
      isAtRest: false,
      isRetiring: false,
    });
    if (!isLast) this.nodes = new Map([...this.nodes].sort(([a], [b]) => a - b));
  }

  markRetiring(node: HostedNode): void {
    node.isRetiring = true;
    this.stayingNodes = null;
  }

  remove(address: ActorAddress): void {
    this.stayingNodes = null;
    this.nodes.delete(address);
    this.memory.forgetNode(address);
  }
}
