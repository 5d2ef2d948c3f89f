/**
 * The host's handle on the shared-memory read caches. Nodes publish recently read records in them,
 * and clients read those without a message. See `lib/api/client/direct-reads.ts`.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import { createReadCache, ReadCache } from '../../core/runtime/read-cache.ts';
import { createReadGate, HOST, ReadGate } from '../../core/runtime/read-gate.ts';
import type { SharedMemory } from './direct-reads.ts';

export class HostReadCaches {
  /**
   * The shared buffers. If caching is disabled, there is only the gate, through which the nodes still
   * report what they have garbage-collected.
   */
  readonly shared: SharedMemory;
  private readonly copies = new Map<ActorAddress, SharedArrayBuffer>();
  private readonly gate: ReadGate;
  private readonly copyBytes: number | null;

  /**
   * @param copyBytes The size of each node's cache, or `null` to disable caching. The operating
   * system allocates a page only when it is first written.
   */
  constructor(copyBytes: number | null) {
    const gate = createReadGate();
    this.gate = new ReadGate(gate);
    this.copyBytes = copyBytes;
    this.shared = { gate, copies: this.copies };
  }

  addNode(node: ActorAddress): void {
    if (this.copyBytes !== null) this.copies.set(node, createReadCache(this.copyBytes));
  }

  /**
   * Discards the cache of a permanently removed node, and clears its state in the read gate, which
   * could otherwise disable reads from the shared-memory caches forever.
   */
  forgetNode(node: ActorAddress): void {
    this.gate.forget(node);
    this.copies.delete(node);
  }

  /** Records whether a node is paused. A restart always clears this flag. */
  setPaused(node: ActorAddress, isPaused: boolean): void {
    this.gate.setPaused(node, isPaused);
  }

  /**
   * Disables reads from the shared-memory caches while network links have injected faults or
   * zone latency, which such reads would bypass. This also disables direct writes.
   */
  setWatched(isWatched: boolean): void {
    if (isWatched) this.gate.close(HOST);
    else this.gate.forget(HOST);
  }

  /** Disables reads from the shared-memory caches while links have observers. Writes are unaffected. */
  setObserved(isObserved: boolean): void {
    this.gate.setObserved(isObserved);
  }
}

/**
 * Returns a node's shared-memory read cache and the gate that tells clients whether they may use
 * the caches. The cache is `null` if caching is disabled.
 */
export function memoryOf(
  memory: SharedMemory | null,
  node: ActorAddress,
): { readonly gate: ReadGate; readonly copies: ReadCache | null } | null {
  if (memory === null) return null;
  const copies = memory.copies.get(node);
  return {
    gate: new ReadGate(memory.gate),
    copies: copies === undefined ? null : new ReadCache(copies),
  };
}
