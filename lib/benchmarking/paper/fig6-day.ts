/**
 * The load model of Figure 6. It generates a day of requests, and computes the load that they put
 * on each node under a given routing policy.
 *
 * The ring, the preference lists and the load estimates use the code of real clusters. The
 * requests, the response times and the steward's partition swaps are modeled. Real clusters do not
 * swap partitions.
 *
 * Invariant: the requests do not depend on the policy.
 */

import { type ActorAddress, nodeAddress, type PartitionId } from '../../core/base/address.ts';
import { createHashSeed } from '../../core/base/hash.ts';
import { Prng } from '../../core/base/prng.ts';
import {
  applyChanges,
  COORDINATOR_WORK,
  createMembers,
  createRing,
  LoadEstimates,
  OwnLoad,
  PreferenceLists,
  partitionOf,
  REPLICA_WORK,
  type Ring,
  type RingChange,
} from '../../simulator/internal.ts';
import { ZipfianGenerator } from '../workloads/ycsb/generators.ts';
import { PLAN_MS, planExchange, sumByOwner } from './fig6-balancer.ts';
import { loadFractionAt } from './measure/day.ts';

export const NODE_COUNT = 30;
const INTERVAL_COUNT = 48;
export const HOURS_PER_INTERVAL = 24 / INTERVAL_COUNT;
/** The replication factor N and the read quorum R. */
const REPLICATION_FACTOR = 3;
const READ_QUORUM = 2;
const PARTITION_COUNT = 256;
/**
 * The number of clients. Each client chooses coordinators by its own estimates of the nodes' load.
 */
const CLIENT_COUNT = 8;

/**
 * The simulated duration of each of the 48 intervals of the day. An interval stands for half an
 * hour.
 */
const INTERVAL_MS = 60_000;
const REPLY_MS = 5;
const READ_FRACTION = 0.8;
/** The number of active keys divided by the number of requests in an interval. */
const KEYS_PER_REQUEST = 0.4;
/** The fraction of the active keys that are replaced by new ones in each interval. */
const REPLACED_FRACTION = 0.25;
/**
 * The skew of key popularity, which the paper does not state. With this value, the paper's routing
 * policy roughly reproduces the paper's Figure 6.
 */
const ZIPFIAN_THETA = 0.7;

/** The ring and all requests of a simulated day. */
export interface DayLoad {
  readonly ring: Ring;
  readonly intervals: readonly Interval[];
}

interface Interval {
  /** The interval's load as a fraction of the peak load. */
  readonly fraction: number;
  /**
   * One number for each request: the partition of its key, plus the flag value {@link READ} if the
   * request is a read.
   */
  readonly requests: Uint32Array;
  /** The number of keys in each partition, including keys that are no longer active. */
  readonly keyCounts: Float64Array;
}

const READ = 2 ** 16;

/**
 * Generates the requests of a day.
 * @param peakCount The number of requests in the busiest interval.
 */
export function createDayLoad(seed: number, peakCount: number): DayLoad {
  const random = new Prng(seed);
  const nodes = Array.from({ length: NODE_COUNT }, (_, index) => ({
    id: `node-${index}`,
    weight: 1,
    rack: null,
  }));
  const ring = createRing({
    partitionCount: PARTITION_COUNT,
    replicationFactor: REPLICATION_FACTOR,
    hashSeed: createHashSeed(random.uint32()),
    members: createMembers(nodes),
  });
  const keyCounts = new Float64Array(PARTITION_COUNT);
  let keyCount = 0;
  const createKey = () => {
    const partition = partitionOf(ring, `key-${keyCount++}`);
    keyCounts[partition]!++;
    return partition;
  };
  /** The partition of each active key, ordered from the most popular key to the least popular. */
  const keys: PartitionId[] = [];
  const intervals = Array.from({ length: INTERVAL_COUNT }, (_, index): Interval => {
    const fraction = loadFractionAt(index * HOURS_PER_INTERVAL);
    const requestCount = Math.round(peakCount * fraction);
    const activeCount = Math.round(requestCount * KEYS_PER_REQUEST);
    keys.length = Math.min(keys.length, activeCount);
    for (const position of keys.keys())
      if (random.chance(REPLACED_FRACTION)) keys[position] = createKey();
    while (keys.length < activeCount) keys.push(createKey());
    const popularity = new ZipfianGenerator(random, activeCount, ZIPFIAN_THETA);
    const requests = new Uint32Array(requestCount).map(
      () => keys[popularity.next()]! + (random.chance(READ_FRACTION) ? READ : 0),
    );
    return { fraction, requests, keyCounts: keyCounts.slice() };
  });
  return { ring, intervals };
}

export interface Policy {
  readonly coordinator: 'first' | 'random' | 'two choices';
  /** Whether a read goes to all N replicas or to only R of them. */
  readonly reads: 'N' | 'R';
  /** The node that plans partition swaps, or `null` if there is no balancer. */
  readonly steward: ActorAddress | null;
}

interface PendingReply {
  readonly atMs: number;
  readonly asker: LoadEstimates;
  readonly node: ActorAddress;
  readonly load: number;
  /** True if this is the reply to the client, which completes the request. */
  readonly isLast: boolean;
}

/**
 * A model of a cluster that counts the work of each node under one request routing policy. It
 * stores no data and sends no messages.
 */
export class ClusterModel {
  exchanges = 0;
  private readonly policy: Policy;
  private readonly random: Prng;
  private lists: PreferenceLists;
  private readonly clients = Array.from({ length: CLIENT_COUNT }, () => new LoadEstimates());
  private readonly estimates = Array.from({ length: NODE_COUNT }, () => new LoadEstimates());
  private readonly loads = Array.from({ length: NODE_COUNT }, () => new OwnLoad());
  /** The work that each node has done for each partition since the balancer last ran. */
  private readonly counts = Array.from(
    { length: NODE_COUNT },
    () => new Float64Array(PARTITION_COUNT),
  );
  private replies: PendingReply[] = [];
  private replyIndex = 0;
  private nextPlanMs = PLAN_MS;
  private work = new Float64Array(NODE_COUNT);
  private messageCount = 0;
  private extraCount = 0;
  private nowMs = 0;

  constructor(ring: Ring, policy: Policy, seed: number) {
    this.policy = policy;
    this.random = new Prng(seed);
    this.lists = new PreferenceLists(ring);
  }

  /**
   * The number of messages for load balancing (load reports and moved records), divided by the
   * number of messages for reads and writes.
   */
  get extraTraffic(): number {
    return this.extraCount / this.messageCount;
  }

  /** Runs the requests of an interval, and returns the work of each node. */
  runInterval({ requests, keyCounts }: Interval): Float64Array {
    this.work = new Float64Array(NODE_COUNT);
    const startMs = this.nowMs;
    for (const [index, request] of requests.entries()) {
      this.nowMs = startMs + (index / requests.length) * INTERVAL_MS;
      this.receiveReplies();
      if (this.policy.steward !== null && this.nowMs >= this.nextPlanMs) this.plan(keyCounts);
      this.request((request % READ) as PartitionId, request >= READ);
    }
    this.nowMs = startMs + INTERVAL_MS;
    return this.work;
  }

  private request(partition: PartitionId, isRead: boolean): void {
    const owners = this.lists.of(partition, REPLICATION_FACTOR);
    const client = this.random.pick(this.clients);
    const coordinator = this.chooseCoordinator(client, owners);
    client.onSent(coordinator);
    this.loads[coordinator]!.waitingCount++;
    this.handle(coordinator, partition, COORDINATOR_WORK);
    const own = this.estimates[coordinator]!;
    const others = owners.filter((node) => node !== coordinator);
    if (isRead && this.policy.reads === 'R') {
      while (others.length >= READ_QUORUM) {
        const chosen = own.choose(others, this.random);
        this.askReplica(own, chosen, partition);
        others.splice(others.indexOf(chosen), 1);
      }
    } else {
      for (const node of others) this.askReplica(own, node, partition);
    }
    this.reply(client, coordinator, true);
  }

  private chooseCoordinator(client: LoadEstimates, owners: readonly ActorAddress[]): ActorAddress {
    switch (this.policy.coordinator) {
      case 'first':
        return owners[0]!;
      case 'random':
        return this.random.pick(owners);
      case 'two choices':
        return client.choose(owners, this.random);
    }
  }

  private askReplica(asker: LoadEstimates, node: ActorAddress, partition: PartitionId): void {
    asker.onSent(node);
    this.handle(node, partition, REPLICA_WORK);
    this.reply(asker, node, false);
  }

  private handle(node: ActorAddress, partition: PartitionId, amount: number): void {
    this.loads[node]!.add(this.nowMs, amount);
    this.counts[node]![partition]! += amount;
    this.work[node]! += amount;
    this.messageCount += 2;
  }

  private reply(asker: LoadEstimates, node: ActorAddress, isLast: boolean): void {
    const load = this.loads[node]!.report(this.nowMs);
    this.replies.push({ atMs: this.nowMs + REPLY_MS, asker, node, load, isLast });
  }

  private receiveReplies(): void {
    for (; this.replyIndex < this.replies.length; this.replyIndex++) {
      const { atMs, asker, node, load, isLast } = this.replies[this.replyIndex]!;
      if (atMs > this.nowMs) break;
      asker.onReply(node, load);
      if (isLast) this.loads[node]!.waitingCount--;
    }
    if (this.replyIndex < 1000) return;
    this.replies = this.replies.slice(this.replyIndex);
    this.replyIndex = 0;
  }

  /**
   * Runs the balancer, which compares the work of all nodes and swaps two partitions if one node is
   * overloaded.
   */
  private plan(keyCounts: Float64Array): void {
    this.nextPlanMs += PLAN_MS;
    this.extraCount += NODE_COUNT - 1;
    const { ring } = this.lists;
    const work = sumByOwner(ring, (owner, partition) => this.counts[owner]![partition]!);
    const sizes = sumByOwner(ring, (_, partition) => keyCounts[partition]!);
    for (const counts of this.counts) counts.fill(0);
    const partitions = planExchange(ring, work, sizes);
    if (partitions === null) return;
    this.exchanges++;
    for (const partition of partitions) this.extraCount += 2 * sizes[partition]!;
    const change: RingChange = {
      id: 1,
      issuer: nodeAddress(0),
      issuedMs: this.nowMs,
      request: { type: 'exchange', partitions },
    };
    this.lists = new PreferenceLists(applyChanges(ring, [change]));
  }
}
