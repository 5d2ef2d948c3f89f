/**
 * Load balancing with the power of two random choices. Each reply carries the node's load
 * ({@link OwnLoad}). The requester adds the requests that it has sent since that reply
 * ({@link LoadEstimates}), and picks the better of two random nodes.
 *
 * Load has no unit. It is the node's recent work, multiplied by a factor that grows with its queue
 * length. Equal nodes therefore get equal shares even if nothing ever queues, and a node with a
 * backlog gets less until it has caught up. A node with twice the weight gets twice as many
 * requests.
 *
 * Two random choices spread load better than always picking the least loaded node, because with
 * stale estimates all requesters would pick the same one. Nodes on the caller's own thread are
 * preferred unless they are much busier, because a message to them wakes no other thread. Reading
 * current loads from shared memory and capping the busiest nodes make no measurable difference.
 *
 * Invariant: every node is picked occasionally, regardless of its last report. Otherwise, a high
 * reported load would never be replaced by a newer one.
 */
import { type ActorAddress, NODE_COUNT_MAX } from '../base/address.ts';
import type { Prng } from '../base/prng.ts';

/**
 * The work units for one replica read or write on behalf of another coordinator. `COORDINATOR_WORK`
 * is for coordinating a client's request, including the local replica.
 */
export const REPLICA_WORK = 1;
export const COORDINATOR_WORK = 2;

/**
 * The work units for an operation that waits for a modeled capacity. The value is so high that
 * reports from before the capacity was set look low, and are therefore replaced at once.
 */
const QUEUED_WORK = 2 ** 20;

/** The length of the sliding window in which work counts toward the load. */
const WINDOW_MS = 30_000;

/**
 * The minimum uptime that the load calculation assumes. Without it, a new node's first requests
 * would look like a very high rate.
 */
const RUNNING_MS_MIN = 1000;

/** The number of waiting requests that doubles a node's load. */
const WAITING_COUNT = 16;

/**
 * The fraction by which a node's estimate decays each time that it is not picked. The node is thus
 * eventually picked again and reports its actual load.
 */
const DECAY = 1 / 64;

/** The penalty factor for the load of a node on another thread. */
const OTHER_THREAD_RATIO = 1.25;

/**
 * A reply encodes the load as a 16-bit floating-point number, with an 11-bit mantissa and a 5-bit
 * exponent.
 */
const DIGIT_BITS = 11;
const DIGITS_MAX = 2 ** DIGIT_BITS - 1;

/** Measures a node's own load over a sliding window. */
export class OwnLoad {
  private startMs: number | null = null;
  /** The start time of the current window, which lasts until `windowEndMs`. */
  private windowMs = 0;
  private windowEndMs = Number.NEGATIVE_INFINITY;
  private work = 0;
  private workBefore = 0;
  /** The number of requests that are waiting at this node. */
  waitingCount = 0;
  /** If the node has a modeled capacity, the length of its queue, which then is its load. */
  queuedOperations: number | undefined = undefined;

  add(nowMs: number, work: number): void {
    if (nowMs >= this.windowEndMs) this.rollWindow(nowMs);
    this.work += work;
  }

  /** Returns the load in the packed form that replies carry. The result is always positive. */
  report(nowMs: number): number {
    if (this.queuedOperations !== undefined) return pack((1 + this.queuedOperations) * QUEUED_WORK);
    if (nowMs >= this.windowEndMs) this.rollWindow(nowMs);
    const share = (nowMs - this.windowMs) / WINDOW_MS;
    const runningMs = Math.max(RUNNING_MS_MIN, nowMs - this.startMs!);
    const recent = (this.work + this.workBefore * (1 - share)) * Math.max(1, WINDOW_MS / runningMs);
    return pack((1 + recent) * (1 + this.waitingCount / WAITING_COUNT));
  }

  /** Begins a new window. */
  private rollWindow(nowMs: number): void {
    this.startMs ??= nowMs;
    const isNext = nowMs < this.windowEndMs + WINDOW_MS;
    this.workBefore = isNext ? this.work : 0;
    this.work = 0;
    this.windowMs = isNext ? this.windowEndMs : nowMs;
    this.windowEndMs = this.windowMs + WINDOW_MS;
  }
}

const isNever = () => false;

function pack(load: number): number {
  let shift = 0;
  let digits = load;
  for (; digits > DIGITS_MAX; digits /= 2) shift++;
  return (shift << DIGIT_BITS) | digits;
}

function unpack(packed: number): number {
  return (packed & DIGITS_MAX) * 2 ** (packed >>> DIGIT_BITS);
}

/**
 * A requester's estimates of each node's load. They are used for every message, so no method
 * allocates memory.
 */
export class LoadEstimates {
  private readonly reported = new Float64Array(NODE_COUNT_MAX);
  private readonly sentSince = new Int32Array(NODE_COUNT_MAX);
  /** Each node's weight in the ring. */
  private readonly capacity = new Float64Array(NODE_COUNT_MAX).fill(1);

  /**
   * Records a node's weight in the ring as its capacity. The weight 0 of a leaving node is ignored,
   * because loads are divided by the capacity.
   */
  onWeight(node: ActorAddress, weight: number): void {
    if (weight > 0) this.capacity[node] = weight;
  }

  onSent(node: ActorAddress): void {
    this.sentSince[node]!++;
  }

  /**
   * Records the load that a node reported. @param load The result of {@link OwnLoad.report}, or 0
   * if the reply has none.
   */
  onReply(node: ActorAddress, load: number): void {
    if (load === 0) return;
    this.reported[node] = unpack(load);
    this.sentSince[node] = 0;
  }

  /** Clears the estimates for a node that has stopped. */
  reset(node: ActorAddress): void {
    this.reported[node] = 0;
    this.sentSince[node] = 0;
  }

  /**
   * Returns a node's estimated load relative to its capacity. It grows with every request sent
   * since the node's last reply.
   */
  of(node: ActorAddress): number {
    const sent = this.sentSince[node]!;
    return (this.reported[node]! * (1 + sent / WAITING_COUNT) + sent) / this.capacity[node]!;
  }

  /**
   * Picks two random nodes from a non-empty array and returns the less loaded one.
   *
   * @param needsOtherThread Returns true if a message to the node goes to another thread.
   */
  choose(
    nodes: readonly ActorAddress[],
    random: Prng,
    needsOtherThread: (node: ActorAddress) => boolean = isNever,
  ): ActorAddress {
    const first = random.int(nodes.length);
    if (nodes.length === 1) return nodes[0]!;
    const second = (first + 1 + random.int(nodes.length - 1)) % nodes.length;
    const a = nodes[first]!;
    const b = nodes[second]!;
    const costOfA = this.of(a) * (needsOtherThread(a) ? OTHER_THREAD_RATIO : 1);
    const costOfB = this.of(b) * (needsOtherThread(b) ? OTHER_THREAD_RATIO : 1);
    const isSecond = costOfB < costOfA;
    const other = isSecond ? a : b;
    this.reported[other]! *= 1 - DECAY;
    return isSecond ? b : a;
  }
}
