/**
 * Tells clients whether they may read the copies in shared memory (`lib/core/runtime/read-cache.ts`).
 * The gate itself is shared memory too.
 *
 * Reading R shared copies finds each acknowledged write only if W owners have it. That fails while
 * another node stands in for an owner, or while owners change. A node that knows of such a write
 * closes the gate before the write is acknowledged. Clients then send messages, and a coordinator
 * finds the write.
 *
 * Invariant: the first word counts the nodes that keep the gate closed.
 */
import { type ActorAddress, NODE_COUNT_MAX } from '../base/address.ts';
import { shareMemory } from '../base/bytes.ts';

/** The state of a node that never ran or is gone. Open nodes have 1 + the epoch of their ring. */
const ABSENT = 0;
const CLOSED = -1;

/**
 * The host's own state in the gate. It keeps the gate closed while links are simulated or messages
 * observed.
 */
export const HOST = NODE_COUNT_MAX as ActorAddress;

/** Behind the states is a word for each node, which is 1 while the node is paused. */
const PAUSES = 2 + NODE_COUNT_MAX;

export function createReadGate(): SharedArrayBuffer {
  return shareMemory(4 * (PAUSES + NODE_COUNT_MAX));
}

export class ReadGate {
  private readonly words: Int32Array;

  constructor(buffer: SharedArrayBuffer) {
    this.words = new Int32Array(buffer);
  }

  get isOpen(): boolean {
    return Atomics.load(this.words, 0) === 0;
  }

  /** True if the node is open and uses the ring of this epoch. */
  isAt(node: ActorAddress, ringEpoch: number): boolean {
    return Atomics.load(this.words, 1 + node) === 1 + ringEpoch;
  }

  isPaused(node: ActorAddress): boolean {
    return Atomics.load(this.words, PAUSES + node) === 1;
  }

  setPaused(node: ActorAddress, isPaused: boolean): void {
    Atomics.store(this.words, PAUSES + node, Number(isPaused));
  }

  /** The node knows of a write that only a coordinator finds. */
  close(node: ActorAddress): void {
    this.set(node, CLOSED);
  }

  /** The node knows of no such write, and uses the ring of this epoch. */
  open(node: ActorAddress, ringEpoch: number): void {
    this.set(node, 1 + ringEpoch);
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
