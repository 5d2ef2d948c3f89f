/**
 * The services and counters that the coordinators of reads, writes and scans share, and their
 * common rules for rejecting, resending and reporting stalled requests.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { LoadEstimates, OwnLoad } from '../../lib/core/runtime/load.ts';
import type { Admission } from '../replica/admission.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { MemberProgress } from '../replica/member-progress.ts';
import type { PageReader } from '../replica/page-reader.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import { ReplyState, type Tally } from './quorum.ts';
import type { ReadRepair } from './reads/read-repair.ts';

export interface CoordinatorOptions {
  readonly self: ActorAddress;
  readonly ring: RingView;
  readonly replica: Replica;
  readonly metadata: PartitionMetadata;
  readonly pages: PageReader;
  readonly readRepair: ReadRepair;
  readonly peers: FailureDetector;
  readonly admission: Admission;
  readonly ids: RequestIds;
  readonly progress: MemberProgress;
  /** Returns true if a node runs on another thread, which a message to it has to wake. */
  readonly needsOtherThread: (node: ActorAddress) => boolean;
  /** True if a node's records survive the exit of its thread. */
  readonly isDurable: boolean;
  /** The maximum number of requests in flight. Further requests are rejected. */
  readonly coordinatorCountMax: number;
  /** The fraction of reads that query all N replica nodes, for read repair. */
  readonly readRepairSample: number;
  /** The delay before a hedged read, in milliseconds. -1 uses the p95 of recent response times. */
  readonly hedgeAfterMs: number;
}

/** A node's counters for the client requests that it coordinates. */
export interface CoordinatorCounters {
  /** The number of reads that this node received as coordinator. */
  getCount: number;
  /** The number of writes that this node received as coordinator. */
  putCount: number;
  /**
   * The number of pages of scan results that this node assembled for clients. Each page covers one
   * partition.
   */
  scanCount: number;
  /**
   * The number of hedged reads, in which an additional replica was queried because one was slow.
   */
  hedgeCount: number;
  /** The number of requests that timed out while this node coordinated them. */
  timeoutCount: number;
  /**
   * The number of requests that this node rejected because it was overloaded or too few nodes were
   * up.
   */
  refusedCount: number;
  /**
   * The number of times that this node sent a write to a stand-in (fallback) node because one of
   * the key's replica nodes was unreachable.
   */
  fallbackCount: number;
  /** The number of reads that were coalesced with an identical concurrent read. */
  joinedCount: number;
  /**
   * The number of reads that had to query additional nodes to guarantee read-your-writes, because
   * the first replicas returned older data than the caller's session had already seen.
   */
  sessionSearchCount: number;
}

/** The {@link CoordinatorOptions}, plus the state that all requests on the node share. */
export interface RequestServices extends CoordinatorOptions {
  /** Estimates of the other nodes' load. */
  readonly load: LoadEstimates;
  /**
   * This node's load, which it reports in its replies. It includes the clients that wait for a
   * response.
   */
  readonly ownLoad: OwnLoad;
  readonly counters: CoordinatorCounters;
}

/** The nodes of a request, in the order of their slots in its quorum tally. */
export interface RequestNodes {
  readonly owners: readonly ActorAddress[];
  /** The fallback nodes that were contacted. */
  readonly fallbacks: readonly ActorAddress[];
}

/** Returns how many of these nodes are not marked down. */
export function countUp(peers: FailureDetector, nodes: readonly ActorAddress[]): number {
  let count = 0;
  for (let index = 0; index < nodes.length; index++) if (!peers.isDown(nodes[index]!)) count++;
  return count;
}

/**
 * Returns the replica nodes to query next: the healthy ones that were not queried yet, or else the
 * slow ones.
 */
export function unqueriedOwners(
  { self, peers }: RequestServices,
  owners: readonly ActorAddress[],
  { states }: Tally,
): readonly ActorAddress[] {
  const up: ActorAddress[] = [];
  const slow: ActorAddress[] = [];
  for (let owner = 0; owner < owners.length; owner++) {
    const node = owners[owner]!;
    if (states[owner] !== ReplyState.unsent || node === self) continue;
    const health = peers.healthOf(node);
    if (health === 'up') up.push(node);
    else if (health === 'slow') slow.push(node);
  }
  return up.length > 0 ? up : slow;
}

/**
 * Returns the first unused fallback node that is healthy, or else the first slow one, or `null` if
 * all are down.
 */
export function nextFallback(
  peers: FailureDetector,
  fallbacks: readonly ActorAddress[],
  used: readonly ActorAddress[],
): ActorAddress | null {
  let slow: ActorAddress | null = null;
  for (const node of fallbacks) {
    if (used.includes(node)) continue;
    const health = peers.healthOf(node);
    if (health === 'up') return node;
    if (health === 'slow') slow ??= node;
  }
  return slow;
}

/** Returns the node in a slot of a request's quorum tally. */
export function nodeAt({ owners, fallbacks }: RequestNodes, slot: number): ActorAddress {
  return slot < owners.length ? owners[slot]! : fallbacks[slot - owners.length]!;
}

/**
 * Returns a node's slot in a request's quorum tally, or -1 if the request does not involve the
 * node.
 */
export function slotOf({ owners, fallbacks }: RequestNodes, node: ActorAddress): number {
  const owner = owners.indexOf(node);
  if (owner >= 0) return owner;
  const fallback = fallbacks.indexOf(node);
  return fallback < 0 ? -1 : owners.length + fallback;
}
