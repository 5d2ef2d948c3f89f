/**
 * The day of figure 6: the requests, and the load that they give each node under a policy for choosing nodes.
 *
 * The ring, the preference lists and the estimates of load are those of real clusters. The requests, the time until a reply
 * and the exchange of partitions by a steward are simulated. Real clusters do not exchange partitions.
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
} from '../../sim/internal.ts';
import { ZipfianGenerator } from '../workload/generators.ts';
import { PLAN_MS, planExchange, sumByOwner } from './fig6-balancer.ts';
import { loadShareAt } from './measure/day.ts';

export const NODE_COUNT = 30;
const INTERVAL_COUNT = 48;
export const HOURS_PER_INTERVAL = 24 / INTERVAL_COUNT;
/** N and R. */
const REPLICATION_FACTOR = 3;
const READ_QUORUM = 2;
const PARTITION_COUNT = 256;
/** The number of clients. Each chooses coordinators by its own estimates of their load. */
const CLIENT_COUNT = 8;

/** An interval, half an hour of the day, takes a simulated minute. */
const INTERVAL_MS = 60_000;
const REPLY_MS = 5;
const READ_SHARE = 0.8;
/** The number of keys in use, for each request of an interval. */
const KEYS_PER_REQUEST = 0.4;
/** The share of keys that are replaced by new ones from one interval to the next. */
const REPLACED_SHARE = 0.25;
/** How much more popular some keys are. The paper does not say. With this value its own policy gives about its figure. */
const ZIPFIAN_THETA = 0.7;

/** All requests of a day. */
export interface DayLoad {
  readonly ring: Ring;
  readonly intervals: readonly Interval[];
}

interface Interval {
  /** The load, as a share of the peak. */
  readonly share: number;
  /** The partition of each request's key. For a read {@link READ} is added to it. */
  readonly requests: Uint32Array;
  /** The number of keys in each partition, including those that are not in use any more. */
  readonly keyCounts: Float64Array;
}

const READ = 2 ** 16;

/** @param peakCount The number of requests in the busiest interval. */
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
  /** The keys in use, by their partitions. The most popular ones come first. */
  const keys: PartitionId[] = [];
  const intervals = Array.from({ length: INTERVAL_COUNT }, (_, index): Interval => {
    const share = loadShareAt(index * HOURS_PER_INTERVAL);
    const requestCount = Math.round(peakCount * share);
    const activeCount = Math.round(requestCount * KEYS_PER_REQUEST);
    keys.length = Math.min(keys.length, activeCount);
    for (const place of keys.keys()) if (random.chance(REPLACED_SHARE)) keys[place] = createKey();
    while (keys.length < activeCount) keys.push(createKey());
    const popularity = new ZipfianGenerator(random, activeCount, ZIPFIAN_THETA);
    const requests = new Uint32Array(requestCount).map(
      () => keys[popularity.next()]! + (random.chance(READ_SHARE) ? READ : 0),
    );
    return { share, requests, keyCounts: keyCounts.slice() };
  });
  return { ring, intervals };
}

export interface Policy {
  readonly coordinator: 'first' | 'random' | 'two choices';
  /** The number of owners that a read asks. */
  readonly reads: 'N' | 'R';
  /** The node that plans exchanges of partitions. `null`: there are none. */
  readonly steward: ActorAddress | null;
}

interface PendingReply {
  readonly atMs: number;
  readonly asker: LoadEstimates;
  readonly node: ActorAddress;
  readonly load: number;
  /** True for the reply to the client, which ends a request. */
  readonly isLast: boolean;
}

/** Counts the work that one policy gives to each node. Nothing is stored or sent. */
export class ClusterModel {
  private readonly policy: Policy;
  private readonly random: Prng;
  private lists: PreferenceLists;
  private readonly clients = Array.from({ length: CLIENT_COUNT }, () => new LoadEstimates());
  private readonly estimates = Array.from({ length: NODE_COUNT }, () => new LoadEstimates());
  private readonly loads = Array.from({ length: NODE_COUNT }, () => new OwnLoad());
  /** The work of each node for each partition, since the last plan. */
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
  private exchangeCount = 0;
  private nowMs = 0;

  constructor(ring: Ring, policy: Policy, seed: number) {
    this.policy = policy;
    this.random = new Prng(seed);
    this.lists = new PreferenceLists(ring);
  }

  /** The messages to the steward and for moved records, divided by those of the requests. */
  get extraTraffic(): number {
    return this.extraCount / this.messageCount;
  }

  get exchanges(): number {
    return this.exchangeCount;
  }

  /** Runs the requests of an interval. @returns the work of each node */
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

  /** Lets the steward compare the work of all nodes, and exchange two partitions if one node has too much. */
  private plan(keyCounts: Float64Array): void {
    this.nextPlanMs += PLAN_MS;
    this.extraCount += NODE_COUNT - 1;
    const { ring } = this.lists;
    const work = sumByOwner(ring, (owner, partition) => this.counts[owner]![partition]!);
    const sizes = sumByOwner(ring, (_, partition) => keyCounts[partition]!);
    for (const counts of this.counts) counts.fill(0);
    const partitions = planExchange(ring, work, sizes);
    if (partitions === null) return;
    this.exchangeCount++;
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
