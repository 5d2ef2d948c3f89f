/**
 * Direct counts, in which each node of the read plan counts a range of a map in all of its groups of
 * partitions. The counts of one event loop iteration share one request for each node.
 *
 * A node that must read many keys stops early, and continues in the next round. Counts and digests are
 * sums, so the replicas of a group need not stop at the same keys, and are compared only at the end.
 *
 * Invariant: the result includes a group only if its entire quorum has counted the same keys, and none
 * of its keys was overridden before the last reply. The caller counts all others with coordinators.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../core/base/address.ts';
import { NO_EXPIRY } from '../core/clock/version-set.ts';
import type { RingletError } from '../core/errors.ts';
import type { CountedSlice, SliceCount } from '../core/protocol/messages.ts';
import type { Ring } from '../core/ring/ring.ts';
import { type PartitionGroup, partitionGroups } from '../core/scan/partition-groups.ts';
import { isEqualDigest } from '../core/store/digest.ts';
import {
  type DirectReadOptions,
  type NodeRequest,
  type ReadExchanges,
  remainingSettings,
} from './read-exchanges.ts';
import { pathOf, type ReadPlan, sharePlan } from './read-plans.ts';
import { NOT_SENT, type RequestSettings } from './request.ts';
import { interruptedError } from './request-errors.ts';

/** The slices that exceed this size in one request wait for the next round. */
const REQUEST_BYTES_MAX = 64 * 1024;

export interface CountRequest {
  /** The only partition of the range, or `null` if it spans all partitions. */
  readonly home: PartitionId | null;
  readonly from: RecordKey;
  readonly to: RecordKey;
  /** The Unix time as of which items count as expired. */
  readonly wallMs: number;
  /** The keys whose state on the nodes must not be counted. The caller may add keys at any time. */
  readonly overrides: Pick<Overrides, 'between'>;
  /** The monotonic time after which no further round starts. @default none */
  readonly endMs?: number;
}

export interface DirectCount {
  count: number;
  /** No counted item expires before this time. */
  validUntilMs: number;
  /** The groups that `count` does not include, and the settings with which to count them. */
  readonly remaining: PartitionGroup[];
  settings: RequestSettings;
}

/** The sum of the slices that one node has counted in a group. */
type ReplicaCount = { -readonly [Field in keyof SliceCount]: SliceCount[Field] };

interface GroupCount {
  readonly partitions: PartitionGroup;
  /** The quorum of the latest round. A node that returns to it continues where it had stopped. */
  readers: readonly ActorAddress[];
  readonly replicas: Map<ActorAddress, ReplicaCount>;
  isDeclined: boolean;
}

interface RunningCount {
  readonly wanted: CountRequest;
  /** The start of the range, by which a trace names the count. */
  readonly from: RecordKey;
  readonly settings: RequestSettings;
  /** The start of the current round. Each round has its own timeout, like a page of a scan. */
  beganMs: number;
  readonly ring: Ring;
  /** The groups that are neither counted nor left to the caller. */
  open: GroupCount[];
  readonly result: DirectCount;
  readonly onDone: (result: DirectCount) => void;
  readonly onFailed: (error: RingletError) => void;
}

/** The request for one node, and the group of each of its slices. */
interface CountsRequest extends NodeRequest {
  readonly slices: CountedSlice[];
  readonly groups: GroupCount[];
  bytes: number;
}

/** A client that changes how ranges are read omits `startCount`. */
export interface CountingClient {
  readonly ring: Ring;
  readonly startCount?: DirectCounts['start'];
}

/** Starts a direct count if the client has them. */
export function countDirectly(
  client: CountingClient,
  ...[wanted, settings, onDone, onFailed]: Parameters<DirectCounts['start']>
): void {
  if (client.startCount === undefined) onDone(uncounted(client.ring, wanted, settings));
  else client.startCount(wanted, settings, onDone, onFailed);
}

/** Returns the result of a count that leaves all groups to coordinators. */
function uncounted(ring: Ring, { home }: CountRequest, settings: RequestSettings): DirectCount {
  const remaining = home === null ? [...partitionGroups(ring, settings.replication)] : [[home]];
  return { count: 0, validUntilMs: NO_EXPIRY, remaining, settings };
}

export class DirectCounts {
  private readonly options: DirectReadOptions;
  private readonly exchanges: ReadExchanges;
  /** The counts whose next round starts after this iteration of the event loop, grouped by their plan. */
  private readonly batches: RunningCount[][] = [];
  pendingCount = 0;

  constructor(options: DirectReadOptions, exchanges: ReadExchanges) {
    this.options = options;
    this.exchanges = exchanges;
  }

  start(
    wanted: CountRequest,
    settings: RequestSettings,
    onDone: RunningCount['onDone'],
    onFailed: RunningCount['onFailed'],
  ): void {
    const { nodes, limits, requests } = this.options;
    const { ring } = nodes.lists;
    const result = uncounted(ring, wanted, settings);
    if (!this.exchanges.accepts(settings) || this.pendingCount >= limits.clientSentCountMax)
      return onDone(result);
    const open = result.remaining
      .splice(0)
      .map((partitions) => ({ partitions, readers: [], replicas: new Map(), isDeclined: false }));
    this.pendingCount++;
    // A round is sent in the async context of its first count.
    const { tracer } = requests.sender;
    const own =
      tracer === null
        ? settings
        : { ...settings, traces: settings.traces ?? tracer.currentTraces() };
    this.enqueue({
      wanted,
      from: wanted.from,
      settings: own,
      beganMs: 0,
      ring,
      open,
      result,
      onDone,
      onFailed,
    });
  }

  private enqueue(count: RunningCount): void {
    const batch = this.batches.find(([first]) => sharePlan(first!.settings, count.settings));
    if (batch !== undefined) batch.push(count);
    else if (this.batches.push([count]) === 1) this.options.link.inNextRound(this.sendAll);
  }

  readonly sendAll = (): void => {
    for (const batch of this.batches.splice(0)) this.send(batch);
  };

  private send(counts: readonly RunningCount[]): void {
    const { link, plans, delays, onEnded } = this.options;
    const nowMs = link.nowMs();
    const homes = counts.map(({ wanted }) => ({ partition: wanted.home! }));
    const only = counts.some(({ wanted }) => wanted.home === null) ? null : homes;
    // A plan that is not spread keeps asking the nodes that have summaries of earlier counts.
    const plan = plans.planFor(counts[0]!.settings, false, nowMs, only);
    const requests = new Map<ActorAddress, CountsRequest>();
    for (const count of counts) {
      count.beganMs = nowMs;
      this.assign(count, plan, requests);
    }
    const sent = counts.filter(({ open }) => open.length > 0);
    const unsent = counts.filter(({ open }) => open.length === 0);
    const paths = sent.map(({ open }) => pathOf(plan, open.map(firstPartitionOf)));
    if (sent.length > 0) {
      this.exchanges.start(paths, requests, sent, nowMs, (replies) => {
        const endMs = link.nowMs();
        for (const [node, { groups }] of requests) {
          const slices = replies.get(node)?.counts;
          for (const [at, group] of groups.entries()) addSlice(group, node, slices?.[at] ?? null);
        }
        for (const [at, count] of sent.entries()) {
          const isServed = count.open.some(({ isDeclined }) => !isDeclined);
          const delayMs = isServed ? paths[at]!.delayMs : 0;
          this.compare(count);
          if (isServed) onEnded('scan', endMs - nowMs + delayMs, false, NOT_SENT, null);
          delays.hold(delayMs, endMs, count.settings, () => this.advance(count));
        }
      });
    }
    for (const count of unsent) this.advance(count);
  }

  /** Adds the next slices of a count to the requests, and gives up the groups that have no quorum. */
  private assign(
    count: RunningCount,
    plan: ReadPlan,
    requests: Map<ActorAddress, CountsRequest>,
  ): void {
    const { wanted, settings, beganMs, ring } = count;
    const { to, wallMs, endMs = Number.POSITIVE_INFINITY } = wanted;
    const mustEnd =
      this.exchanges.isClosed ||
      settings.signal?.aborted === true ||
      beganMs >= endMs ||
      ring !== this.options.nodes.lists.ring;
    const overridden = overriddenPartitions(wanted);
    // The partitions of a group have the same replica nodes, so the quorum of the first serves all.
    giveUp(
      count,
      ({ partitions }) => mustEnd || partitions.some((id) => !plan[id] || overridden.has(id)),
    );
    for (const group of count.open) {
      const { partitions, replicas } = group;
      group.readers = plan[partitions[0]!]!;
      for (const node of group.readers) {
        if (!replicas.has(node))
          replicas.set(node, { rest: wanted.from, count: 0, nextExpiryMs: 0, high: 0, low: 0 });
        const from = replicas.get(node)!.rest;
        if (from === null) continue;
        if (!requests.has(node))
          requests.set(node, {
            keys: [],
            range: null,
            supplied: [],
            slices: [],
            groups: [],
            bytes: 0,
          });
        const request = requests.get(node)!;
        if (request.bytes >= REQUEST_BYTES_MAX) continue;
        request.bytes += from.length + to.length + 2 * partitions.length;
        request.slices.push({ partitions, from, to, wallMs: Math.max(0, Math.floor(wallMs)) });
        request.groups.push(group);
      }
    }
  }

  /** Adds the groups whose quorum has finished and agrees to the result. */
  private compare(count: RunningCount): void {
    const { probe } = this.options;
    const { result } = count;
    // A number does not show whether it includes a key that was written while it was in flight.
    const written = overriddenPartitions(count.wanted);
    probe.sometimes(
      'client: a direct count lacks a group',
      count.open.some((group) => group.isDeclined),
    );
    giveUp(count, (group) => group.isDeclined || group.partitions.some((id) => written.has(id)));
    count.open = count.open.filter(({ partitions, readers, replicas }) => {
      const sums = readers.map((node) => replicas.get(node)!);
      if (sums.some(({ rest }) => rest !== null)) return true;
      const first = sums[0]!;
      const isAgreed = sums.every((sum) => sum.count === first.count && isEqualDigest(sum, first));
      probe.sometimes('client: the replicas of a direct count differ', !isAgreed);
      probe.sometimes('client: a direct count has items', isAgreed && first.count > 0);
      if (!isAgreed) result.remaining.push(partitions);
      else {
        result.count += first.count;
        // Any of the replicas may have an item's newest expiry time.
        for (const { nextExpiryMs } of sums)
          result.validUntilMs = Math.min(result.validUntilMs, nextExpiryMs || NO_EXPIRY);
      }
      return false;
    });
  }

  private advance(count: RunningCount): void {
    const { link, probe } = this.options;
    const { settings, result } = count;
    const { isClosed } = this.exchanges;
    probe.sometimes('client: a direct count takes another round', count.open.length > 0);
    if (count.open.length > 0 && !isClosed) return this.enqueue(count);
    this.pendingCount--;
    if (isClosed)
      return count.onFailed(interruptedError({ caller: settings.caller ?? 'scan' }, true));
    // The request to a coordinator reports the abort.
    if (settings.signal?.aborted)
      return count.onDone(uncounted(count.ring, count.wanted, settings));
    result.settings = remainingSettings(count, link.nowMs());
    count.onDone(result);
  }
}

function firstPartitionOf({ partitions }: GroupCount): PartitionId {
  return partitions[0]!;
}

function overriddenPartitions({ overrides, from, to }: CountRequest): Set<PartitionId> {
  const partitions = new Set<PartitionId>();
  for (const [key, { partition }] of overrides.between(from, to))
    if (from <= key && key < to) partitions.add(partition);
  return partitions;
}

/** Leaves some of the open groups to the caller. */
function giveUp(count: RunningCount, isLeft: (group: GroupCount) => boolean): void {
  count.open = count.open.filter((group) => {
    if (!isLeft(group)) return true;
    count.result.remaining.push(group.partitions);
    return false;
  });
}

function addSlice(group: GroupCount, node: ActorAddress, slice: SliceCount | null): void {
  if (slice === null) {
    group.isDeclined = true;
    return;
  }
  const sum = group.replicas.get(node)!;
  sum.rest = slice.rest;
  sum.count += slice.count;
  sum.high = (sum.high + slice.high) >>> 0;
  sum.low = (sum.low + slice.low) >>> 0;
  if (slice.nextExpiryMs > 0)
    sum.nextExpiryMs = Math.min(sum.nextExpiryMs || NO_EXPIRY, slice.nextExpiryMs);
}

export interface Override {
  readonly partition: PartitionId;
  /** The expiry time of the key's value, or 0 if it had none. */
  readonly expiresMs: number;
}

/** The keys that have been added or removed since a count began, with their states at that Unix time. */
export interface Overrides {
  readonly wallMs: number;
  between(from: RecordKey, to: RecordKey): ReadonlyMap<RecordKey, Override>;
}
