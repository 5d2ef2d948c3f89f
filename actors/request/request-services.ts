/**
 * The options, services and counters that the coordinators of reads, writes and scans share.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { LoadEstimates, OwnLoad } from '../../lib/core/runtime/load.ts';
import type { PartitionStore } from '../../lib/core/store/partition-store.ts';
import type { Admission } from '../replica/admission.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { MemberProgress } from '../replica/member-progress.ts';
import type { PageReader } from '../replica/page-reader.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { PeerZones } from '../replica/peer-zones.ts';
import type { PendingWrites } from '../replica/pending-writes.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestIds } from '../replica/request-ids.ts';
import type { ReadRepair } from './reads/read-repair.ts';

export interface CoordinatorOptions {
  readonly self: ActorAddress;
  readonly ring: RingView;
  readonly store: Pick<PartitionStore, 'commitNumber' | 'durableNumber' | 'hasUncommitted'>;
  readonly replica: Replica;
  readonly pending: PendingWrites;
  readonly metadata: PartitionMetadata;
  readonly pages: PageReader;
  readonly readRepair: ReadRepair;
  readonly peers: FailureDetector;
  readonly zones: PeerZones;
  readonly admission: Admission;
  readonly ids: RequestIds;
  readonly progress: MemberProgress;
  /** Starts a search for reachable members, because a sloppy quorum has too few. */
  readonly requestSurvey: () => void;
  /** Reports that a request is still waiting for its sloppy quorum, so such a search may help. */
  readonly onQuorumDelayed: (nowMs: number) => void;
  /** Returns true if a node runs on another thread, which a message to it has to wake. */
  readonly needsOtherThread: (node: ActorAddress) => boolean;
  /** The maximum number of requests in flight. Further requests are rejected. */
  readonly coordinatorCountMax: number;
  /** The fraction of reads that query all N replica nodes, for read repair. */
  readonly readRepairSample: number;
  /** The delay before a hedged read, in milliseconds. -1 adapts it to recent response times. */
  readonly hedgeAfterMs: number;
}

/** A node's counters for the client requests that it coordinates. */
export interface CoordinatorCounters {
  /**
   * The number of reads that this node received as coordinator. A batched read that needs no
   * coordinator counts on the node that supplies its value.
   */
  getCount: number;
  /**
   * The number of writes that this node received as coordinator. A map write that needs no
   * coordinator counts on the first replica node of its item.
   */
  putCount: number;
  /**
   * The number of pages of scan results that this node assembled for clients. A page can cover
   * several partitions.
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
