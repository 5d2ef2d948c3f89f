/**
 * Lets a handover confirm most records by their Merkle leaves instead of looking up each key. At the
 * start of a pass, the node compares the leaves of its large misplaced ranges with their replica nodes.
 * An equal leaf confirms all of its records. Only the writes since the ring change make leaves differ,
 * and a lost message only means that all keys are offered.
 *
 * Invariants:
 * 1. A range is tracked only while the handover's own removals are its only changes.
 * 2. Leaves confirm nothing for the newest replica node, which must verify each value, or for a node
 *    that reports a data loss.
 * 3. An offer relies only on comparisons from the last {@link VALID_MS}. A pass can be long or paused,
 *    and a replica node may lose its data in the meantime.
 */
import type {
  ActorAddress,
  PartitionId,
  RecordKey,
  RequestId,
} from '../../lib/core/base/address.ts';
import type { InternalLimits } from '../../lib/core/config/limits.ts';
import { REPLICATION_FACTOR_MAX } from '../../lib/core/config/replication.ts';
import {
  type RangeName,
  type SyncLeavesReply,
  syncLeaves,
} from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { type Digest, isEqualDigest } from '../../lib/core/store/digest.ts';
import { hasLeaf, leafOf } from '../../lib/core/store/hash-tree.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { RequestIds } from '../replica/request-ids.ts';

export interface HandoverLeavesOptions {
  readonly self: ActorAddress;
  readonly ring: Pick<RingView, 'owners' | 'ownersNewestFirst'>;
  readonly trees: Pick<RangeTrees, 'countOf' | 'factorsOf' | 'isOwner' | 'rootOf' | 'treeOf'>;
  readonly ids: Pick<RequestIds, 'take'>;
  readonly limits: Pick<InternalLimits, 'syncCountMax'>;
}

interface TrackedRange extends RangeName {
  /** The leaves at the start of the pass, which include the records that it has removed. */
  readonly leaves: Uint8Array;
  /** The root of the local tree after the handover's last removal. */
  root: Digest | null;
  /** The bitmap of the leaves that differed, for each replica node that has replied. */
  readonly differing: Map<ActorAddress, Uint8Array>;
}

/** The maximum number of tracked ranges, whose leaves are all sent in one turn. */
const RANGE_COUNT_MAX = 64;
const VALID_MS = 2000;

export class HandoverLeaves {
  private readonly options: HandoverLeavesOptions;
  private readonly ranges = new Map<number, TrackedRange>();
  private readonly requests = new Map<RequestId, TrackedRange>();
  private comparedMs = 0;

  constructor(options: HandoverLeavesOptions) {
    this.options = options;
  }

  /** Forgets the previous pass, and compares the partitions that have more records than one offer. */
  beginPass(context: Context, partitions: readonly PartitionId[]): void {
    const { trees, limits } = this.options;
    this.ranges.clear();
    const ranges = partitions
      .filter((partition) => trees.countOf(partition) > limits.syncCountMax)
      .flatMap((partition) =>
        trees.factorsOf(partition).map((replicationFactor) => ({ partition, replicationFactor })),
      )
      .filter((range) => !trees.isOwner(range));
    for (const range of ranges.slice(0, RANGE_COUNT_MAX)) {
      const tree = trees.treeOf(range)!;
      const tracked = { ...range, leaves: tree.leaves(), root: tree.root, differing: new Map() };
      this.ranges.set(idOf(range), tracked);
    }
    this.compare(context);
  }

  /** Discards the confirmations if they have expired, and requests new ones. */
  renewIfExpired(context: Context): void {
    if (context.nowMs - this.comparedMs >= VALID_MS) this.compare(context);
  }

  private compare(context: Context): void {
    const { ring, ids, self } = this.options;
    this.comparedMs = context.nowMs;
    this.requests.clear();
    for (const range of this.ranges.values()) {
      const { partition, replicationFactor, leaves } = range;
      range.differing.clear();
      const owners = ring.ownersNewestFirst(partition, replicationFactor);
      for (const owner of owners.filter((each) => each !== self).slice(1)) {
        const requestId = ids.take();
        this.requests.set(requestId, range);
        context.send(owner, syncLeaves({ requestId, partition, replicationFactor, leaves }));
      }
    }
  }

  /** @returns `false` if the reply does not belong to the latest comparison */
  onSyncLeavesReply(
    source: ActorAddress,
    { requestId, differing, loss }: SyncLeavesReply,
  ): boolean {
    if (differing !== null && loss === null)
      this.requests.get(requestId)?.differing.set(source, differing);
    return this.requests.delete(requestId);
  }

  /** Stops tracking the ranges that have changed. Each turn must call this before the methods below. */
  dropChanged(): void {
    for (const [id, range] of this.ranges) {
      const root = this.options.trees.rootOf(range);
      if (root === null || range.root === null || !isEqualDigest(root, range.root))
        this.ranges.delete(id);
    }
  }

  /** True if the remaining records of a range are known to be as they were at the start of the pass. */
  isUnchanged(range: RangeName): boolean {
    return this.ranges.has(idOf(range));
  }

  /** True if a replica node has confirmed the local record of a key. */
  isConfirmed(range: RangeName, key: RecordKey, owner: ActorAddress): boolean {
    const differing = this.ranges.get(idOf(range))?.differing.get(owner);
    return differing !== undefined && !hasLeaf(differing, leafOf(key));
  }

  /** Accounts for the records that the handover has removed in this turn. */
  onRemoved(): void {
    for (const range of this.ranges.values()) range.root = this.options.trees.rootOf(range);
  }
}

function idOf({ partition, replicationFactor }: RangeName): number {
  return partition * (REPLICATION_FACTOR_MAX + 1) + replicationFactor;
}
