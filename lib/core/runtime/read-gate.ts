/**
 * The read gate, which tells clients whether they may use the shared-memory read cache
 * (`lib/core/runtime/read-cache.ts`). The gate itself is in shared memory too.
 *
 * Reading R cached replicas finds every acknowledged write only if W replica nodes have that write.
 * This does not hold while a fallback node stands in for a replica node, or while the ring is
 * changing. A node that knows of such a write closes the gate before the write is acknowledged.
 * Clients then read through a coordinator, which finds the write.
 *
 * Invariant: the first word of the buffer counts the nodes that keep the gate closed.
 */
import { type ActorAddress, NODE_COUNT_MAX } from '../base/address.ts';
import { shareMemory } from '../base/bytes.ts';

/**
 * The state of a node that has never run or was removed. The state of a node that allows cached
 * reads is its ring epoch plus 1.
 */
const ABSENT = 0;
const CLOSED = -1;

/**
 * The pseudo-address under which the host blocks cached reads. It does so while links have faults or
 * zone latency.
 */
export const HOST = NODE_COUNT_MAX as ActorAddress;

/**
 * The offset of the pause flags, which follow the gate states. A node's flag is 1 while it is
 * paused.
 */
const PAUSES = 2 + NODE_COUNT_MAX;

/** The offset of the flag that is 1 while the links between nodes have observers. */
const OBSERVED = PAUSES + NODE_COUNT_MAX;

/** The offset of {@link ReadGate.collectedExpiryMs}, which is stored in minutes to fit in one word. */
const COLLECTED = OBSERVED + 1;
/** The offset of the same bound for the values since {@link ReadGate.takeCollectedExpiryMs}. */
const RECENTLY_COLLECTED = COLLECTED + 1;
const MINUTE_MS = 60_000;

export function createReadGate(): SharedArrayBuffer {
  return shareMemory(4 * (RECENTLY_COLLECTED + 1));
}

export class ReadGate {
  private readonly words: Int32Array;

  constructor(buffer: SharedArrayBuffer) {
    this.words = new Int32Array(buffer);
  }

  /**
   * True if no node keeps the gate closed. Read it before {@link isAt} and {@link isPaused}. Its
   * atomic load makes all earlier changes visible to their plain loads, which are much cheaper.
   */
  get isOpen(): boolean {
    return Atomics.load(this.words, 0) === 0;
  }

  /** True while links have faults or zone latency. It is an atomic load, like {@link isOpen}. */
  get isClosedByHost(): boolean {
    return Atomics.load(this.words, 1 + HOST) === CLOSED;
  }

  /** Returns true if the node allows cached reads and uses the ring with this epoch. */
  isAt(node: ActorAddress, ringEpoch: number): boolean {
    return this.words[1 + node] === 1 + ringEpoch;
  }

  /** True if quorum reads must be sent as messages, so that the links' observers see them. */
  get isObserved(): boolean {
    return this.words[OBSERVED] === 1;
  }

  setObserved(isObserved: boolean): void {
    Atomics.store(this.words, OBSERVED, Number(isObserved));
  }

  isPaused(node: ActorAddress): boolean {
    return this.words[PAUSES + node] === 1;
  }

  setPaused(node: ActorAddress, isPaused: boolean): void {
    Atomics.store(this.words, PAUSES + node, Number(isPaused));
  }

  /**
   * Blocks cached reads on behalf of a node, because it knows of a write that only a coordinator
   * would find.
   */
  close(node: ActorAddress): void {
    this.set(node, CLOSED);
  }

  /**
   * Records that a node knows of no write that cached reads would miss, and that it uses the ring
   * with this epoch.
   */
  open(node: ActorAddress, ringEpoch: number): void {
    this.set(node, 1 + ringEpoch);
  }

  /**
   * An upper bound on the expiry times of the values that nodes have garbage-collected. It lies in
   * the future only if their clocks were ahead.
   */
  get collectedExpiryMs(): number {
    return Atomics.load(this.words, COLLECTED) * MINUTE_MS;
  }

  /**
   * Like {@link collectedExpiryMs}, for the values that were collected since the previous call. Only
   * the sequencer may call it.
   */
  takeCollectedExpiryMs(): number {
    return Atomics.exchange(this.words, RECENTLY_COLLECTED, 0) * MINUTE_MS;
  }

  /** Records that a node is about to garbage-collect a value with this expiry time. */
  onCollecting(expiresMs: number): void {
    const minutes = Math.min(2 ** 31 - 1, Math.ceil(expiresMs / MINUTE_MS));
    this.raise(COLLECTED, minutes);
    this.raise(RECENTLY_COLLECTED, minutes);
  }

  private raise(offset: number, value: number): void {
    let known = Atomics.load(this.words, offset);
    while (known < value) known = Atomics.compareExchange(this.words, offset, known, value);
  }

  forget(node: ActorAddress): void {
    this.set(node, ABSENT);
  }

  private set(node: ActorAddress, state: number): void {
    const before = Atomics.exchange(this.words, 1 + node, state);
    const change = Number(state === CLOSED) - Number(before === CLOSED);
    if (change !== 0) Atomics.add(this.words, 0, change);
  }
}
