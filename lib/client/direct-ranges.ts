/**
 * Reads a page of a range in one round trip. Each node of the plan gets one request for all of its
 * partitions, and `lib/core/scan/compare-rows.ts` compares the replies.
 */
import type { ActorAddress, PartitionId } from '../core/base/address.ts';
import type { RingletError } from '../core/errors.ts';
import type { PageRequest } from '../core/protocol/messages.ts';
import { compareRows, type DirectPage } from '../core/scan/compare-rows.ts';
import type { DirectReadOptions, NodeRequest, ReadExchanges } from './read-exchanges.ts';
import { pathOf, type ReadPlan } from './read-plans.ts';
import { NOT_SENT, type RequestSettings } from './request.ts';
import { interruptedError } from './request-errors.ts';

/** A larger page spreads its load over all nodes, and so does any page of a busy client. */
const LIGHT_COUNT_MAX = 128;

/** One request for more partitions would occupy a node for too long. */
const PARTITION_COUNT_MAX = 1024;

/** The nodes of a page share this many bytes, but each may reply with at least the minimum. */
const REPLIES_BYTES = 8 * 1024 * 1024;
const REPLY_BYTES_MIN = 64 * 1024;

/** A page of about `countMax` keys. Its `bytesMax` limits the reply of each node. */
export interface RangeRequest extends Omit<PageRequest, 'partitions' | 'wallMs'> {
  /** The only partition of the range, or `null` if it spans all partitions. */
  readonly home: PartitionId | null;
}

/** The partitions to request from each node, and those that have no quorum. */
interface Assignment {
  readonly byNode: Map<ActorAddress, { partitions: PartitionId[]; supplied: PartitionId[] }>;
  readonly unplanned: PartitionId[];
}

const assignments = new WeakMap<ReadPlan, Assignment>();

/** @param onDone Receives `null` if no request was sent, because the range needs coordinators. */
export function readRange(
  { link, nodes, plans, delays, probe, onEnded }: DirectReadOptions,
  exchanges: ReadExchanges,
  { home, from, to, order, countMax: count, bytesMax: pageBytes, content }: RangeRequest,
  settings: RequestSettings,
  onDone: (page: DirectPage | null) => void,
  onFailed: (error: RingletError) => void,
): void {
  const partitionCount = home === null ? nodes.lists.ring.partitionCount : 1;
  const heldShare = Math.min(1, settings.replication.n / nodes.lists.ring.members.length);
  if (partitionCount * heldShare > PARTITION_COUNT_MAX || !exchanges.accepts(settings))
    return onDone(null);
  const beganMs = link.nowMs();
  const isSpread = count > LIGHT_COUNT_MAX || exchanges.pendingCount > 0;
  const only = home === null ? null : [{ partition: home }];
  const plan = plans.planFor(settings, isSpread, beganMs, only);
  if (home === null && !assignments.has(plan)) assignments.set(plan, assign(plan, plan.keys()));
  const { byNode, unplanned } = home === null ? assignments.get(plan)! : assign(plan, [home]);
  if (byNode.size === 0) return onDone(null);
  const wanted = new Map<ActorAddress, NodeRequest>();
  const bytesMax = Math.min(
    pageBytes,
    Math.max(REPLY_BYTES_MIN, Math.floor(REPLIES_BYTES / byNode.size)),
  );
  // The page ends where the first node reaches its limit, so more nodes need a wider margin.
  const extra = Math.max(0, Math.sqrt(2 * Math.log(byNode.size)) - 2);
  for (const [node, { partitions, supplied }] of byNode) {
    // A node holds a binomial share of the next keys, and lists two standard deviations more. One that
    // holds most of them still needs a margin for tombstones.
    const share = partitions.length / partitionCount;
    const deviation = Math.sqrt(count * share * Math.max(0.25, 1 - share));
    const countMax = Math.ceil(count * share + 2 * deviation + extra * (deviation + 1));
    const range = { partitions, from, to, order, countMax, bytesMax, content, wallMs: 0 };
    wanted.set(node, { keys: [], range, supplied, slices: [] });
  }
  const path = pathOf(plan, home === null ? plan.keys() : [home]);
  const interrupt = () => onFailed(interruptedError({ caller: settings.caller ?? 'scan' }, true));
  const caller = { settings, beganMs, from };
  exchanges.start([path], wanted, [caller], beganMs, (replies) => {
    if (exchanges.isClosed) return interrupt();
    const declined = new Set(unplanned);
    for (const [node, { partitions }] of byNode) {
      for (const partition of replies.get(node)?.declined ?? partitions) declined.add(partition);
    }
    const page = compareRows(replies, plan, declined, order);
    probe.sometimes('client: a direct page has records', page.found.length > 0);
    probe.sometimes('client: a direct page lacks a partition', declined.size > unplanned.length);
    probe.sometimes('client: the replicas of a direct page differ', page.differing.size > 0);
    if (declined.size === partitionCount) return onDone(page);
    probe.sometimes('client: a direct page has a location', settings.location !== undefined);
    probe.sometimes('client: a direct page waits for another zone', path.delayMs > 0);
    delays.hold(path.delayMs, link.nowMs(), settings, () => {
      if (exchanges.isClosed) return interrupt();
      onEnded('scan', link.nowMs() - beganMs, false, NOT_SENT, null);
      onDone(page);
    });
  });
}

function assign(plan: ReadPlan, partitions: Iterable<number>): Assignment {
  const { byNode, unplanned }: Assignment = { byNode: new Map(), unplanned: [] };
  for (const partition of partitions as Iterable<PartitionId>) {
    if (plan[partition] === null) unplanned.push(partition);
    plan[partition]?.forEach((node, rank) => {
      if (!byNode.has(node)) byNode.set(node, { partitions: [], supplied: [] });
      byNode.get(node)!.partitions.push(partition);
      if (rank === 0) byNode.get(node)!.supplied.push(partition);
    });
  }
  return { byNode, unplanned };
}
