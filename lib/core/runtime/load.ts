/**
 * How busy the nodes are, and which one to ask. Each reply of a node carries its load
 * ({@link OwnLoad}). The asking side adds the requests that it has sent since then
 * ({@link LoadEstimates}), and takes the better of two random nodes.
 *
 * Load has no unit. It is the node's recent work, multiplied if requests wait there. So equal nodes
 * get equal shares even when no request ever waits, and a node with a queue gets less until the
 * queue is gone. A node of twice the weight gets twice as much.
 *
 * Two random choices spread load better than always taking the least loaded node: with stale
 * estimates everybody would rush to the same one. Nodes on the caller's own thread are preferred
 * unless they are much busier, because a message to them wakes no other thread. Fresh loads from
 * shared memory, and a cap on the busiest nodes, were tried: they made no measurable difference.
 *
 * Invariant: every node is chosen again from time to time, whatever its last report said. Otherwise
 * a bad report would never be replaced by a newer one.
 */
import { type ActorAddress, NODE_COUNT_MAX } from '../base/address.ts';
import type { Prng } from '../base/prng.ts';

/**
 * Work for storing or reading a copy for another coordinator; and for coordinating a client's
 * request, with the coordinator's own copy.
 */
export const REPLICA_WORK = 1;
export const COORDINATOR_WORK = 2;

/** Work counts towards the load for this long. */
const WINDOW_MS = 30_000;

/**
 * The load of a node that started more recently is computed as if it had run this long. Otherwise
 * its first requests would look like a very high rate.
 */
const RUNNING_MS_MIN = 1000;

/** This many waiting requests double a node's load. */
const WAITING_COUNT = 16;

/**
 * Each time that a node is passed over, its estimate loses this part. So it is chosen again, and
 * then reports its true load.
 */
const DECAY = 1 / 64;

/**
 * A node counts as slow only if its replies take this many times as long as the other's. Smaller
 * differences may come from the link and not from the node.
 */
const SLOW_RATIO_MIN = 2;

/** The load of a node on another thread is multiplied by this. */
const OTHER_THREAD_RATIO = 1.25;

/** The weight of a new latency in a node's running mean. */
const LATENCY_GAIN = 1 / 32;

/**
 * Replies have 16 bits for the load: 11 bits of digits, and 5 bits that say how far to shift them.
 */
const DIGIT_BITS = 11;
const DIGITS_MAX = 2 ** DIGIT_BITS - 1;

/** A node's count of its own work. */
export class OwnLoad {
  private startMs: number | null = null;
  /** When the present window began, and when it ends. */
  private windowMs = 0;
  private windowEndMs = Number.NEGATIVE_INFINITY;
  private work = 0;
  private workBefore = 0;
  /** Requests that wait at this node. */
  waitingCount = 0;

  add(nowMs: number, work: number): void {
    if (nowMs >= this.windowEndMs) this.rollWindow(nowMs);
    this.work += work;
  }

  /** The load as replies carry it, above 0. */
  report(nowMs: number): number {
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
 * The asking side's estimates of the nodes' load. Used for every message, so nothing here allocates
 * memory.
 */
export class LoadEstimates {
  private readonly reported = new Float64Array(NODE_COUNT_MAX);
  private readonly sentSince = new Int32Array(NODE_COUNT_MAX);
  /** Running means; 0 where no latency is known. */
  private readonly latencyMs = new Float64Array(NODE_COUNT_MAX);
  /** Each node's weight in the ring. */
  private readonly capacity = new Float64Array(NODE_COUNT_MAX).fill(1);

  /**
   * @param weight The node's weight in the ring. A node that is about to leave has weight 0 and
   * keeps its earlier capacity.
   */
  onWeight(node: ActorAddress, weight: number): void {
    if (weight > 0) this.capacity[node] = weight;
  }

  onSent(node: ActorAddress): void {
    this.sentSince[node]!++;
  }

  /**
   * @param load The load in the reply, as {@link OwnLoad.report} made it; 0 if the reply has none.
   */
  onReply(node: ActorAddress, load: number): void {
    if (load === 0) return;
    this.reported[node] = unpack(load);
    this.sentSince[node] = 0;
  }

  /**
   * @param latencyMs The time that a read took at the node. Writes are left out: they would measure
   * the disk.
   */
  onLatency(node: ActorAddress, latencyMs: number): void {
    const mean = this.latencyMs[node]!;
    this.latencyMs[node] = mean === 0 ? latencyMs : mean + (latencyMs - mean) * LATENCY_GAIN;
  }

  /** Forgets what is known of a node, because it stopped. */
  reset(node: ActorAddress): void {
    this.reported[node] = 0;
    this.sentSince[node] = 0;
    this.latencyMs[node] = 0;
  }

  /**
   * The node's estimated load for its capacity. It grows with every request that the node does not
   * answer.
   */
  of(node: ActorAddress): number {
    const sent = this.sentSince[node]!;
    return (this.reported[node]! * (1 + sent / WAITING_COUNT) + sent) / this.capacity[node]!;
  }

  /**
   * Chooses two random nodes of a non-empty list and returns the better one: the less loaded, or
   * the one that replies much faster.
   *
   * @param needsOtherThread True if a message to the node goes to another thread.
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
    const costOfA =
      this.of(a) * this.slowness(a, b) * (needsOtherThread(a) ? OTHER_THREAD_RATIO : 1);
    const costOfB =
      this.of(b) * this.slowness(b, a) * (needsOtherThread(b) ? OTHER_THREAD_RATIO : 1);
    const isSecond = costOfB < costOfA;
    const other = isSecond ? a : b;
    this.reported[other]! *= 1 - DECAY;
    this.latencyMs[other]! *= 1 - DECAY;
    return isSecond ? b : a;
  }

  /** How many times as long this node's replies take; 1 if the difference is small or not known. */
  private slowness(node: ActorAddress, other: ActorAddress): number {
    const ratio = this.latencyMs[node]! / this.latencyMs[other]!;
    return ratio >= SLOW_RATIO_MIN && ratio < Number.POSITIVE_INFINITY ? ratio : 1;
  }
}
